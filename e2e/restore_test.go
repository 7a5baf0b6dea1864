package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/halt"
)

// prefix makes a deletion one of all keys that begin so.
var prefix = clientv3.WithPrefix()

// If a restore was killed after a stage, the same command continues it. The cluster is complete then, and no files are
// left in the store or the spool. TestKilledThenResumed in package restore kills a restore within and after every step.
func TestKilledRestoreGoesOn(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.fill(50, 500)
	s.backup()
	want := s.rows()
	for _, stage := range etcdtest.Variations([]string{"exchange"}, "predict", "prove") {
		t.Run(stage, func(t *testing.T) {
			s := s.in(t)
			s.killed(stage, "restore", "dcs", "--yes", "--replace-healthy", "dcs", "--at", s.list()[0].ID)
			if stage == "exchange" { // every member is stopped, and may be started only by the run
				s.run("check", "dcs", "--wait", "0").Exits(t, 2, "do not start etcd by hand", "restore dcs")
			}
			args := []string{"--at", s.list()[0].ID}
			if stage == "predict" { // the cluster serves still
				args = append(args, "--replace-healthy", "dcs")
			}
			s.restore(args...)
			etcdtest.MustEqual(t, want, s.rows())
			s.settled()
		})
	}
}

// Killed after a stage, rollback brings back what was there, with what was written after the backup.
// TestKilledThenRolledBack in package restore kills a restore within and after every step.
func TestKilledRestoreIsRolledBack(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.fill(50, 500)
	b := s.backup()
	for _, stage := range etcdtest.Variations([]string{"stop"}, "start") {
		t.Run(stage, func(t *testing.T) {
			s := s.in(t)
			etcdtest.Put(t, s.Client(t), "/data/late", stage)
			before, id := s.rows(), s.Members[0].Status(t).Header.ClusterId
			s.killed(stage, "restore", "dcs", "--yes", "--replace-healthy", "dcs", "--at", b.ID)
			s.run("rollback", "dcs", "--yes", "--discard-writes").Exits(t, command.ExitOK)
			s.WaitHealthy(t)
			etcdtest.MustEqual(t, before, s.rows())
			served := stage == "start"
			if same := s.Members[0].Status(t).Header.ClusterId == id; same == served {
				t.Errorf("the cluster id is the old one: %v; the new cluster may have been seen by clients: %v",
					same, served)
			}
			s.settled()
		})
	}
}

// in returns the same site for a subtest.
func (s *site) in(t *testing.T) *site {
	sub := *s
	sub.t = t
	return &sub
}

// haltBeyond starts a command that is halted when it opens a file directly in one of the dirs after it has reported the
// end of a stage.
func (s *site) haltBeyond(stage string, dirs []string, args ...string) (*command.Command, *halt.Point) {
	s.t.Helper()
	var started atomic.Pointer[command.Command]
	point := halt.When(s.t, dirs, func() bool {
		c := started.Load()
		return c != nil && strings.Contains("\n"+c.Stderr.String(), "\n"+stage+" ")
	})
	c := s.start(append([]string{"-v"}, args...)...)
	started.Store(c)
	return c, point
}

// states returns the state directories of requorum, one for each member.
func (s *site) states() (dirs []string) {
	for _, m := range s.Members {
		dirs = append(dirs, m.DataDir+".requorum")
	}
	return dirs
}

// haltAfter starts a command and returns when its run is halted, with a step done and nothing of the next one.
func (s *site) haltAfter(step string, args ...string) (*command.Command, *halt.Point) {
	s.t.Helper()
	point := halt.AfterStep(s.t, s.states(), step)
	c := s.start(args...)
	point.Await(s.t, c.Ended(), c.Stderr.String)
	return c, point
}

// killed runs a command that is killed after a stage, before anything of the next one is done.
func (s *site) killed(stage string, args ...string) {
	s.t.Helper()
	if stage == "predict" { // it is no step of the plan: what comes next is that the hosts are notified
		c, point := s.haltBeyond(stage, s.states(), args...)
		c.WaitStage(s.t, stage)
		c.Kill(s.t).Exits(s.t, -1)
		point.Release()
	} else {
		c, point := s.haltAfter(stage, args...)
		c.Kill(s.t).Exits(s.t, -1)
		point.Release()
	}
	// as it leaves them when its trial start is under way
	if err := os.MkdirAll(filepath.Join(s.spool, "trial-1", "data", "member"), 0o700); err != nil {
		s.t.Fatal(err)
	}
	for _, m := range s.Members {
		if found, _ := filepath.Glob(m.DataDir + "/member/snap/db"); len(found) == 0 {
			s.t.Errorf("killed after %s, %s is left empty", stage, m.Name)
		}
	}
	ids := map[uint64]string{}
	for _, m := range s.Members {
		if m.Running() {
			ids[m.Status(s.t).Header.ClusterId] = m.Name
		}
	}
	if len(ids) > 1 {
		s.t.Errorf("killed after %s, two clusters run: %x", stage, ids)
	}
}

// unfinished returns the unfinished run that requorum runs shows, or nil.
func (s *site) unfinished() any {
	s.t.Helper()
	var runs []struct{ Unfinished any }
	s.run("-o", "json", "runs", "dcs").Exits(s.t, command.ExitOK).Decode(s.t, &runs)
	if len(runs) != 1 {
		s.t.Fatalf("runs shows %+v, want one cluster", runs)
	}
	return runs[0].Unfinished
}

// settled fails the test if a run that has ended left something to be done.
func (s *site) settled() {
	s.t.Helper()
	if run := s.unfinished(); run != nil {
		s.t.Errorf("a run is unfinished: %+v", run)
	}
	for _, key := range s.objects() { // an unfinished upload is not a backup
		if strings.HasPrefix(key, "dcs/holds/") {
			s.t.Errorf("the hold %s is left", key)
		}
	}
	for _, m := range s.Members {
		if found, _ := filepath.Glob(m.DataDir + ".staged-*"); len(found) > 0 {
			s.t.Errorf("%q is left", found)
		}
	}
	if found := slices.DeleteFunc(s.spooled(), isPlanningNote); len(found) > 0 {
		s.t.Errorf("the spool holds %q", found)
	}
	s.run("check", "dcs", "--wait", "0").Exits(s.t, command.ExitOK)
}

// isPlanningNote reports whether a file in the spool is the note of a restore that was killed while it was planned. It
// is kept until the next restore, for rollback.
func isPlanningNote(path string) bool { return strings.HasPrefix(filepath.Base(path), "planning-") }

// During a restore, another one is rejected. After a signal, the first one reports the state of every member and the
// command that continues.
func TestOneRestoreAtATime(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.fill(50, 500)
	s.backup()
	want := s.rows()
	s.lose()
	first, point := s.haltAfter("stage", "restore", "dcs", "--yes")
	first.Signal(t, syscall.SIGSTOP)
	point.Release()
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitLocked, "holds the lock", "pid")
	s.run("rollback", "dcs", "--yes").Exits(t, command.ExitLocked)
	s.run("-o", "json", "backup", "dcs", "--refuse-held").Exits(t, command.ExitRefused, "a restore")
	first.Signal(t, syscall.SIGTERM)
	first.Signal(t, syscall.SIGCONT)
	first.Wait(t).Exits(t, command.ExitTerminate, "stopped by terminated", "requorum.yaml restore dcs",
		"requorum.yaml rollback dcs", s.Members[0].Name+": ")
	s.run("runs", "dcs").Exits(t, command.ExitOK, "UNFINISHED")
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitError, "unfinished")
	s.restore("--resume")
	etcdtest.MustEqual(t, want, s.rows())
	s.settled()
	s.run("restore", "dcs", "--yes", "--resume").Exits(t, command.ExitError, "no unfinished run")
}

// A restore that could lose data is rejected before any change, and the error names the flag that allows it.
func TestRefusals(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitNothing, "requorum list")
	s.run("verify", "dcs").Exits(t, command.ExitNothing)
	s.fill(50, 500)
	b := s.backup()
	want := s.rows()
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "is healthy", "--replace-healthy dcs")
	s.run("restore", "dcs", "--yes", "--replace-healthy", "other").Exits(t, command.ExitUsage, "is dcs")
	s.run("restore", "dcs", "--replace-healthy", "dcs").Exits(t, command.ExitUsage, "--yes") // no one can be asked
	s.run("restore", "dcs", "--yes", "--at", "bzzzzzzz").Exits(t, command.ExitNothing)
	s.run("restore", "dcs", "--yes", "--at", "2001-01-01T00:00:00Z").Exits(t, command.ExitNothing)
	s.run("restore", "dcs", "--yes", "--at", "tomorrow").Exits(t, command.ExitUsage)
	for _, args := range [][]string{{"restore", "dcs", "--plan"}, {"restore", "dcs", "--dry-run", "--at", b.ID[:4]}} {
		s.run(append(args, "--replace-healthy", "dcs", "-v")...).Exits(t, command.ExitOK, b.ID, "1000000", "stage",
			"exchange", "prove")
	}
	etcdtest.MustEqual(t, want, s.rows())
	for _, m := range s.Members {
		if found, _ := filepath.Glob(m.DataDir + ".*"); len(found) > 0 {
			t.Errorf("a plan or a refusal left %q", found)
		}
	}

	// The number of keys fell by half, so the missing ones may have been deleted by mistake.
	etcdtest.Delete(t, s.Client(t), "/data/0000002", prefix)
	etcdtest.Delete(t, s.Client(t), "/data/0000003", prefix)
	etcdtest.Delete(t, s.Client(t), "/data/0000004", prefix)
	time.Sleep(time.Until(b.Time.Add(time.Second))) // times of backups are whole seconds
	fewer := s.backup()
	s.lose()
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "--at "+b.ID, "--at "+fewer.ID)
	s.restore("--at", b.ID)
	etcdtest.MustEqual(t, want, s.rows())
}

// If a restore leaves out a member, its exit code is 3. If agents do not come back, the exit code is 15, although etcd
// is proven. check reports both to a monitoring system.
func TestPartialEnds(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{cluster: "    objectives: {rpo: 1h}\n"})
	s.fill(50, 500)
	s.run("check", "dcs").Exits(t, 2, "CRITICAL", "there is no backup")
	s.backup()
	want := s.rows()
	s.run("check", "dcs").Exits(t, 0, "OK: dcs: 3 of 3 members healthy")
	follower := s.Followers(t)[0]
	follower.Kill(t)
	s.run("check", "dcs").Exits(t, 1, "WARNING: dcs: 2 of 3 members healthy", follower.ClientURL)
	s.lose()
	s.run("check", "dcs").Exits(t, 2, "CRITICAL: dcs: 0 of 3 members healthy", "the quorum is lost",
		"requorum repair")

	r := s.run("restore", "dcs", "--yes", "--without", s.Members[2].Name).Exits(t, command.ExitPartly,
		s.Members[2].Name)
	if !strings.Contains(r.Stdout, "ok") {
		t.Errorf("the two others were not proven:\n%s", r)
	}
	if s.Members[2].Running() {
		t.Errorf("%s was left out, and runs", s.Members[2].Name)
	}
	etcdtest.MustEqual(t, want, unleased(etcdtest.Rows(t, s.Client(t, s.Endpoints()[:2]...))))
	leftOut := "did not prove everything: " + s.Members[2].Name + " left out"
	s.run("check", "dcs").Exits(t, 1, leftOut)

	s.Kill(t)
	s.cluster = "    objectives: {rpo: 1ms}\n    agents: [{leased: {prefix: /app/, count: 1, deadline: 2s}}]\n"
	s.configure()
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitAgents, "NOT BACK", "/app/")
	s.WaitHealthy(t)
	etcdtest.MustEqual(t, want, s.rows())
	s.run("check", "dcs", "--wait", "10s").Exits(t, 2, "leased /app/: ", "the objective of 1ms")

	// check reports what a restore did not prove until it is acknowledged, although the cluster is healthy again.
	s.cluster = ""
	s.configure()
	left := s.run("check", "dcs").Exits(t, 1, "did not prove everything: leased /app/: NOT BACK").Stdout
	if strings.Contains(left, leftOut) {
		t.Errorf("the second restore has included the member:\n%s", left)
	}
	for _, words := range regexp.MustCompile(`runs acknowledge dcs r\w+`).FindAllString(left, -1) {
		s.run(strings.Fields(words)...).Exits(t, command.ExitOK, "acknowledged restore")
	}
	s.run("check", "dcs").Exits(t, command.ExitOK)

	s.store = "{file: {path: /dev/null/nowhere}}"
	s.cluster = ""
	s.configure()
	s.run("check", "dcs").Exits(t, 3, "UNKNOWN")
}

// A finished restore can be rolled back. This discards the writes since then, so it needs a flag, and the error
// contains their number.
func TestRollbackAfterWrites(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.fill(50, 500)
	b := s.backup()
	etcdtest.Put(t, s.Client(t), "/data/late", "after the backup")
	before := s.rows()
	s.run("rollback", "dcs", "--yes").Exits(t, command.ExitNothing)
	r := s.restore("--at", b.ID, "--replace-healthy", "dcs")
	for i := range 3 {
		etcdtest.Put(t, s.Client(t), fmt.Sprintf("/data/new%d", i), "of the new cluster")
	}
	restored := s.rows()
	s.run("rollback", "dcs", "--yes", r.Run).Exits(t, command.ExitRefused,
		`3 revisions written since the cluster was opened: "/data/" (3 written)`, "--discard-writes", r.Run)
	etcdtest.MustEqual(t, restored, s.rows())
	s.run("rollback", "dcs", "--dry-run", "--discard-writes").Exits(t, command.ExitOK, "Given up: 3 revisions", "/data/")
	s.run("rollback", "dcs", "--yes", "--discard-writes", r.Run).Exits(t, command.ExitOK, "rollback")
	etcdtest.MustEqual(t, before, s.rows())
	s.settled()
}
