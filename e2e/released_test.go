package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// TestReleasedVersion fails if this version and a released one cannot read each other's backups, or if this one
// cannot finish a restore of the other.
func TestReleasedVersion(t *testing.T) {
	t.Parallel()
	for _, commit := range command.Releases() {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			exchangeBackupsAndRuns(t, command.AtCommit(t, commit))
		})
	}
}

func exchangeBackupsAndRuns(t *testing.T, releasedProgram string) {
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	released := s.in(t)
	released.program = releasedProgram
	etcdtest.MustFill(t, s.Client(t), etcdtest.FillOptions{Keys: 3000, ValueSize: 2000}) // several zstd frames
	want := s.rows()
	old, ours := released.backup(), s.backup()
	s.run("config", "check").Exits(t, command.ExitOK, "a restore would work") // which it stores
	for _, reader := range []string{"runs", "check"} {
		if r := released.run(reader, "dcs").Exits(t, command.ExitOK); strings.Contains(r.Stdout+r.Stderr, "readiness") {
			t.Errorf("%s does not ignore the result of readiness:\n%s%s", reader, r.Stdout, r.Stderr)
		}
	}
	released.run("verify", "dcs", ours.ID).Exits(t, command.ExitOK)
	s.run("verify", "dcs", old.ID).Exits(t, command.ExitOK)
	size := func(b taken) int { return len(read(t, filepath.Join(s.storeDir(), "dcs", b.Data.Key))) }
	if size(ours) > size(old)*102/100 {
		t.Errorf("%d bytes are stored, more than 2 %% above the %d of the released version", size(ours), size(old))
	}
	for _, stage := range []string{"stop", "exchange"} {
		released.killed(stage, "restore", "dcs", "--yes", "--replace-healthy", "dcs", "--at", old.ID)
		if err := os.RemoveAll(s.spool); err != nil {
			t.Fatal(err)
		}
		if r := s.restore(); !r.Resumed || r.Source.ID != old.ID {
			t.Errorf("after %s, the run was not continued: %+v", stage, r)
		}
		etcdtest.MustEqual(t, want, s.rows())
	}
}

// A released version would finish a live drill without its later writes, and a restore without its locks.
func TestReleasedVersionsRefuseNewerPlans(t *testing.T) {
	t.Parallel()
	var programs []string
	for _, commit := range command.Releases() {
		programs = append(programs, command.AtCommit(t, commit))
	}
	for format, test := range map[string]struct {
		run   []string
		locks int
	}{
		"format 7": {run: []string{"drill", "dcs", "--live", "--confirm", "dcs"}},
		"format 8": {run: []string{"restore", "dcs", "--yes", "--replace-healthy", "dcs"}, locks: 1},
	} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: "    live_drills: allowed"})
			s.fill(5, 10)
			for range test.locks {
				holder := s.startEtcdctl("lock", "--ttl", "900", "job")
				holder.WaitStdout(t, "job/")
				holder.Kill(t)
			}
			s.backup()
			want := s.rows()
			s.killed("stop", test.run...)
			for _, program := range programs {
				released := s.in(t)
				released.program = program
				for _, verb := range []string{"restore", "rollback"} {
					released.run(verb, "dcs", "--yes").Exits(t, command.ExitError, "newer requorum ("+format+")")
				}
			}
			if r := s.restore(); !r.Resumed {
				t.Errorf("the run was not continued: %+v", r)
			}
			etcdtest.MustEqual(t, want, s.rows())
			if kept := s.keysBelow("job/"); len(kept) != test.locks {
				t.Errorf("the locks are %v", kept)
			}
		})
	}
}

// One version signs a backup and the changes after it. The other accepts the signatures, and restores every write.
func TestReleasedSignaturesAndChanges(t *testing.T) {
	t.Parallel()
	released := command.AtCommit(t, command.ThirdRelease)
	for name, programs := range map[string]struct{ writer, reader string }{
		"upgrade":   {released, program},
		"downgrade": {program, released},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: "    capture: 1s"})
			s.program = programs.writer
			s.run("config", "add-signer", "dcs").Exits(t, command.ExitOK)
			s.put(1, 10)
			serve := s.serveUntilBase()
			s.objectWith(s.put(11, 20))
			want := s.rows()
			serve.Kill(t)
			s.lose()
			if err := os.RemoveAll(s.spool); err != nil {
				t.Fatal(err)
			}

			s.program = programs.reader
			s.run("verify", "dcs", "--all").Exits(t, command.ExitOK)
			s.restore()
			etcdtest.MustEqual(t, want, s.rows())
		})
	}
}
