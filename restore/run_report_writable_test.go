package restore

import (
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
)

// The time until writes is that of the last primary, counted from the start of the command. Without an answer for one
// of them it is unknown.
func TestWritableSeconds(t *testing.T) {
	begun := time.Date(2026, 11, 22, 5, 0, 0, 0, time.UTC)
	after := func(seconds float64) *float64 { return &seconds }
	verdicts := func(main, other *float64) []agents.Verdict {
		return []agents.Verdict{{Name: "main", WritableSeconds: main}, {Name: "other", WritableSeconds: other},
			{Name: "locks"}}
	}
	for _, c := range []struct {
		name     string
		verdicts []agents.Verdict
		resumed  bool
		want     float64 // 0 for unknown
	}{
		{name: "the last of two", verdicts: verdicts(after(3), after(5)), want: 25},
		{name: "one unknown", verdicts: verdicts(after(3), nil)},
		{name: "no primaries", verdicts: verdicts(nil, nil)},
		{name: "opened by an earlier attempt", verdicts: verdicts(after(3), after(5)), resumed: true},
	} {
		plan := &Plan{Kind: PlanRestore, Started: begun,
			Steps: []Step{{Kind: StepStart, Done: begun.Add(10 * time.Second)}}}
		x := &execution{parts: restorationOf(&Options{Now: time.Now, Agents: []agents.Configured{
			{Name: "main", Kind: "patroni"}, {Name: "other", Kind: "patroni"}, {Name: "locks", Kind: "leased"},
		}}).parts, plan: plan, begun: begun, healthyAt: begun.Add(20 * time.Second), verdicts: c.verdicts}
		if c.resumed {
			x.resumed, x.begun = true, begun.Add(15*time.Second)
		}
		got := x.report(nil).WritableSeconds
		if c.want == 0 && got != nil || c.want != 0 && (got == nil || *got != c.want) {
			t.Errorf("%s: %v, want %v (0: unknown)", c.name, got, c.want)
		}
	}
}
