package restore

import (
	"fmt"
	"strings"

	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage/catalog"
)

// Text describes the plan for a person: what it does, from which source, and what was found.
func (p Plan) Text() string {
	var b strings.Builder
	line := func(label, format string, args ...any) {
		safetext.Linef(&b, "  %-9s %s", label, fmt.Sprintf(format, args...))
	}
	fmt.Fprintf(&b, "%s of cluster %s, run %s\n", p.Kind, p.Cluster, p.Run)
	if p.Elsewhere != "" {
		what := "the backups"
		if p.Source.Kind == "survivor" {
			what = "what is left"
		}
		line("elsewhere", "a cluster of its own, from %s of %s", what, p.Elsewhere)
	}
	switch {
	case p.reverts():
		p.describeRevert(line)
	case p.Kind == PlanReplace:
		p.describeReplacement(line)
	default:
		p.describeRestore(line)
	}
	for _, n := range p.Notes {
		line("note", "%s", n)
	}
	for i, s := range p.Steps {
		fmt.Fprintf(&b, "  %2d. %-9s %s\n", i+1, s.Kind, s.Does)
	}
	return b.String()
}

// A lineWriter writes one line of a plan's text.
type lineWriter func(label, format string, args ...any)

// describeRevert writes what a plan does that only puts old data dirs back.
func (p Plan) describeRevert(line lineWriter) {
	for _, m := range p.Members {
		line("member", "%s on %s: %s as it was before the run", m.Name, m.Host, m.DataDir)
	}
}

// describeRestore writes what a plan does that builds a new cluster. Checks that found nothing are only counted.
func (p Plan) describeRestore(line lineWriter) {
	line("source", "%s", p.Source.describe())
	if p.Source.Note != "" {
		line("", "%s", p.Source.Note)
	}
	if p.Effect != nil {
		line("effect", "%s", p.Effect.Summary)
	}
	if p.Source.Gap != "" {
		line("warning", "%s", p.Source.Gap)
	}
	for _, row := range p.Source.Table() {
		line(fmt.Sprintf("%9s", strings.TrimSpace(row[:1])), "%s", row[2:]) // the chosen one has its mark before it
	}
	line("opens at", "revision %d, far above the highest known one (%d, from %s), so that no client sees it go back",
		p.TargetRevision, p.Highest, p.HighestFrom)
	for _, m := range p.Members {
		line("member", "%s on %s: %s", m.Name, m.Host, m.DataDir)
	}
	for _, name := range p.Without {
		line("left out", "%s", name)
	}
	fine := 0
	for _, c := range p.Checks {
		if c.Status == CheckOK {
			fine++
			continue
		}
		line(string(c.Status), "%s", c)
	}
	if fine > 0 {
		line("ok", "%s of hosts, data and cluster", catalog.Count(fine, "check"))
	}
	p.describeAgents(line)
	if p.Discards != nil {
		line("discards", "%s", p.Discards.Detail)
	}
}
