package restore

import (
	"strings"
	"testing"
	"time"
)

// Writes to the old members' logs and backups show that the old cluster served after the run was planned or had stopped
// it.
func TestServedInBetween(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 11, 22, 5, minute, 0, 0, time.UTC) }
	planned := Plan{Started: at(0), LastServed: Moment{Time: at(-10)}, Steps: []Step{{Kind: StepStop}}}
	stopped := planned
	stopped.Steps = []Step{{Kind: StepStop, Done: at(10)}}
	state := func(written int, here Here) State {
		return State{Place: PlaceOld, LastWrite: at(written), Journal: &Journal{Here: here}}
	}
	for name, c := range map[string]struct {
		plan  Plan
		state State
		want  bool
	}{
		"nothing since":                       {planned, state(-5, Here{LastWrite: at(-5)}), false},
		"since it was planned":                {planned, state(5, Here{LastWrite: at(-5)}), true},
		"until it was stopped":                {stopped, state(9, Here{LastWrite: at(-5), StopWrite: at(9)}), false},
		"since it was stopped":                {stopped, state(12, Here{LastWrite: at(-5), StopWrite: at(9)}), true},
		"until an earlier version stopped it": {stopped, state(9, Here{LastWrite: at(-5)}), false},
		"since an earlier version stopped it": {stopped, state(12, Here{LastWrite: at(-5)}), true},
		"its disk is lost": {planned, State{Place: PlaceOld,
			Journal: &Journal{Here: Here{LastWrite: at(-5)}}}, false},
		"what it wrote is the new member's log": {stopped, State{Place: PlaceNew, LastWrite: at(12),
			Journal: &Journal{}},
			false},
	} {
		if got := c.plan.writtenSince(map[string]State{"a": c.state}); (len(got) > 0) != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
	for name, c := range map[string]struct {
		plan Plan
		seen int
		want bool
	}{"before": {planned, -20, false}, "what the plan knew": {planned, -10, false}, "since": {planned, 5, true},
		"until it was stopped": {stopped, 5, false}, "after that": {stopped, 15, true}} {
		if got := c.plan.backedUpSince(Moment{Time: at(c.seen), Basis: "backup b1"}); (got != "") != c.want {
			t.Errorf("a backup %s: %q", name, got)
		}
	}
}

// A run that has started its cluster is resumed only while every member has its data; no member is staged again.
func TestOpenedRun(t *testing.T) {
	at := time.Date(2026, 11, 22, 5, 0, 0, 0, time.UTC)
	plan := Plan{Members: []Member{{Name: "a"}, {Name: "b"}, {Name: "c"}}, Steps: []Step{{Kind: StepExchange, Done: at},
		{Kind: StepStart}}}
	exchanged := State{Place: PlaceNew, Exists: true, Intact: true, Journal: &Journal{}}
	started := State{Place: PlaceNew, Exists: true, Journal: &Journal{Here: Here{StartBegun: at}}}
	wiped := State{Place: PlaceUnknown, DataDir: "/a", Journal: &Journal{Here: Here{StartBegun: at}}}
	replaced := State{Place: PlaceOld, DataDir: "/a"} // a disk with the journal on it
	for name, c := range map[string]struct {
		a, b, c State
		opened  bool
		broken  string
	}{
		"none started":                 {exchanged, exchanged, exchanged, false, ""},
		"one started":                  {started, exchanged, exchanged, true, ""},
		"one wiped":                    {wiped, started, started, true, "/a no longer contains"},
		"one replaced, none started":   {replaced, exchanged, exchanged, false, "/a no longer contains"},
		"two replaced, which may have": {replaced, replaced, exchanged, true, "/a no longer contains"},
	} {
		states := map[string]State{"a": c.a, "b": c.b, "c": c.c}
		if got := plan.opened(states); got != c.opened {
			t.Errorf("%s: opened %v", name, got)
		}
		if got := plan.lostDir(states); !strings.HasPrefix(got, c.broken) || c.broken == "" && got != "" {
			t.Errorf("%s: broken %q", name, got)
		}
	}
	if got := plan.lostDir(map[string]State{"a": started, "b": started}); got != "c is left out" {
		t.Errorf("without c: %q", got)
	}
}
