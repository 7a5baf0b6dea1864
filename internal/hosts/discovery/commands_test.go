package discovery

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/hosts/launch"
)

// The commands that init writes find their own server in any spelling, and no other.
func TestRepeatedCommands(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	program := filepath.Join(dir, "etcd-3.6.16")
	if err := os.WriteFile(program, []byte("#!/bin/sh\nread never\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	lines := [][]string{
		{"--data-dir", dir + "/d"}, {"--data-dir", dir + "/d 2", "--name", "a b"}, {"--data-dir=" + dir + "/./e+(/"},
		{"--force-new-cluster", "--config-file", dir + "/it's.yml"},
	}
	var pids []int
	for _, args := range lines {
		cmd := exec.Command(program, args...)
		input, err := cmd.StdinPipe()
		if err = errors.Join(err, cmd.Start()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = input.Close(), cmd.Wait() })
		pids = append(pids, cmd.Process.Pid)
	}
	for i, args := range lines {
		s := repeatCommand(append([]string{"./etcd"}, args...), program, dir+"/etcd")
		if out, err := exec.Command("sh", "-c", s.Status).Output(); string(out) != fmt.Sprintln(pids[i]) {
			t.Errorf("%s finds %q, not %d: %v", s.Status, out, pids[i], err)
		}
		if f := launch.OfCommand(s.Start, dir+"/d", launch.AsFound).Flags; f == nil ||
			strings.Contains(s.Start, "force") {
			t.Errorf("%s is read as %+v", s.Start, f)
		}
	}
	s := repeatCommand(append([]string{"./etcd"}, lines[0]...), program, dir+"/gone")
	o := launch.OfCommand(s.Start, dir+"/d", launch.AsFound)
	if !strings.Contains(fmt.Sprint(o), "mkdir -p") {
		t.Errorf("after a reboot has removed its directory, %s is read as %+v", s.Start, o)
	}
}

// Without an absolute path in its flags, a server is found by its arguments and its working directory.
func TestCommandsInWorkingDirectory(t *testing.T) {
	t.Parallel()
	here, there := filepath.Join(t.TempDir(), "it's here"), t.TempDir()
	program := filepath.Join(t.TempDir(), "etcd")
	if err := errors.Join(os.Mkdir(here, 0o700), os.Symlink("/bin/sh", program)); err != nil {
		t.Fatal(err)
	}
	servers := []struct {
		cwd  string
		args []string
		pid  int
	}{{cwd: here}, {cwd: there}, {cwd: here, args: []string{"-s", "--", "--data-dir", "d+"}},
		{cwd: there, args: []string{"-s", "--", "--force-new-cluster", "--data-dir", "d+"}}}
	for i, server := range servers {
		cmd := exec.Command(program, server.args...) // the shell waits for its input
		cmd.Dir = server.cwd
		input, err := cmd.StdinPipe()
		if err = errors.Join(err, cmd.Start()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = input.Close(), cmd.Wait() })
		servers[i].pid = cmd.Process.Pid
	}

	for _, server := range servers {
		s := repeatCommand(append([]string{"./etcd"}, server.args...), program, server.cwd)
		if out, err := exec.Command("sh", "-c", s.Status).Output(); err != nil || string(out) != fmt.Sprintln(server.pid) {
			t.Errorf("%s finds %q, not %d: %v", s.Status, out, server.pid, err)
		}
	}
	stopped := repeatCommand([]string{"etcd"}, program, t.TempDir())
	if out, err := exec.Command("sh", "-c", stopped.Status).Output(); err == nil {
		t.Errorf("%s finds %q in another directory", stopped.Status, out)
	}
}
