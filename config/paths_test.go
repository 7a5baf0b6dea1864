package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHomeInPaths(t *testing.T) {
	home, dir := t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	if err := os.WriteFile(filepath.Join(home, "key"), nil, 0o600); err != nil {
		t.Fatal(err)
	}

	const text = `clusters: {dcs: {endpoints: [http://127.0.0.1:1], stores: [main], identity_file: ~/key}}
stores: {main: {file: ~/backups}}
spool_dir: ~/spool
`
	expect := func(store string, warnings int) {
		t.Helper()
		c, err := parseChecked(filepath.Join(dir, "requorum.yaml"), []byte(text), os.LookupEnv)
		if err != nil {
			t.Fatal(err)
		}

		got := [...]string{c.Stores["main"].File.Place(), string(c.SpoolDir), string(c.Clusters["dcs"].IdentityFile)}
		if want := [...]string{store, home + "/spool", home + "/key"}; got != want {
			t.Errorf("the paths are %q, want %q", got, want)
		}
		if len(c.Misplaced) != warnings || c.Warnings.Within("stores.main") != (warnings > 0) {
			t.Errorf("the warnings are %v, want %d", c.Warnings, warnings)
		}
	}
	expect(home+"/backups", 0)

	existing := filepath.Join(dir, "~", "backups")
	if err := os.MkdirAll(existing, 0o700); err != nil {
		t.Fatal(err)
	}
	expect(existing, 1)

	_, err := parseChecked("requorum.yaml", []byte(small+"spool_dir: ~no-such-user/spool"), os.LookupEnv)
	if err == nil || !strings.Contains(err.Error(), "home directory") {
		t.Errorf("the home of an unknown user: %v", err)
	}
}
