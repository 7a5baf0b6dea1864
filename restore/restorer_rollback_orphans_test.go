package restore

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// TestLeftBy tests whether a run has ended on some member because the others were rolled back without the rest.
func TestLeftBy(t *testing.T) {
	at := time.Date(2026, 11, 22, 5, 0, 0, 0, time.UTC)
	state := func(place Place, ended, abandoned bool) State {
		j := &Journal{Plan: Plan{Abandoned: abandoned}}
		if ended {
			j.Ended = at
		}
		return State{Place: place, Journal: j}
	}
	running := state(PlaceNew, false, false)
	for _, test := range []struct {
		name   string
		others []State
		want   bool
	}{
		{"all are in the middle", []State{running, running}, false},
		{"the last step was cut off", []State{state(PlaceNew, true, false), running}, false},
		{"put back without it", []State{state(PlaceOld, true, true), state(PlaceOld, true, true)}, false},
		{"restored without it", []State{state(PlaceUnknown, true, false), state(PlaceUnknown, true, false)}, true},
		{"restored without it, never exchanged", []State{state(PlaceOld, true, false)}, true},
		{"the others know nothing of it", []State{{Place: PlaceOld}}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			states := map[string]State{"a": running}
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
	r := newRestoration(&Options{Cluster: "dcs", Command: "requorum", Without: []string{"a", "b"}})
	x := &execution{parts: r.parts, plan: &Plan{Kind: PlanRestore, Steps: []Step{{Kind: StepStop}, {Kind: StepRevert},
		{Kind: StepDiscard}, {Kind: StepEnd}}}}
	got := x.plan.kind().next(x.reporter(), true)
	if len(got) != 1 || strings.Contains(got[0].String(), "--without") ||
		!slices.Contains(strings.Fields(got[0].String()), "rollback") {
		t.Errorf("next %q", got)
	}
}
