package restore

import (
	"context"
	"reflect"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
)

// A haltedHost has stopped its scheduler.
type haltedHost struct{ hostapi.Host }

func (haltedHost) Inspect(context.Context, hostapi.InspectRequest) (hostapi.State, error) {
	return hostapi.State{Host: "cp1.example", Halted: []string{"kube-scheduler"}}, nil
}

// A recordingFreer records its arguments, and asks no etcd.
type recordingFreer struct {
	agents.Agent
	told []agents.ControlPlaneHalt
}

func (f *recordingFreer) FreeLeases(_ context.Context, _ agents.Restored,
	halt agents.ControlPlaneHalt) ([]string, error) {
	f.told = append(f.told, halt)
	return nil, nil
}

func TestWhenLeasesAreFreed(t *testing.T) {
	for _, test := range []struct {
		name    string
		change  func(x *execution)
		isAsked bool
	}{
		{"a restore of all voters", func(*execution) {}, true},
		{"a voter is not configured", func(x *execution) { x.fleet.listed = 2 }, false},
		{"the voters are unknown, as in a continued run", func(x *execution) { x.fleet.listed = 0 }, false},
		{"old data dirs are put back", func(x *execution) { x.plan.Steps = nil }, false},
		{"a member is replaced", func(x *execution) { x.plan.Replace = &Replace{} }, false},
		{"a copy of another cluster", func(x *execution) { x.plan.Elsewhere = "prod" }, false},
	} {
		freer := &recordingFreer{}
		r := restorationOf(&Options{Agents: []agents.Configured{{Agent: freer}},
			Members: []hostapi.Placed{{Name: "cp1", ClientURL: "http://127.0.0.1:1", On: haltedHost{}}},
			Connect: func(urls []string) (*etcd.Client, error) { return etcd.Dial(etcd.Options{Endpoints: urls}) }})
		x := &execution{parts: r.parts, plan: &Plan{Prepared: &Prepared{}, Steps: []Step{{Kind: StepAgents}}}}
		x.fleet.listed = 1
		test.change(x)

		var want []agents.ControlPlaneHalt
		if test.isAsked {
			want = append(want,
				agents.ControlPlaneHalt{Stopped: map[string][]string{"kube-scheduler": {"cp1", "cp1.example"}},
					Machines: []string{"cp1"}})
		}
		if _, err := x.freeLeases(t.Context()); err != nil || !reflect.DeepEqual(freer.told, want) {
			t.Errorf("%s: the agent was told %+v: %v", test.name, freer.told, err)
		}
	}
}
