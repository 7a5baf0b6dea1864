package restore_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/leased"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
)

// keptAgent records whether it is prepared for the stop of etcd.
type keptAgent struct {
	agents.Agent
	isKept, wasKept atomic.Bool
	whyNot          string
}

func (k *keptAgent) WhyNotKept(context.Context, agents.Restored) string { return k.whyNot }

func (k *keptAgent) Readiness(agents.Baseline, agents.Reader) agents.RoleReport {
	return agents.RoleReport{Demotion: k.whyNot}
}

func (k *keptAgent) Keep(context.Context, agents.Restored) error {
	k.isKept.Store(true)
	k.wasKept.Store(true)
	return nil
}

func (k *keptAgent) EndKeeping(context.Context, agents.Restored) error {
	k.isKept.Store(false)
	return nil
}

func (*keptAgent) Verify(context.Context, agents.Baseline, agents.Restored) (agents.Verdict, error) {
	return agents.Verdict{}, nil
}

// A liveBed is a cluster with a backup, and clients that have written since.
type liveBed struct {
	*bed
	writes *account
	agent  *keptAgent
	at     string
}

func newLiveBed(t *testing.T) *liveBed {
	t.Helper()
	inner, err := leased.New(leased.Options{Prefix: "/nobody/"})
	if err != nil {
		t.Fatal(err)
	}
	b := &liveBed{bed: newBed(t, etcdtest.Options{Members: 3}), agent: &keptAgent{Agent: inner}}
	b.fill(20)
	b.at, b.writes = b.backup().ID, b.write(2)
	b.writes.waitFor(t, 50)
	return b
}

func (b *liveBed) withAgent(o *options) {
	o.Agents = []agents.Configured{{Name: "kept", Kind: "leased", Agent: b.agent}}
}

func (b *liveBed) drill(o *options) {
	o.At, o.ReplaceHealthy = b.at, "dcs"
	b.withAgent(o)
}

// audit requires every acknowledged write, and the agent's own setting.
func (b *liveBed) audit(t *testing.T) {
	t.Helper()
	b.writes.stop()
	b.writes.mustHold(t, b.rows())
	if b.agent.isKept.Load() {
		t.Error("the agent's setting has not returned")
	}
}

func TestLiveLosesNoWrite(t *testing.T) {
	t.Parallel()
	b := newLiveBed(t)
	report, err := b.restorer(func(point string) {
		if strings.HasPrefix(point, "before:stop:") && !b.agent.isKept.Load() {
			t.Error("etcd is stopped before the agent is prepared")
		}
	}, b.drill).RunLive(t.Context())
	if err != nil || !report.OK || report.Source.ID != b.at || report.RPOSeconds != 0 || !b.agent.wasKept.Load() {
		t.Fatalf("%v: %+v", err, report)
	}
	b.audit(t)
}

func TestPlanOfRestoreWarnsOfDemotion(t *testing.T) {
	t.Parallel()
	b := newLiveBed(t)
	b.agent.whyNot = "failsafe mode is off"
	r, shown := b.restorer(nil, b.drill), ""
	r.Confirm = func(_ context.Context, plan restore.Plan) (bool, error) {
		shown = plan.Text()
		return false, nil
	}
	if _, err := r.Run(t.Context()); !strings.Contains(shown, "NO WRITES while etcd is down: failsafe mode is off") {
		t.Errorf("the plan does not warn: %v\n%s", err, shown)
	}
	ready := diagnosis.NewReadiness("dcs", "", time.Now())
	restore.TryReadiness(t.Context(), r.Options, false, ready)
	if found, err := json.Marshal(ready); err != nil || strings.Contains(string(found), "NO WRITES") {
		t.Errorf("the warning must not count against readiness: %v\n%s", err, found)
	}
}

func TestLiveFailure(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name    string
		failing int32 // the call of Replay
		says    string
		source  string
	}{
		{"before the stop", 1, "etcd was not stopped, and the run is undone", "store"},
		{"after the stop", 2, "restored from their own disks", "survivor"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			b := newLiveBed(t)
			b.agent.whyNot = "a node is away"
			var calls atomic.Int32
			warned := false
			r := b.restorer(nil, b.drill)
			replay := r.Replay
			r.Replay = func(ctx context.Context, dir string) error {
				if calls.Add(1) == test.failing {
					return errors.New("no memory")
				}
				return replay(ctx, dir)
			}
			r.Confirm = func(_ context.Context, plan restore.Plan) (bool, error) {
				warned = strings.Contains(plan.Text(), "NO WRITES while etcd is down: a node is away")
				return true, nil
			}
			report, err := r.RunLive(t.Context())
			if err == nil || !strings.Contains(err.Error(), test.says) || report.Source.Kind != test.source {
				t.Fatalf("%v: %+v", err, report)
			}
			if !warned || b.agent.wasKept.Load() {
				t.Errorf("warned: %t; the agent was changed: %t", warned, b.agent.wasKept.Load())
			}
			b.audit(t)
			if last, err := b.restorer(nil).Latest(t.Context()); err != nil || !last.Ended {
				t.Errorf("the run has not ended: %v", err)
			}
		})
	}
}

// The ordinary commands finish an interrupted drill.
func TestLiveInterrupted(t *testing.T) {
	t.Parallel()
	for point, verb := range map[string]string{
		"before:inhibit:1": "rollback", "done:stop": "restore", "after:exchange:1": "restore",
	} {
		t.Run(point, func(t *testing.T) {
			t.Parallel()
			b := newLiveBed(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			_, err := b.restorer(func(at string) {
				if at == point {
					cancel()
				}
			}, b.drill).RunLive(ctx)
			if err == nil || !b.agent.isKept.Load() {
				t.Fatalf("the drill was not interrupted: %v", err)
			}
			if verb == "restore" {
				b.run(b.withAgent)
			} else if _, err := b.restorer(nil, b.withAgent).Rollback(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			b.audit(t)
		})
	}
}
