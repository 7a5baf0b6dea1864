package ssh

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The commands in the SSH configuration of ssh.local_user get neither the rights nor the variables of root.
func TestLocalUserRunsItsOwnCommands(t *testing.T) {
	need.Root(t)
	need.Programs(t, "ssh")
	t.Setenv("SECRET_OF_ROOT", "secret")
	dir := t.TempDir()
	config := filepath.Join(dir, "config")
	const text = "Match exec \"test $(id -un) = nobody\"\nProxyCommand echo $(id -un) $SECRET_OF_ROOT\n"
	for _, err := range []error{os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755),
		os.WriteFile(config, []byte(text), 0o644)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	s := resolve(t, Options{Config: config, LocalUser: "nobody"}, "ssh://db1")
	if s.user != "nobody" || s.proxyCommand == "" {
		t.Fatalf("ssh has not run as nobody: %+v", s)
	}
	conn, err := runProxy(s.local, s.proxyCommand)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if out, _ := io.ReadAll(conn); string(out) != "nobody\n" {
		t.Errorf("ProxyCommand prints %q", out)
	}
	_, err = Options{LocalUser: "no-such-user"}.withCache().settings(t.Context(), "ssh://db1")
	if err == nil || !strings.Contains(err.Error(), "ssh.local_user") {
		t.Errorf("with an unknown user: %v", err)
	}
}
