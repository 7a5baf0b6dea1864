package restore

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
)

// TestLatest tests which run the hosts' journals make the latest, and whether it has ended.
func TestLatest(t *testing.T) {
	begun := time.Date(2026, 11, 22, 5, 0, 0, 0, time.UTC)
	journal := func(run string, after time.Duration, ended, abandoned bool, done int) hostapi.State {
		plan := Plan{Run: run, Started: begun.Add(after), Abandoned: abandoned}
		for range done {
			plan.Steps = append(plan.Steps, Step{Done: begun})
		}
		j := journalOf(t, plan)
		if ended {
			j.Ended = begun.Add(time.Hour)
		}
		return hostapi.State{Journal: j}
	}
	for _, test := range []struct {
		name             string
		states           map[string]hostapi.State
		run              string
		ended, abandoned bool
		done             int
	}{
		{"none", map[string]hostapi.State{"a": {}}, "", false, false, 0},
		{"one that ended", map[string]hostapi.State{"a": journal("r1", 0, true, false, 3),
			"b": journal("r1", 0, true, false, 3)},
			"r1", true, false, 3},
		{"the newer one", map[string]hostapi.State{"a": journal("r1", 0, true, false, 3),
			"b": journal("r2", time.Minute, true, false, 3)}, "r2", true, false, 3},
		{"an unfinished one comes first", map[string]hostapi.State{"a": journal("r2", time.Minute, true, false, 3),
			"b": journal("r1", 0, false, false, 1)}, "r1", false, false, 1},
		{"not ended everywhere", map[string]hostapi.State{"a": journal("r1", 0, true, false, 3),
			"b": journal("r1", 0, false, false, 3)}, "r1", false, false, 3},
		{"the furthest plan", map[string]hostapi.State{"a": journal("r1", 0, false, false, 1),
			"b": journal("r1", 0, false, false, 2),
			"c": journal("r1", 0, false, false, 1)}, "r1", false, false, 2},
		{"abandoned while one was lost", map[string]hostapi.State{"a": journal("r1", 0, true, true, 1),
			"b": journal("r1", 0, true, true, 1), "c": journal("r1", 0, false, false, 5)}, "r1", false, true, 1},
		{"the same, in another order", map[string]hostapi.State{"a": journal("r1", 0, false, false, 5),
			"b": journal("r1", 0, true, true, 1)}, "r1", false, true, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := latest(test.states)
			if test.run == "" {
				if got != nil {
					t.Errorf("found %+v", got)
				}
				return
			}
			if got == nil || got.Plan.Run != test.run || got.Ended != test.ended ||
				got.Plan.Abandoned != test.abandoned ||
				got.Plan.progress() != test.done {
				t.Errorf("found %+v", got)
			}
		})
	}
}

// A host that did not answer when the unfinished run was looked for, and answers a moment later, still keeps another
// from beginning over it.
func TestOthersAtWork(t *testing.T) {
	r := restorationOf(&Options{Cluster: "dcs", Command: "requorum", Now: time.Now})
	o := &observation{states: map[string]hostapi.State{"a": {},
		"b": {Journal: journalOf(t, Plan{Run: "r1", Kind: PlanRestore})}}}
	for _, kind := range []PlanKind{PlanRestore, PlanReplace} {
		if err := r.fleet.refuseBusy(o, kind); err == nil || !strings.Contains(err.Error(), "run r1") ||
			!strings.Contains(err.Error(), "requorum rollback dcs") {
			t.Errorf("%s over an unfinished run: %v", kind, err)
		}
	}
	if err := r.fleet.refuseBusy(o, PlanRollback); err != nil {
		t.Errorf("the rollback of an unfinished run: %v", err)
	}
	o.states["b"].Journal.Ended = time.Now()
	if err := r.fleet.refuseBusy(o, PlanRestore); err != nil {
		t.Errorf("after a run that ended: %v", err)
	}
}

func journalOf(t *testing.T, plan Plan) *hostapi.Journal {
	t.Helper()
	saved, err := hostapi.SavePlan(plan)
	if err != nil {
		t.Fatal(err)
	}
	return &hostapi.Journal{Run: plan.Run, Plan: *saved}
}

// A host that rewrites a journal must see the head of its plan, and keep the rest as it is.
func TestHostKeepsPlan(t *testing.T) {
	plan := Plan{Run: "r2", Of: "r1", Started: time.Unix(1e9, 0).UTC(), Abandoned: true, TargetRevision: 1<<62 + 1,
		Replace: &Replace{Member: "a"}, Notes: []string{"<a & b>"}}
	want, _ := json.Marshal(plan)
	stored, _ := json.MarshalIndent(journalOf(t, plan), "", " ")

	var j hostapi.Journal
	if err := json.Unmarshal(stored, &j); err != nil {
		t.Fatal(err)
	}
	head := j.Plan.PlanHead
	if head.Run != "r2" || head.Of != "r1" || !head.Started.Equal(plan.Started) || !head.Abandoned || head.Replace == nil {
		t.Errorf("the host sees %+v", head)
	}
	if got, err := json.Marshal(j.Plan); err != nil || string(got) != string(want) {
		t.Errorf("the host writes %s, %v; want %s", got, err, want)
	}
}

// A plan that is only partly decoded must not be taken for the plan of a run.
func TestUndecodablePlanFailsInspection(t *testing.T) {
	var s hostapi.State
	if err := json.Unmarshal([]byte(`{"journal":{"run":"r1","plan":{"run":"r1","steps":7}}}`), &s); err != nil {
		t.Fatal(err)
	}

	members := []hostapi.Placed{{Name: "a", On: fixedHost{state: s}}}
	states, errs, err := inspectMembers(t.Context(), members, hostapi.InspectRequest{})
	if err != nil || len(states) > 0 || errs["a"] == nil {
		t.Errorf("got %v, %v, %v; want an error of the host", states, errs, err)
	}
}

type fixedHost struct {
	hostapi.Host
	state hostapi.State
}

func (h fixedHost) Inspect(context.Context, hostapi.InspectRequest) (hostapi.State, error) {
	return h.state, nil
}
