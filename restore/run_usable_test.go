package restore

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
)

func TestUsableReporter(t *testing.T) {
	var lines []string
	say := func(format string, args ...any) {
		lines = append(lines, strings.TrimSuffix(strings.TrimSpace(fmt.Sprintf(format, args...)), "; the checks continue"))
	}

	one := usableReporter{say: say}
	for _, v := range []agents.Verdict{{Name: "main"}, {Name: "main", WritableOn: "pg2"}, {Name: "main"},
		{Name: "main", WritableOn: "pg2"}, {Name: "main", WritableOn: "pg1"},
		{Name: "kubernetes", APISeconds: new(3.0)}, {Name: "kubernetes", APISeconds: new(3.0)}} {
		one.report(v)
	}
	want := []string{"PostgreSQL accepts writes on pg2", "PostgreSQL accepts writes on pg1", "the Kubernetes API answers"}
	if !slices.Equal(lines, want) {
		t.Errorf("got %q", lines)
	}

	lines = nil
	many := usableReporter{say: say, hasSeveral: true}
	for i := range 50 {
		many.report(agents.Verdict{Name: fmt.Sprint("db", i), WritableOn: "pg2"})
	}
	if len(lines) != fewAgents || lines[1] != "PostgreSQL accepts writes on pg2 (db1)" {
		t.Errorf("for many scopes: %q", lines)
	}
}

// The time until the API answers counts from the start of the command. It is unknown if an earlier attempt has opened
// the cluster.
func TestAPISeconds(t *testing.T) {
	begun := time.Date(2026, 11, 22, 5, 0, 0, 0, time.UTC)
	plan := &Plan{Kind: PlanRestore, Started: begun, Steps: []Step{{Kind: StepStart, Done: begun.Add(time.Second)}}}
	options := &Options{Now: time.Now, Agents: []agents.Configured{{Name: "locks", Kind: "leased"}}}
	x := &execution{parts: restorationOf(options).parts, plan: plan, begun: begun,
		healthyAt: begun.Add(20 * time.Second), verdicts: []agents.Verdict{{Name: "locks"}, {APISeconds: new(3.0)}}}
	if got := x.report(nil).APISeconds; got == nil || *got != 23 {
		t.Errorf("got %v, want 23", got)
	}

	x.resumed, x.begun = true, begun.Add(15*time.Second)
	if got := x.report(nil).APISeconds; got != nil {
		t.Errorf("a continued run reports %v", *got)
	}
}
