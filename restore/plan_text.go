package restore

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// Text describes the plan for a person: what it does, from which source, and what was found.
func (p Plan) Text() string {
	var b strings.Builder
	line := func(label, format string, args ...any) {
		message.SafeLinef(&b, "  %-9s %s", label, fmt.Sprintf(format, args...))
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
	case p.abandons(): // its note has all that it does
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
		if p.Hostless {
			line("member", "%s at %s, for etcd %s", m.Name, m.PeerURL, p.TargetVersion)
		} else {
			line("member", "%s on %s: %s", m.Name, m.Host, m.DataDir)
		}
	}
	for _, name := range p.Without {
		line("left out", "%s", name)
	}
	fine := 0
	for _, c := range p.Checks {
		if c.Severity == message.OK {
			fine++
			continue
		}
		line(StatusOf(c.Severity), "%s", c)
	}
	if fine > 0 {
		line("ok", "%s of hosts, data and cluster", catalog.Count(fine, "check"))
	}
	p.describeAgents(line)
	if p.Discards != nil {
		line("discards", "%s", p.Discards.Detail)
	}
}

// describeReplacement writes what a plan does that replaces one member.
func (p Plan) describeReplacement(line lineWriter) {
	old := "none in the cluster"
	if p.Replace.OldID != "" {
		old = "member id " + p.Replace.OldID
	}
	if p.Replace.OldName != "" {
		old = "in the place of " + p.Replace.OldName + ", " + old
	}
	for _, m := range p.Members {
		line("member", "%s on %s: %s, %s", m.Name, m.Host, m.DataDir, old)
	}
	line("cluster", "%s, revision %d; %s stay, of which serve: %s", p.Replace.ClusterID, p.Source.Revision,
		catalog.Count(len(p.Replace.Voters), "voting member"), strings.Join(p.Replace.Serving, ", "))
	for _, c := range p.Checks {
		line(StatusOf(c.Severity), "%s", c)
	}
}

// fewAgents is the number of agents up to which plans and progress describe each of them in full.
const fewAgents = 3

// nameSome returns the first names of a list, and the number of the others.
func nameSome(names []string) string {
	if len(names) <= fewAgents {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:fewAgents], ", "), len(names)-fewAgents)
}

// describeAgents writes what the plan does with leased keys and with the keys of agents. Of many agents, it describes
// only those whose programs do not all answer, and those with warnings.
func (p Plan) describeAgents(line lineWriter) {
	var answered, doubtful []string
	for _, name := range slices.Sorted(maps.Keys(p.Gate)) {
		if b := p.Gate[name]; len(b.Missing)+len(b.Warnings)+len(b.Awaited) > 0 {
			doubtful = append(doubtful, name)
		} else if b.Detail != "" {
			answered = append(answered, name)
		}
	}
	brief := map[string]bool{}
	if all := slices.Concat(answered, doubtful); len(all) > fewAgents {
		for _, name := range all {
			brief[name] = true
		}
		if len(answered) > 0 {
			line("agents", "%s: all programs answer; -o json lists them, and the changes to their keys",
				nameSome(answered))
		}
		answered = nil
	}
	describe := func(action string, groups []Ghost) {
		for _, g := range groups {
			if !brief[g.Agent] {
				line(action, "%s below %s: %s", catalog.Count(g.Count, "leased key"), g.Prefix, g.Reason)
			}
		}
	}
	describe("remove", p.Ghosts)
	describe("keep", p.Kept)
	for _, name := range p.Commands {
		line("run", "%s, when etcd is healthy", name)
	}
	for _, e := range p.Edits {
		if !brief[e.Agent] {
			line(e.Action, "%s: %s", e.Key, e.Reason)
		}
	}
	for _, name := range slices.Concat(answered, doubtful) {
		line("agent", "%s: %s", name, p.Gate[name].Detail)
		for _, warning := range p.Gate[name].Warnings {
			line("warning", "%s: %s", name, warning)
		}
	}
}

// describe returns what is restored, for the text of a plan.
func (s Source) describe() string {
	if s.Kind == FromEmpty {
		return "nothing: the new etcd is empty"
	}
	if s.Captured > 0 {
		s.ID += " with " + catalog.Count(s.Captured, "captured revision")
	}
	if s.Past || s.Time.IsZero() { // Note has the time, if it is known
		return fmt.Sprintf("%s %s, revision %d, from %s", s.Kind, s.ID, s.Revision, s.Where)
	}
	return fmt.Sprintf("%s %s, revision %d of %s, from %s", s.Kind, s.ID, s.Revision, stamp(s.Time), s.Where)
}

// Table compares the candidates for a person, one on each line.
func (s Source) Table() []string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	for _, c := range s.Candidates {
		mark, log := " ", "-"
		if c.Chosen {
			mark = ">"
		}
		if c.Index > 0 {
			log = fmt.Sprintf("term %d, index %d", c.Term, c.Index)
		}
		fmt.Fprintf(w, "%s %s %s\t%s\trevision %d\t%s\t%s\t%s\t%s\n", mark, c.Kind, c.ID, c.Where, c.Revision, log,
			stamp(c.Time), c.Proven, c.Why)
	}
	_ = w.Flush() // into memory
	return strings.FieldsFunc(b.String(), func(r rune) bool { return r == '\n' })
}

func stamp(t time.Time) string { return history.Stamp(t) }
