package restore

import (
	"encoding/json"
	"errors"
	"iter"
	"maps"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/restore/hostapi"
)

// lockedState has a registration and a lock, under one lease of 90 s.
type lockedState struct{}

func (lockedState) Keys(string) iter.Seq[*mvccpb.KeyValue] {
	return slices.Values([]*mvccpb.KeyValue{{Key: []byte("/app/a"), Lease: 0xab}, {Key: []byte("/job/ab"), Lease: 0xab}})
}
func (lockedState) Lease(int64) (int64, bool) { return 90, true }
func (lockedState) Revision() int64           { return 1 }

func TestPlansKeepLocks(t *testing.T) {
	for name, c := range map[string]struct {
		locks   *agents.LockWait
		removed int
		wait    float64
	}{
		"an earlier plan": {nil, 2, 0},
		"a long outage":   {&agents.LockWait{DowntimeSeconds: 600}, 2, 0},
		"a short outage":  {&agents.LockWait{DowntimeSeconds: 35}, 1, 60},
	} {
		p := &Plan{Locks: c.locks}
		first, err := p.decideLeased(lockedState{}, nil, agents.Options{})
		if err != nil {
			t.Fatal(err)
		}
		again, err := p.decideLeased(lockedState{}, nil, agents.Options{})
		if err != nil || !maps.Equal(first.Locks, again.Locks) {
			t.Errorf("%s: a continued run keeps %v instead of %v: %v", name, again.Locks, first.Locks, err)
		}
		if len(again.Edits) != c.removed || len(again.Removed) != c.removed ||
			p.lockWait().Seconds() != c.wait || !slices.Equal(again.DropLeases, []int64{0xab}) {
			t.Errorf("%s: a wait of %s, and %+v", name, p.lockWait(), again)
		}
	}
}

// A stored plan gives the same leases again, and only the lock extends the deadline of the agents.
func TestPlansKeepOtherLeasedKeys(t *testing.T) {
	p := &Plan{Run: "r1", Leases: &leasePlan{DowntimeSeconds: 35}}
	first, err := p.decideLeased(lockedState{}, nil, agents.Options{})
	if err != nil || first.NewLeases["/app/a"].TTL != 90 || p.lockWait() != time.Minute {
		t.Fatalf("a wait of %s, and %+v: %v", p.lockWait(), first, err)
	}
	stored, err := json.Marshal(p)
	var resumed Plan
	if err = errors.Join(err, json.Unmarshal(stored, &resumed)); err != nil {
		t.Fatal(err)
	}
	again, err := resumed.decideLeased(lockedState{}, nil, agents.Options{})
	if err != nil || !maps.Equal(first.NewLeases, again.NewLeases) || !slices.Equal(p.Notes, resumed.Notes) {
		t.Errorf("a continued run has %v and %q instead of %v and %q: %v", again.NewLeases, resumed.Notes,
			first.NewLeases, p.Notes, err)
	}
}

func TestALiveDrillKeepsLocksThatItsPlanDidNotSee(t *testing.T) {
	p := &Plan{Live: &liveState{}}
	if d, err := p.decideLeased(lockedState{}, nil, agents.Options{}); err != nil || len(d.Locks) != 1 {
		t.Errorf("it keeps %v: %v", d.Locks, err)
	}
}

func TestAServingMemberProvesNoDowntime(t *testing.T) {
	o := observation{states: map[string]hostapi.State{"a": {StoppedSeconds: 600}, "b": {StoppedSeconds: 300}, "c": {}}}
	for want, flags := range map[int64]*hostapi.Flags{300: {Complete: true}, 282: {ElectionTimeout: 10 * time.Second},
		292: nil} {
		o.states["c"] = hostapi.State{Flags: flags}
		if got := o.provenDowntime(3); got != want {
			t.Errorf("beside a member without a quorum that has the settings %+v: %d s, want %d", flags, got, want)
		}
	}
	o.healthy = []string{"c"}
	if got := o.provenDowntime(3); got != 0 {
		t.Errorf("with a member that serves alone: %d s", got)
	}
}

func TestCommandsRunOnlyForThisCluster(t *testing.T) {
	steps := []Step{{Kind: StepAgents}}
	for name, c := range map[string]struct {
		plan    Plan
		sandbox bool
		want    int
	}{
		"a restore":     {Plan{Steps: steps}, false, 1},
		"a sandbox":     {Plan{Steps: steps}, true, 0},
		"a copy":        {Plan{Steps: steps, Elsewhere: "dcs"}, false, 0},
		"a replacement": {Plan{}, false, 0},
	} {
		r := call{Options: &Options{Sandbox: c.sandbox, Commands: agents.Commands{Hook: &agents.Hook{}}}}
		if got := r.commandsOf(&c.plan).Names(); len(got) != c.want {
			t.Errorf("%s runs %q", name, got)
		}
	}
}
