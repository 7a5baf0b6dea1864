package e2e

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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
			exchangeBackupsAndRuns(t, commit)
		})
	}
}

func exchangeBackupsAndRuns(t *testing.T, commit string) {
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	released := s.in(t)
	released.program = command.AtCommit(t, commit)
	etcdtest.MustFill(t, s.Client(t), etcdtest.FillOptions{Keys: 3000, ValueSize: 2000}) // several zstd frames
	want := s.rows()
	old, ours := released.backup(), s.backup()
	s.run("config", "check").Exits(t, command.ExitOK, "a restore would work") // which it stores
	for _, reader := range []string{"runs", "check"} {
		r := released.run(reader, "dcs").Exits(t, command.ExitOK)
		output := r.Stdout + r.Stderr
		// Only check reads that result, and the first three releases do not know it.
		reads := reader == "check" && slices.Contains(command.ReleasesSince(command.FourthRelease), commit)
		if strings.Contains(output, "readiness") != reads {
			t.Errorf("%s shows the result of readiness: want %t, got:\n%s", reader, reads, output)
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

// newerPlans are the runs with the plan formats of the fourth release. Format 9 is in the Docker lab. Each function
// prepares a site, and returns the command and the rows that must be there when the run is finished.
var newerPlans = map[int]func(s *site) (run []string, want []etcdtest.Row){
	6: func(s *site) ([]string, []etcdtest.Row) {
		want := s.rows()
		s.losePages("/data/050")
		return []string{"restore", "dcs", "--yes"}, want
	},
	7: func(s *site) ([]string, []etcdtest.Row) {
		return []string{"drill", "dcs", "--live", "--confirm", "dcs"}, s.rows()
	},
	8: func(s *site) ([]string, []etcdtest.Row) {
		holder := s.startEtcdctl("lock", "--ttl", "900", "job")
		holder.WaitStdout(s.t, "job/")
		holder.Kill(s.t)
		s.backup()
		return []string{"restore", "dcs", "--yes", "--replace-healthy", "dcs"}, s.rows()
	},
}

// A release begins a run, and this version finishes it with every write and lock. The first three releases would
// lose these, and must refuse the plans of both.
func TestNewerPlans(t *testing.T) {
	t.Parallel()
	writers := append([]string{""}, command.ReleasesSince(command.FourthRelease)...)
	for format, prepare := range newerPlans {
		for _, commit := range writers {
			t.Run(fmt.Sprint("format ", format, " of ", cmp.Or(commit, "this version")), func(t *testing.T) {
				t.Parallel()
				s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: "    live_drills: allowed"})
				writer := s.in(t)
				if commit != "" {
					writer.program = command.AtCommit(t, commit)
				}
				s.writeRows(1, 60, "one")
				writer.backup()
				s.writeRows(61, 80, "two")
				run, want := prepare(writer)
				writer.killed("stop", run...)
				s.expectRefusalOfEarlierReleases(format)
				if r := s.restore(); !r.Resumed {
					t.Errorf("the run was not continued: %+v", r)
				}
				etcdtest.MustEqual(t, want, s.rows())
				if kept := s.keysBelow("job/"); (len(kept) == 1) != (format == 8) {
					t.Errorf("the locks are %v", kept)
				}
			})
		}
	}
}

func (s *site) expectRefusalOfEarlierReleases(format int) {
	for _, commit := range command.ReleasesBefore(command.FourthRelease) {
		released := s.in(s.t)
		released.program = command.AtCommit(s.t, commit)
		for _, verb := range []string{"restore", "rollback"} {
			released.run(verb, "dcs", "--yes").Exits(s.t, command.ExitError, fmt.Sprintf("newer requorum (format %d)", format))
		}
	}
}

// A versionChange has the program that stores data, and the program that reads this data.
type versionChange struct{ writer, reader string }

// versionChanges returns an upgrade and a downgrade for a release and for each later one, by their names.
func versionChanges(t *testing.T, since string) map[string]versionChange {
	all := map[string]versionChange{}
	for _, commit := range command.ReleasesSince(since) {
		released := command.AtCommit(t, commit)
		all["upgrade from "+commit] = versionChange{released, program}
		all["downgrade to "+commit] = versionChange{program, released}
	}

	return all
}

// Changes that only the queue of one version has are restored by the other.
func TestReleasedQueue(t *testing.T) {
	t.Parallel()
	for name, programs := range versionChanges(t, command.FourthRelease) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: "    capture: 1s"})
			s.program = programs.writer
			s.put(1, 10)
			serve := s.serveUntilBase()
			s.program = program // which has a queue, and so is waited for without a limit
			want := outages["only the queue has the changes"](s, serve)
			s.program = programs.reader
			s.restore()
			etcdtest.MustEqual(t, want, s.rows())
		})
	}
}

// One version signs a backup and the changes after it. The other accepts the signatures, and restores every write.
func TestReleasedSignaturesAndChanges(t *testing.T) {
	t.Parallel()
	for name, programs := range versionChanges(t, command.ThirdRelease) {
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
