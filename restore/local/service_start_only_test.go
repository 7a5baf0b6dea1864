//go:build linux

package local

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// Without commands for stop and status, the member's etcd is found and stopped in any spelling, and no other process.
func TestStartCommandAlone(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, dataDir, program, cwd string
		args                        []string
		hasFileOpen, isMember       bool
	}{
		{name: "absolute", dataDir: "d 2", program: "etcd", args: []string{"--data-dir", "DIR/d 2"}, isMember: true},
		{name: "unclean", dataDir: "e+(", program: "etcd-3.6.16", args: []string{"--data-dir=DIR/./e+(/"}, isMember: true},
		{name: "relative", dataDir: "d", program: "etcd", args: []string{"--data-dir", "d"}, isMember: true},
		{name: "default", dataDir: "default.etcd", program: "etcd", isMember: true},
		{name: "config file", dataDir: "d", program: "etcd", args: []string{"--config-file", "it's.yml"}, isMember: true},
		{name: "open file", dataDir: "d", program: "etcd", hasFileOpen: true, isMember: true},
		{name: "longer path", dataDir: "d", program: "etcd", args: []string{"--data-dir", "DIR/d 2"}},
		{name: "other working directory", dataDir: "default.etcd", program: "etcd", cwd: "other"},
		{name: "wrapper", dataDir: "d", program: "timeout", args: []string{"--data-dir", "DIR/d"}},
		{name: "reader", dataDir: "d", program: "tar", hasFileOpen: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			r := newRig(t, dir)
			r.member.DataDir, r.member.Service = filepath.Join(dir, test.dataDir), hostapi.Service{Start: "true"}
			r.old()
			if err := errors.Join(os.Mkdir(dir+"/other", 0o700),
				os.WriteFile(dir+"/it's.yml", []byte("data-dir: d\n"), 0o600)); err != nil {
				t.Fatal(err)
			}

			cmd := idleProcess(test.program, test.args, dir)
			cmd.Dir = filepath.Join(dir, test.cwd)
			if test.hasFileOpen {
				db, err := os.Open(r.member.DataDir + "/member/snap/db")
				if err != nil {
					t.Fatal(err)
				}
				defer db.Close()
				cmd.ExtraFiles = []*os.File{db}
			}
			startIdle(t, cmd)

			p, err := r.h.openDirs(r.member, "")
			if err != nil {
				t.Fatal(err)
			}
			if status, err := p.service().status(t.Context()); err != nil || status.active != test.isMember {
				t.Errorf("the status is %+v, %v", status, err)
			}
			err = p.service().apply(t.Context(), hostapi.ActStop)
			if isAlive := machine.IsAlive(cmd.Process.Pid); err != nil || isAlive == test.isMember {
				t.Errorf("after the stop, the process is alive: %t, %v", isAlive, err)
			}
		})
	}
}

// idleProcess returns a shell that has the name of a program, and its arguments with dir in place of DIR.
func idleProcess(program string, args []string, dir string) *exec.Cmd {
	cmd := exec.Command("/bin/sh", "-s", "flags:")
	cmd.Args[0] = program
	for _, arg := range args {
		cmd.Args = append(cmd.Args, strings.ReplaceAll(arg, "DIR", dir))
	}
	return cmd
}

// startIdle starts a shell that waits for its input until the test ends.
func startIdle(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	input, inErr := cmd.StdinPipe()
	output, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = input.Close(), cmd.Wait() })

	// The process shows its arguments only once it runs.
	_, inErr = input.Write([]byte("echo\n"))
	_, outErr = output.Read(make([]byte, 1))
	if err := errors.Join(inErr, outErr); err != nil {
		t.Fatal(err)
	}
}
