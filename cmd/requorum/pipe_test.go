package main

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/requorum/requorum/cluster/exitcode"
)

// closed is a pipe that no one reads any more.
func closed(t *testing.T) *os.File {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.Close() })
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	return w
}

// A restore that is piped to another program must not end between two steps when that program dies. Data that is not
// read is no error either.
func TestClosedPipe(t *testing.T) {
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	text := "clusters: {dcs: {endpoints: [http://127.0.0.1:1], stores: [main]}}\nstores: {main: {file: {path: .}}}\n"
	if err := os.WriteFile("requorum.yaml", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	cmd := exec.Command(exe)
	cmd.Args = []string{"requorum", "keygen", "-f", "a.key"} // which reports where the key is on stderr, and then prints
	cmd.Stdout, cmd.Stderr = &out, closed(t)
	if err := cmd.Run(); err != nil || !strings.HasPrefix(out.String(), "age1") {
		t.Errorf("with stderr closed: %v, printed %q", err, out.String())
	}

	var said strings.Builder
	cmd = exec.Command(exe)
	cmd.Args = []string{"requorum", "list"}
	cmd.Stdout, cmd.Stderr = closed(t), &said
	var exit *exec.ExitError
	if err := cmd.Run(); !errors.As(err, &exit) || exit.ExitCode() != exitcode.Error || said.String() != "" {
		t.Errorf("with stdout closed: %v, said %q; want exit code %d and silence", err, said.String(), exitcode.Error)
	}
}
