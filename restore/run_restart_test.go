package restore_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
)

// A watchedHost calls a function before an action.
type watchedHost struct {
	hostapi.Host
	action hostapi.Action
	before func()
}

func (h watchedHost) Apply(ctx context.Context, req hostapi.ApplyRequest) error {
	if req.Action == h.action {
		h.before()
	}
	return h.Host.Apply(ctx, req)
}

// before returns a restorer that calls f once, before an action on the first member.
func (b *bed) before(action hostapi.Action, f func(), change ...func(*options)) *restorer {
	r := b.restorer(nil, change...)
	r.Members[0].On = &watchedHost{r.Members[0].On, action, sync.OnceFunc(f)}
	return r
}

// Settings that have changed while the question was open are found before etcd is stopped.
func TestChangedSettingsStopNothing(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	etcdtest.Put(t, b.fill(3), "/app/config", "planned")
	b.backup()
	for where, change := range map[string]func(*options){
		"/app/config": func(o *options) {
			o.Confirm = func(context.Context, restore.Plan) (bool, error) {
				etcdtest.Put(t, b.Client(t), "/app/config", "later")
				return true, nil
			}
		},
		"app": func(o *options) {
			o.Agents[0].Agent = witness{o.Agents[0].Agent.(holding).seeder, agents.Baseline{Outdated: true}}
		},
	} {
		_, err := b.before(hostapi.ActStop, func() { t.Errorf("%s: etcd is stopped", where) },
			overHealthy, b.withHold, change).Run(t.Context())
		if refusal, _ := errors.AsType[agents.Refusal](err); !strings.Contains(refusal.What, "settings in "+where) {
			t.Errorf("%s: want a refusal: %v", where, err)
		}
	}
}

// The settings change in the moment of the stop. The run is put back, and only a restore starts etcd again.
func TestPutBackOpensNothing(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	etcdtest.Put(t, b.fill(3), "/app/config", "planned")
	id := b.backup().ID
	_, err := b.before(hostapi.ActStop, func() { etcdtest.Put(t, b.Client(t), "/app/config", "later") },
		overHealthy, b.withHold).Run(t.Context())
	refusal, _ := errors.AsType[agents.Refusal](err)
	if !strings.Contains(refusal.What, "etcd is DOWN") || refusal.Flag != "the same command or --at "+id ||
		!b.places("")["etcd1"].Stopped() {
		t.Fatalf("want a stopped etcd, and a refusal that reports it and names the backup: %v", err)
	}
	if _, advice, _ := diagnose(t, b.restorer(nil)); !strings.HasSuffix(advice, "restore dcs") {
		t.Errorf("want the advice to restore: %s", advice)
	}
	if b.run(b.withHold); b.values()["/app/config"] != "held" {
		t.Error("etcd has opened without a hold")
	}
}

// A member may join a quorum that still serves. Until the rollback has ended, the store names it as the next command.
func TestRollbackRejoinsTheQuorum(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 3})
	b.fill(3)
	b.backup()
	b.interruptAt("done:stage", overHealthy)
	b.Members()[0].Stop(t)
	repo, err := b.repository()
	if err != nil {
		t.Fatal(err)
	}
	_, err = b.before(hostapi.ActStart, func() {
		if holds, err := repo.Holds(t.Context()); len(holds) != 1 || !strings.HasSuffix(holds[0].Command, "rollback dcs") {
			t.Errorf("want a hold that names the rollback: %+v, %v", holds, err)
		}
	}, b.withHold).Rollback(t.Context(), "")
	if err != nil || b.places("")["etcd1"].Stopped() {
		t.Errorf("want a member that runs again: %v", err)
	}
}

// The others lose their quorum while a member starts. With it, etcd would open without a hold.
func TestRollbackWithdrawsAStart(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 3})
	b.fill(3)
	b.backup()
	b.interruptAt("done:stage", overHealthy)
	b.Members()[0].Kill(t)
	_, err := b.before(hostapi.ActAllow, func() { b.Members()[1].Kill(t) }, b.withHold).Rollback(t.Context(), "")
	places := b.places("")
	if err == nil || !strings.Contains(err.Error(), "too few of the other members") ||
		!places["etcd1"].Stopped() || !places["etcd1"].Inhibited ||
		!places["etcd2"].Stopped() || !places["etcd2"].Inhibited {
		t.Fatalf("want an error, and two members that stay stopped: %v", err)
	}
	report, err := b.restorer(nil, b.withHold).Rollback(t.Context(), "")
	if !errors.Is(err, restore.ErrPartly) || !strings.HasSuffix(err.Error(), "restore dcs") {
		t.Fatalf("want the advice to restore: %v", err)
	}
	if !strings.Contains(report.Notes[0], "stays down until a restore") {
		t.Errorf("the plan has not announced that: %q", report.Notes)
	}
}

func TestFailedInhibitIsNotClaimed(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(3)
	b.backup()
	b.setup.Members[0].Service.Inhibit = "false"
	_, err := b.restorer(nil, overHealthy).Run(t.Context())
	stopped, ok := errors.AsType[*restore.Stopped](err)
	if !ok || !strings.HasSuffix(stopped.Members[0].State, "etcd runs") {
		t.Errorf("want a run that stops, and does not call starts forbidden: %v", err)
	}
}

// A member hangs during the rollback, so starts are forbidden. When it wakes, the same command completes the cluster.
func TestRollbackAfterTheQuorumReturns(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 3})
	b.fill(3)
	b.backup()
	b.interruptAt("done:stage", overHealthy)
	b.Members()[0].Kill(t)
	b.Members()[1].Pause(t)
	_, err := b.restorer(nil, b.withHold).Rollback(t.Context(), "")
	if err == nil || !strings.Contains(err.Error(), "repeat the rollback") || !b.places("")["etcd1"].Inhibited {
		t.Fatalf("want forbidden starts, and the advice: %v", err)
	}
	b.Members()[1].Resume(t)
	b.Members()[1].WaitHealthy(t)

	// An interrupted start is withdrawn. The others are not allowed to start before the member has joined.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err = b.before(hostapi.ActStart, cancel, b.withHold).Rollback(ctx, "")
	if s := b.places(""); !errors.Is(err, context.Canceled) || !s["etcd1"].Inhibited || !s["etcd2"].Inhibited {
		t.Fatalf("want forbidden starts: %v", err)
	}
	if _, err := b.restorer(nil, b.withHold).Rollback(t.Context(), ""); err != nil || b.places("")["etcd1"].Stopped() {
		t.Errorf("want a member that runs again: %v", err)
	}
}

// A member that is started and never serves is no success.
func TestRollbackReportsAMemberThatDoesNotJoin(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 3})
	b.fill(3)
	b.backup()
	b.interruptAt("done:stage", overHealthy)
	b.Members()[0].Stop(t)
	r := b.restorer(nil, b.withHold, func(o *options) { o.HealthDeadline = time.Millisecond })
	r.Members[0].On = &neverStarts{r.Members[0].On}
	_, err := r.Rollback(t.Context(), "")
	if !errors.Is(err, restore.ErrPartly) || !strings.Contains(err.Error(), "etcd1 was started, and does not serve") {
		t.Errorf("want the member's name: %v", err)
	}
}

// neverStarts is a host whose start command succeeds, and starts nothing.
type neverStarts struct{ hostapi.Host }

func (h neverStarts) Apply(ctx context.Context, req hostapi.ApplyRequest) error {
	if req.Action == hostapi.ActStart {
		return nil
	}
	return h.Host.Apply(ctx, req)
}

// A reboot must not open the old data either, so starts stay forbidden until a flag allows them.
func TestRollbackWithoutHold(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	etcdtest.Put(t, b.fill(3), "/app/config", "planned")
	b.backup()
	b.interruptAt("done:exchange", overHealthy)
	for range 2 {
		_, err := b.restorer(nil, b.withHold).Rollback(t.Context(), "")
		if err == nil || !strings.Contains(err.Error(), "--without-hold") || !b.places("")["etcd1"].Inhibited {
			t.Fatalf("want forbidden starts, and the flag: %v", err)
		}
	}
	withoutHold := b.restorer(nil, func(o *options) { o.WithoutHold = true })
	report, err := withoutHold.Rollback(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	if len(report.Notes) != 1 || !strings.Contains(report.Notes[0], "rows can be LOST") {
		t.Errorf("want only the warning: %q", report.Notes)
	}
	b.WaitHealthy(t)
	if b.values()["/app/config"] != "planned" || b.places("")["etcd1"].Inhibited {
		t.Error("want the old data, and allowed starts")
	}
	b.run(overHealthy, b.withHold)
	if _, err := withoutHold.Rollback(t.Context(), report.Run); !errors.Is(err, restore.ErrNothingToRollBack) {
		t.Errorf("after a later restore: %v", err)
	}
}

// A dry run does not continue a rollback that was interrupted.
func TestDryRunOfInterruptedRollback(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(3)
	b.backup()
	b.interruptAt("done:exchange", overHealthy)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if _, err := b.before(hostapi.ActRevert, cancel).Rollback(ctx, ""); !errors.Is(err, context.Canceled) {
		t.Fatalf("the rollback was not interrupted: %v", err)
	}
	_, err := b.before(hostapi.ActLock, func() { t.Error("it continues") }, func(o *options) {
		o.DryRun, o.Confirm = true, func(context.Context, restore.Plan) (bool, error) { return false, nil }
	}).Rollback(t.Context(), "")
	if !errors.Is(err, restore.ErrDeclined) {
		t.Errorf("want only the plan: %v", err)
	}
}

// After another change of the key, the same --before would undo this change, and keep the mistake.
func TestPutBackNamesThePoint(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	etcdtest.Put(t, b.fill(3), "/app/config", "right")
	etcdtest.Put(t, b.Client(t), "/app/config", "wrong")
	b.backup()
	var want string
	_, err := b.restorer(nil, overHealthy, b.withHold, func(o *options) {
		o.At = restore.BeforeKey + "/app/config"
		o.Confirm = func(_ context.Context, p restore.Plan) (bool, error) {
			want = fmt.Sprintf("--at %d", p.Source.Revision)
			etcdtest.Put(t, b.Client(t), "/app/config", "later")
			return true, nil
		}
	}).Run(t.Context())
	if refusal, _ := errors.AsType[agents.Refusal](err); want == "" || refusal.Flag != want {
		t.Errorf("want the answer %q: %v", want, err)
	}
}

// The leader is gone, and the others have not elected a new one yet. They still are a quorum.
func TestRollbackWaitsForAnElection(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{ExtraFlags: []string{"--election-timeout=3000"}})
	b.fill(3)
	b.backup()
	b.interruptAt("done:stage", overHealthy)
	leader := b.Leader(t)
	leader.Kill(t)
	if _, err := b.restorer(nil, b.withHold).Rollback(t.Context(), ""); err != nil || !leader.Running() {
		t.Errorf("want a member that runs again: %v", err)
	}
}
