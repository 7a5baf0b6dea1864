package restore

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
)

// TestLeftBy tests whether a run has ended on some member because the others were rolled back without the rest.
func TestLeftBy(t *testing.T) {
	at := time.Date(2026, 11, 22, 5, 0, 0, 0, time.UTC)
	state := func(place hostapi.Place, ended, abandoned bool) hostapi.State {
		j := journalOf(t, Plan{Abandoned: abandoned})
		if ended {
			j.Ended = at
		}
		return hostapi.State{Place: place, Journal: j}
	}
	running := state(hostapi.PlaceNew, false, false)
	for _, test := range []struct {
		name   string
		others []hostapi.State
		want   bool
	}{
		{"all are in the middle", []hostapi.State{running, running}, false},
		{"the last step was cut off", []hostapi.State{state(hostapi.PlaceNew, true, false), running}, false},
		{"put back without it", []hostapi.State{state(hostapi.PlaceOld, true, true), state(hostapi.PlaceOld, true, true)},
			false},
		{"restored without it", []hostapi.State{state(hostapi.PlaceUnknown, true, false),
			state(hostapi.PlaceUnknown, true, false)}, true},
		{"restored without it, never exchanged", []hostapi.State{state(hostapi.PlaceOld, true, false)}, true},
		{"the others know nothing of it", []hostapi.State{{Place: hostapi.PlaceOld}}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			states := map[string]hostapi.State{"a": running}
			for i, s := range test.others {
				states[string(rune('b'+i))] = s
			}
			if got := endedWithout(states); (got != "") != test.want || got == "a" {
				t.Errorf("left by %q", got)
			}
		})
	}
}

// What is printed to be typed after a member was retired is the plain command: the others were left alone, not out.
func TestNextOfRetirement(t *testing.T) {
	r := newRestoration(&Options{Cluster: "dcs", Command: "requorum"}, intent{Without: []string{"a", "b"}})
	x := &execution{parts: r.parts, plan: &Plan{Kind: PlanRestore, Steps: []Step{{Kind: StepStop}, {Kind: StepRevert},
		{Kind: StepDiscard}, {Kind: StepEnd}}}}
	got := x.plan.kind().next(x, true)
	if len(got) != 1 || strings.Contains(got[0].String(), "--without") ||
		!slices.Contains(strings.Fields(got[0].String()), "rollback") {
		t.Errorf("next %q", got)
	}
}
