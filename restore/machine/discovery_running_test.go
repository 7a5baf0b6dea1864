package machine

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The start command that init writes can be read again, in any spelling of the flags.
func TestRepeatedCommands(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	program := filepath.Join(dir, "etcd-3.6.16")
	if err := os.WriteFile(program, []byte("#!/bin/sh\n"), 0o700); err != nil {
		t.Fatal(err)
	}

	lines := [][]string{
		{"--data-dir", dir + "/d"}, {"--data-dir", dir + "/d 2", "--name", "a b"}, {"--data-dir=" + dir + "/./e+(/"},
		{"--force-new-cluster", "--config-file", dir + "/it's.yml"},
	}
	for _, args := range lines {
		s := repeatCommand(append([]string{"./etcd"}, args...), program, dir+"/etcd")
		if f := LaunchOfCommand(s.Start, dir+"/d", AsFound).Flags; f == nil ||
			strings.Contains(s.Start, "force") {
			t.Errorf("%s is read as %+v", s.Start, f)
		}
	}

	s := repeatCommand(append([]string{"./etcd"}, lines[0]...), program, dir+"/gone")
	o := LaunchOfCommand(s.Start, dir+"/d", AsFound)
	if !strings.Contains(fmt.Sprint(o), "mkdir -p") {
		t.Errorf("after a reboot has removed its directory, %s is read as %+v", s.Start, o)
	}
}
