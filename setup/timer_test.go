package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/config"
)

func writeWithMode(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
}

func TestDailyCheckRunsNoScriptOfAnotherUser(t *testing.T) {
	dir := t.TempDir()
	for name, mode := range map[string]os.FileMode{"own": 0o755, "open": 0o777, "open.sh": 0o666, "etcd.pid": 0o666} {
		writeWithMode(t, filepath.Join(dir, name), "", mode)
	}

	for status, refused := range map[string]string{
		"DIR/own --quiet":                  "",
		"kill -0 $(cat DIR/etcd.pid)":      "",
		"pgrep -F DIR/etcd.pid >/dev/null": "",
		"pgrep -f 'DIR/open --name m1'":    "",
		"runuser -u etcd DIR/open":         "",
		"if A=1 DIR/open; then :; fi":      "open",
		"DIR/open status":                  "open",
		"true && timeout 5 DIR/open":       "open",
		"cd DIR; ./open":                   "open",
		`test -n "$(DIR/open)"`:            "open",
		"bash -e DIR/open.sh":              "open.sh",
		"sh -c '. DIR/open.sh; running'":   "open.sh",
	} {
		member := config.Member{Host: "local", Service: config.Service{Status: strings.ReplaceAll(status, "DIR", dir)}}
		err := refuseChangeable(&config.Config{File: filepath.Join(dir, "requorum.yaml"),
			Clusters: map[string]*config.Cluster{"dcs": {Members: []config.Member{member}}}})

		switch {
		case refused == "" && err != nil:
			t.Errorf("%s is refused: %v", status, err)
		case refused != "" && (err == nil || !strings.Contains(err.Error(), filepath.Join(dir, refused)+",")):
			t.Errorf("%s: want a refusal of %s, got %v", status, refused, err)
		}
	}
}

func TestPrivateSpoolStaysOnItsVolume(t *testing.T) {
	volume, elsewhere := t.TempDir(), t.TempDir()
	cfg := &config.Config{SpoolDir: config.Path(volume)}
	spool, err := openPrivateSpool(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer spool.Close()

	// The owner of the volume puts a link in its place.
	name, moved := filepath.Join(volume, "requorum-readiness"), filepath.Join(volume, "moved")
	if err := os.Rename(name, moved); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(elsewhere, name); err != nil {
		t.Fatal(err)
	}

	writeWithMode(t, filepath.Join(spool.Path(), "db"), "", 0o600)
	if _, err := os.Stat(filepath.Join(moved, "spool", "db")); err != nil {
		t.Errorf("the database has left its directory: %v", err)
	}
	if _, err := openPrivateSpool(cfg); err == nil {
		t.Error("the next check follows the link")
	}
}
