package local

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/restore/hostapi"
)

// Only etcd counts as etcd: a program that has a file of the data dir open must not keep a member down.
func TestOnlyEtcdRunsAMember(t *testing.T) {
	for _, test := range []struct {
		name, program, file string
		mode                int
		isMember            bool
	}{
		{name: "etcd", program: "etcd", file: "member/snap/db", mode: os.O_RDWR, isMember: true},
		{name: "embedded etcd", program: "k3s", file: "member/wal/0.wal", mode: os.O_WRONLY, isMember: true},
		{name: "reader of the database", program: "requorum", file: "member/snap/db"},
		{name: "reader of the log", program: "tar", file: "member/wal/0.wal"},
		{name: "writer of another file", program: "tee", file: "etcd.log", mode: os.O_WRONLY | os.O_CREATE},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			r := newRig(t, dir)
			r.old()
			f, err := os.OpenFile(filepath.Join(r.member.DataDir, test.file), test.mode, 0o600)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if err := unix.Flock(int(f.Fd()), unix.LOCK_SH); err != nil { // as bbolt's readers do
				t.Fatal(err)
			}
			cmd := idleProcess(test.program, nil, dir)
			cmd.ExtraFiles = []*os.File{f}
			startIdle(t, cmd)

			if s := r.state(); s.Stopped() == test.isMember {
				t.Fatalf("the member runs as %v", s.Running)
			}
			if test.isMember {
				return
			}
			r.must(hostapi.ActLock)
			if err := r.stage(plain); err != nil {
				t.Fatal(err)
			}
			r.must(hostapi.ActInhibit, hostapi.ActStop, hostapi.ActExchange, hostapi.ActAllow, hostapi.ActStart)
			if _, err := os.Stat(filepath.Join(dir, "started")); err != nil || r.state().Place != hostapi.PlaceNew {
				t.Errorf("the new member was not started: %v", err)
			}
		})
	}
}

// An inspection runs `etcd --version` with the member's flags. Another command must not take that for the member.
func TestTrialOfFlagsIsNoMember(t *testing.T) {
	dir := t.TempDir()
	r := newRig(t, dir)
	r.old()
	startIdle(t, idleProcess("etcd", []string{"--version", "--data-dir", r.member.DataDir}, dir))
	if s := r.state(); !s.Stopped() {
		t.Errorf("the member runs as %v", s.Running)
	}
}
