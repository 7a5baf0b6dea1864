package restore

import (
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
)

// Writes to the old members' logs and backups show that the old cluster served after the run was planned or had stopped
// it.
func TestServedInBetween(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 11, 22, 5, minute, 0, 0, time.UTC) }
	planned := Plan{Started: at(0), LastServed: Moment{Time: at(-10)}, Steps: []Step{{Kind: StepStop}}}
	stopped := planned
	stopped.Steps = []Step{{Kind: StepStop, Done: at(10)}}
	state := func(written int, here hostapi.Here) hostapi.State {
		return hostapi.State{Place: hostapi.PlaceOld, LastWrite: at(written), Journal: &hostapi.Journal{Here: here}}
	}
	for name, c := range map[string]struct {
		plan  Plan
		state hostapi.State
		want  bool
	}{
		"nothing since":                       {planned, state(-5, hostapi.Here{LastWrite: at(-5)}), false},
		"since it was planned":                {planned, state(5, hostapi.Here{LastWrite: at(-5)}), true},
		"until it was stopped":                {stopped, state(9, hostapi.Here{LastWrite: at(-5), StopWrite: at(9)}), false},
		"since it was stopped":                {stopped, state(12, hostapi.Here{LastWrite: at(-5), StopWrite: at(9)}), true},
		"until an earlier version stopped it": {stopped, state(9, hostapi.Here{LastWrite: at(-5)}), false},
		"since an earlier version stopped it": {stopped, state(12, hostapi.Here{LastWrite: at(-5)}), true},
		"its disk is lost": {planned, hostapi.State{Place: hostapi.PlaceOld,
			Journal: &hostapi.Journal{Here: hostapi.Here{LastWrite: at(-5)}}}, false},
		"what it wrote is the new member's log": {stopped, hostapi.State{Place: hostapi.PlaceNew, LastWrite: at(12),
			Journal: &hostapi.Journal{}},
			false},
	} {
		if got := c.plan.writtenSince(map[string]hostapi.State{"a": c.state}); (len(got) > 0) != c.want {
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
	plan := Plan{Members: []hostapi.Member{{Name: "a"}, {Name: "b"}, {Name: "c"}},
		Steps: []Step{{Kind: StepExchange, Done: at},
			{Kind: StepStart}}}
	exchanged := hostapi.State{Place: hostapi.PlaceNew, Exists: true, Intact: true, Journal: &hostapi.Journal{}}
	started := hostapi.State{Place: hostapi.PlaceNew, Exists: true,
		Journal: &hostapi.Journal{Here: hostapi.Here{StartBegun: at}}}
	wiped := hostapi.State{Place: hostapi.PlaceUnknown, DataDir: "/a",
		Journal: &hostapi.Journal{Here: hostapi.Here{StartBegun: at}}}
	replaced := hostapi.State{Place: hostapi.PlaceOld, DataDir: "/a"} // a disk with the journal on it
	for name, c := range map[string]struct {
		a, b, c hostapi.State
		opened  bool
		broken  string
	}{
		"none started":                 {exchanged, exchanged, exchanged, false, ""},
		"one started":                  {started, exchanged, exchanged, true, ""},
		"one wiped":                    {wiped, started, started, true, "/a no longer contains"},
		"one replaced, none started":   {replaced, exchanged, exchanged, false, "/a no longer contains"},
		"two replaced, which may have": {replaced, replaced, exchanged, true, "/a no longer contains"},
	} {
		states := map[string]hostapi.State{"a": c.a, "b": c.b, "c": c.c}
		if got := plan.opened(states); got != c.opened {
			t.Errorf("%s: opened %v", name, got)
		}
		if got := plan.lostDir(states); !strings.HasPrefix(got, c.broken) || c.broken == "" && got != "" {
			t.Errorf("%s: broken %q", name, got)
		}
	}
	if got := plan.lostDir(map[string]hostapi.State{"a": started, "b": started}); got != "c is left out" {
		t.Errorf("without c: %q", got)
	}
}
