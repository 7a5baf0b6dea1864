package restore_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
)

// killAtEachPoint calls f for every point at which a restore is killed: before it changed anything and after every
// step, in a cluster of one member, and within every step, when one of two members has done it. The cluster is healthy,
// has a backup, and is used again for the next point.
func killAtEachPoint(t *testing.T, f func(t *testing.T, b *bed, point string)) {
	t.Helper()
	for members, points := range map[int][]string{
		1: etcdtest.Variations([]string{"done:predict", "done:stop", "done:start"}, "done:edit", "done:exchange"),
		2: etcdtest.Variations([]string{"after:exchange:1", "after:start:1"}, "after:stage:1", "after:unlock:1",
			"after:lock:1", "after:inhibit:1", "after:allow:1", "before:start:1"),
	} {
		t.Run(fmt.Sprint(members), func(t *testing.T) {
			t.Parallel()
			b := newBed(t, etcdtest.Options{Members: members})
			b.fill(50)
			b.backup()
			for _, point := range points {
				t.Run(point, func(t *testing.T) { f(t, b, point) })
			}
		})
	}
}

// Killed at any point and followed by a reboot of all hosts, the same command continues to a whole restore.
func TestKilledThenResumed(t *testing.T) {
	t.Parallel()
	killAtEachPoint(t, func(t *testing.T, b *bed, point string) {
		want := etcdtest.WithoutPrefix(unleased(b.rows()), "/data/late")
		etcdtest.Put(t, b.Client(t), "/data/late", point)
		b.kill(t, "restore", point)
		b.reboot(t)
		if out, _, err := b.process("restore", ""); err != nil {
			t.Fatalf("the same command again: %v\n%s", err, out)
		}
		b.WaitHealthy(t)
		etcdtest.MustEqual(t, want, unleased(b.rows()))
		b.settled(t)
	})
}

// A run that was interrupted before it exchanged anything is outdated once the cluster has served again. It is refused
// while the cluster serves, and planned anew after the next disaster: from the members' disks, or from a newer backup.
func TestUsedAgainBeforeTheExchange(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(50)
	b.backup()
	for i := range b.setup.Members { // the marker alone does not prevent a start by hand
		b.setup.Members[i].Service.Inhibit, b.setup.Members[i].Service.Allow = "", ""
	}
	for _, c := range []struct {
		point string
		lost  func()
	}{
		{"after:stage:1", func() { killAll(t, b.Members()) }},
		{"done:stop", func() { killAll(t, b.Members()) }},
		{"done:stop", func() {
			b.backup()
			b.Kill(t)
			b.Wipe(t)
		}},
	} {
		killAll(t, b.Members())
		b.kill(t, "restore", c.point)
		b.Start(t)
		b.WaitHealthy(t)
		etcdtest.Put(t, b.Client(t), "/late", "acknowledged")
		want := unleased(b.rows())
		_, err := b.restorer(nil).Run(t.Context())
		questions, rest := agents.SplitRefusals(err)
		if rest != nil || len(questions) != 1 || !strings.Contains(questions[0].What, "serves at") ||
			firstChoice(err) != "requorum rollback dcs" || questions[0].Flag != "--replace-healthy dcs" {
			t.Fatalf("killed at %s, while the cluster serves: %v", c.point, err)
		}
		c.lost()
		if report := b.run(b.first); !strings.Contains(strings.Join(report.Notes, "\n"),
			"is planned anew: the cluster has served since") {
			t.Errorf("killed at %s, its notes are %q", c.point, report.Notes)
		}
		etcdtest.MustEqual(t, want, unleased(b.rows()))
		b.settled(t)
	}
}

// A run that had started its cluster is outdated when that cluster is lost: the next restore ends the run and takes the
// newest backup. With no old data dirs, rollback names the command that helps.
func TestLostAgainAfterTheStart(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(50)
	b.backup()
	for _, at := range []string{"", "latest"} {
		b.Kill(t)
		b.Wipe(t)
		if out, killed, err := b.process("restore", "done:start"); !killed {
			t.Fatalf("%v: %s", err, out)
		}
		b.WaitHealthy(t)
		etcdtest.Put(t, b.Client(t), "/late", at+"acknowledged")
		want := unleased(b.rows())
		b.backup()
		b.Kill(t)
		b.Wipe(t)
		if _, err := b.restorer(nil, func(o *options) { o.DiscardWrites = true }).Rollback(t.Context(),
			""); !errors.Is(err, restore.ErrNothingToRestore) || !strings.Contains(err.Error(),
			"requorum restore dcs") {
			t.Errorf("rollback to nothing: %v", err)
		}
		report := b.run(b.first, func(o *options) { o.At = at })
		if !strings.Contains(strings.Join(report.Notes, "\n"), "It is ended, and the restore is planned anew") {
			t.Errorf("its notes are %q", report.Notes)
		}
		etcdtest.MustEqual(t, want, unleased(b.rows()))
		b.settled(t)
	}
}

// A member that a later restore left out still has the journal of an unfinished run. That blocks nothing once the
// member has lost the run's data.
func TestLeftOutAndLost(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 2})
	b.fill(50)
	b.backup()
	want := unleased(b.rows())
	if out, killed, err := b.process("restore", "done:start"); !killed {
		t.Fatalf("%v: %s", err, out)
	}
	b.WaitHealthy(t)
	b.Kill(t)
	b.Wipe(t)
	without := func(o *options) { o.Without, o.Fenced = []string{"etcd2"}, []string{"etcd2"} }
	if _, err := b.restorer(nil, without).Run(t.Context()); !errors.Is(err, restore.ErrPartly) {
		t.Fatalf("restore without etcd2: %v", err)
	}
	b.Kill(t)
	b.Wipe(t)
	b.run()
	etcdtest.MustEqual(t, want, unleased(b.rows()))
	b.settled(t)
}

// A member can be replaced although the run that built its cluster is unfinished. This ends the run.
func TestReplacedAfterTheStart(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{})
	b.fill(50)
	b.backup()
	b.kill(t, "restore", "done:start")
	b.WaitHealthy(t)
	etcdtest.Put(t, b.Client(t), "/late", "acknowledged")
	want, lost := unleased(b.rows()), b.Members()[2]
	lost.Kill(t)
	lost.Wipe(t)
	if _, err := b.restorer(nil).ReplaceMember(t.Context(), lost.Name); err != nil {
		t.Fatal(err)
	}
	b.WaitHealthy(t)
	etcdtest.MustEqual(t, want, unleased(b.rows()))
	b.settled(t)
}

// If a new data dir is lost before the start, a rollback brings all old dirs back.
func TestLostBeforeTheStart(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 2})
	b.fill(50)
	b.backup()
	etcdtest.Put(t, b.Client(t), "/late", "acknowledged")
	want := unleased(b.rows())
	b.kill(t, "restore", "done:exchange")
	b.Members()[0].Wipe(t)
	if out, _, err := b.process("rollback", ""); err != nil {
		t.Fatalf("rollback: %v\n%s", err, out)
	}
	b.WaitHealthy(t)
	etcdtest.MustEqual(t, want, unleased(b.rows()))
	b.settled(t)
}

// An interrupted replacement blocks nothing when more is lost: the new member's own disk, or the others' quorum.
func TestMoreLostDuringReplacement(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{})
	b.fill(50)
	b.backup()
	lost := b.Members()[2]
	cut := func(point string) {
		lost.Kill(t)
		lost.Wipe(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err := b.restorer(func(at string) {
			if at == point {
				cancel()
			}
		}).ReplaceMember(ctx, lost.Name)
		if !errors.As(err, new(*restore.Stopped)) {
			t.Fatalf("a replacement that was cut off at %s: %v", point, err)
		}
	}
	cut("done:start")
	lost.Kill(t)
	lost.Wipe(t)
	if _, err := b.restorer(nil).ReplaceMember(t.Context(), lost.Name); err != nil {
		t.Fatalf("after its new disk was lost as well: %v", err)
	}
	b.settled(t)

	cut("done:exchange")
	etcdtest.Put(t, b.Client(t), "/late", "acknowledged")
	want := unleased(b.rows())
	b.Kill(t)
	b.Members()[1].Wipe(t)
	b.run()
	etcdtest.MustEqual(t, want, unleased(b.rows()))
	b.settled(t)
}

// The same command resumes a killed rollback, by renames or by a restore. Until then a restore is refused.
func TestKilledRollback(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 2})
	b.fill(50)
	b.backup()
	type kills struct{ restore, rollback string }
	const renames, restores = "done:exchange", "done:start" // what a rollback does after this point
	for _, c := range etcdtest.Variations([]kills{{renames, "after:revert:1"}, {restores, "after:exchange:1"}},
		kills{renames, "after:allow:1"}, kills{restores, "after:stage:1"}, kills{restores, "done:start"}) {
		t.Run(c.restore+" "+c.rollback, func(t *testing.T) {
			etcdtest.Put(t, b.Client(t), "/data/late", c.rollback)
			want := unleased(b.rows())
			b.kill(t, "restore", c.restore)
			b.kill(t, "rollback", c.rollback)
			b.reboot(t)
			_, failure := b.restorer(nil, overHealthy).Run(t.Context())
			offered, ok := errors.AsType[*message.Error](failure)
			if !ok || offered.Offer.Choices[0].Command.Verb != "rollback" ||
				!strings.Contains(failure.Error(), `continue with "requorum rollback dcs"`) {
				t.Errorf("a restore over an unfinished rollback does not offer to finish it: %v", failure)
			}
			if out, _, err := b.process("rollback", ""); err != nil {
				t.Fatalf("the same rollback again: %v\n%s", err, out)
			}
			for _, m := range b.Members() {
				m.Boot(t)
			}
			b.WaitHealthy(t)
			etcdtest.MustEqual(t, want, unleased(b.rows()))
			b.settled(t)
		})
	}
}

// first has a restore take the first backup of its cluster, which opens a line of its own.
func (b *bed) first(o *options) {
	o.Backup = func(context.Context, string) (string, error) { return b.backup().ID, nil }
}

// Killed at any point and followed by a reboot of all hosts, rollback brings back what was there: as it was, or, once
// the new cluster may have served, with new leases.
func TestKilledThenRolledBack(t *testing.T) {
	t.Parallel()
	killAtEachPoint(t, func(t *testing.T, b *bed, point string) {
		client := b.Client(t)
		etcdtest.Put(t, client, "/data/late", point)
		etcdtest.Lease(t, client, time.Hour-time.Second, "/app/leader")
		before, id := b.rows(), b.clusterID(t)
		b.kill(t, "restore", point)
		b.reboot(t)
		if point == "done:start" {
			b.declined(t)
		}
		if point == "after:stage:1" { // released versions forbade starts first, and wrote their marker then
			b.forbid(t)
		}
		if out, _, err := b.process("rollback", ""); err != nil {
			// No host knew of the run yet: a prediction continues beside the locking and staging, and may come before
			// both.
			unknown := strings.Contains(out, "killed while it was planned") ||
				strings.Contains(out, "was found on its hosts")
			if (point == "done:edit" || point == "done:predict") && unknown {
				return
			}
			t.Fatalf("rollback: %v\n%s", err, out)
		}
		if point == "done:stop" { // as the released version left it after its rollback
			b.forbid(t)
		}
		if out, _, err := b.process("rollback", ""); err == nil ||
			!strings.Contains(out, "has been rolled back already") {
			t.Errorf("the same rollback again: %v\n%s", err, out)
		}
		for _, m := range b.Members() {
			if !m.Boot(t) {
				t.Fatalf("after the rollback %s cannot be started", m.Name)
			}
		}
		b.WaitHealthy(t)
		after := b.rows()
		if b.clusterID(t) == id {
			etcdtest.MustEqual(t, before, after)
			if slices.Contains([]string{"done:start", "after:unlock:1"}, point) {
				t.Error("the old cluster came back under its old id after clients could have seen the new one")
			}
		} else {
			etcdtest.MustEqual(t, withoutLeases(before), withoutLeases(after))
			if slices.Contains([]string{"after:stage:1", "done:predict", "done:stop", "after:exchange:1",
				"done:exchange"},
				point) {
				t.Error("a rollback before the first start rebuilt the cluster instead of putting it back")
			}
		}
		b.settled(t)
	})
}

// A restore is killed while etcd shuts down. The rollback must wait for the end of that process and start etcd again:
// it must not take the process for a running member.
func TestRolledBackDuringStop(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(50)
	b.backup()
	want := b.rows()
	pid, once := b.Members()[0].PID(), filepath.Join(t.TempDir(), "once")
	if err := os.WriteFile(once, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	service := &b.setup.Members[0].Service
	service.Stop = fmt.Sprintf("if rm %s 2>/dev/null; then (sleep 1; kill %d) >/dev/null 2>&1 & kill -9 $PPID; "+
		"else %s; fi",
		once, pid, service.Stop)
	if out, killed, err := b.process("restore", ""); !killed {
		t.Fatalf("the restore was not killed in its stop: %v\n%s", err, out)
	}
	if out, _, err := b.process("rollback", ""); err != nil {
		t.Fatalf("rollback: %v\n%s", err, out)
	}
	if b.Members()[0].PID() == pid {
		t.Error("the rollback succeeded although the only etcd process was about to end")
	}
	b.WaitHealthy(t)
	etcdtest.MustEqual(t, want, b.rows())
	b.settled(t)
}

// forbid forbids starts through the services, without a marker.
func (b *bed) forbid(t *testing.T) {
	t.Helper()
	for _, m := range b.setup.Members {
		if out, err := exec.Command(m.Service.Inhibit).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
}

// declined asks for a rollback whose question is answered with no, which changes nothing: the run is as unfinished as
// before.
func (b *bed) declined(t *testing.T) {
	t.Helper()
	r := b.restorer(nil, overHealthy, func(o *options) {
		o.DiscardWrites = true
		o.Confirm = func(context.Context, restore.Plan) (bool, error) { return false, nil }
	})
	before, err := r.Latest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Rollback(t.Context(), ""); !errors.Is(err, restore.ErrDeclined) {
		t.Errorf("a rollback that was answered with no: %v", err)
	}
	after, err := r.Latest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if before.Ended || after.Ended || after.Plan.Run != before.Plan.Run || len(after.Members) != len(before.Members) {
		t.Errorf("run %s, ended %v, became run %s, ended %v, by a rollback that was answered with no", before.Plan.Run,
			before.Ended, after.Plan.Run, after.Ended)
	}
	if left, err := b.leftovers(t.Context()); err != nil || !slices.ContainsFunc(left,
		func(s string) bool { return s == "hold of "+before.Plan.Run }) {
		t.Errorf("the hold of run %s is gone: %v, %v", before.Plan.Run, left, err)
	}
}

// kill runs a verb that is killed at the point, and checks the members afterwards.
func (b *bed) kill(t *testing.T, verb, point string) {
	t.Helper()
	out, killed, err := b.process(verb, point)
	if !killed {
		t.Fatalf("%s was not killed at %s: %v\n%s", verb, point, err, out)
	}
	b.sane(t)
}

// sane fails the test if a member is empty, runs on a mixture, or if two clusters run. It returns the members'
// states.
func (b *bed) sane(t *testing.T) map[string]hostapi.State {
	t.Helper()
	run, states := "", b.places("")
	for name, s := range states {
		// Members are exchanged side by side: the end of the process may have cut one's exchange off, and no one can
		// start that one.
		if s.Place == hostapi.PlaceUnknown || s.Place == hostapi.PlaceHalf && !s.Inhibited {
			t.Errorf("%s: %s %s, inhibited %v", name, s.Place, s.Detail, s.Inhibited)
		}
		if !s.Exists {
			t.Errorf("%s is empty", name)
		}
		if s.Journal != nil {
			run = s.Journal.Run
		}
	}
	// A member that finds no quorum serves no one, and so is no cluster.
	c, err := b.restorer(nil).Connect(b.Endpoints())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	statuses, err := c.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ids := map[uint64][]string{}
	for _, s := range statuses {
		if s.Err == nil {
			ids[s.ClusterID] = append(ids[s.ClusterID], s.Label())
		}
	}
	if len(ids) > 1 {
		t.Errorf("in run %s two clusters run: %v", run, ids)
	}
	return states
}

// reboot is what a power cut and its end do to every host.
func (b *bed) reboot(t *testing.T) {
	t.Helper()
	b.Kill(t)
	for _, m := range b.Members() {
		m.Boot(t)
	}
	b.sane(t)
}

func (b *bed) clusterID(t *testing.T) uint64 {
	t.Helper()
	return b.Members()[0].Status(t).Header.ClusterId
}

// settled fails the test if something is left to be done: a run, a lock, an inhibition, a hold, a staged dir.
func (b *bed) settled(t *testing.T) {
	t.Helper()
	for name, s := range b.sane(t) {
		if s.Journal == nil {
			continue
		}
		if s.Journal.Ended.IsZero() || s.Lock != nil || s.Inhibited || s.Stopped() {
			t.Errorf("%s: run %s ended %v, lock %v, inhibited %v, stopped %v", name, s.Journal.Run,
				s.Journal.Ended, s.Lock,
				s.Inhibited, s.Stopped())
		}
	}
	left, err := b.leftovers(t.Context())
	if err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func (b *bed) leftovers(ctx context.Context) (left []string, err error) {
	repo, err := b.repository()
	if err != nil {
		return nil, err
	}
	holds, err := repo.Holds(ctx)
	if err != nil {
		return nil, err
	}
	for _, h := range holds {
		left = append(left, fmt.Sprintf("hold of %s", h.Run))
	}
	for _, m := range b.setup.Members {
		for _, pattern := range []string{m.DataDir + ".staged-*", b.Spool + "/restore-*"} {
			found, err := filepath.Glob(pattern)
			if err != nil {
				return nil, err
			}
			left = append(left, found...)
		}
	}
	return left, nil
}

// A run that is gone on with has the answers of its plan, and the database can be made again from another machine,
// whose spool is empty.
func TestResumedWithAnswers(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(50)
	lease := etcdtest.Lease(t, b.Client(t), 2*time.Hour, "/cache/page")
	b.backup()
	killAll(t, b.Members())
	b.setup.KeepLeased = []string{"/cache/"}
	b.kill(t, "restore", "after:stage:1")
	b.setup.KeepLeased = nil
	if err := os.RemoveAll(b.Spool); err != nil {
		t.Fatal(err)
	}
	b.run()
	if !slices.ContainsFunc(b.rows(), func(row etcdtest.Row) bool { return row.Lease == int64(lease) }) {
		t.Error("the key that was to keep its lease has lost it")
	}
}
