package restore

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
)

// reportWriter writes the report of a restore, rollback or replacement with all detail.
type reportWriter struct {
	restore.Report
	out     io.Writer
	cluster string
}

// showReport prints the report of a run as text.
func (t *terminal) showReport(cluster string, r restore.Report) {
	t.showDetail(cluster, r)
	t.summary.Report(r, cluster)
}

// showDetail prints what -v adds to the summary of a run.
func (t *terminal) showDetail(cluster string, r restore.Report) {
	if !t.IsDetailed() {
		return
	}
	w := reportWriter{Report: r, out: t.Out, cluster: cluster}
	outcome := "ok"
	if !r.OK {
		outcome = "NOT OK"
	}
	w.line("%s %s: %s", r.Kind, r.Run, outcome)
	if r.Elsewhere != "" {
		w.line("  cluster  %s, a copy of %s", w.cluster, r.Elsewhere)
	}
	if w.opensData() {
		w.source()
		w.opened()
	}
	w.members()
	w.agents()
	w.times()
	if r.Backup != "" {
		w.line("  backup   %s is the first of the restored cluster", r.Backup)
	}
	for _, n := range r.Notes {
		w.line("  note     %s", n)
	}
}

func (w reportWriter) line(format string, args ...any) {
	message.SafeLinef(w.out, format, args...)
}

// opensData reports whether the run opens a cluster with restored data. A replacement and a rollback that only renames
// data dirs do not.
func (w reportWriter) opensData() bool {
	return w.Kind != restore.PlanReplace && !slices.ContainsFunc(w.Stages, func(s restore.ReportStage) bool {
		return s.Name == string(restore.StepRevert) || s.Name == string(restore.StepRemove)
	})
}

// isProven reports whether etcd was proven to be healthy after the run.
func (w reportWriter) isProven() bool { return w.HealthySeconds > 0 }

func (w reportWriter) source() {
	switch s := w.Source; {
	case s.Kind == restore.FromEmpty:
		w.line("  source   nothing: the new etcd was empty")
	case s.Past, s.Time.IsZero(): // the note has the time, if it is known
		w.line("  source   %s %s, revision %d", s.Kind, s.ID, s.Revision)
	default:
		w.line("  source   %s %s, revision %d of %s", s.Kind, s.ID, s.Revision, s.Time.Format(time.RFC3339))
	}
	if w.Source.Note != "" {
		w.line("           %s", w.Source.Note)
	}
	if w.Effect != nil {
		w.line("  effect   %s", w.Effect.Summary)
	}
}

// opened writes at which revision the new cluster begins, and how its keys differ from those of the source.
func (w reportWriter) opened() {
	if !w.isProven() {
		w.line("  opens    at revision %d, cluster id %s", w.TargetRevision, cli.OrUnknown(w.ClusterID))
		return
	}
	w.line("  opened   at revision %d, cluster id %s", w.TargetRevision, cli.OrUnknown(w.ClusterID))
	if w.Bump > 0 { // the raised revision looks like damage to a person who meets it later
		w.line("           the revision jumps by about %.0f billion in a restore; that is normal", float64(w.Bump)/1e9)
	}
	if len(w.Agents) > cli.FewVerdicts {
		removed := 0
		for _, g := range w.Ghosts {
			removed += g.Count
		}
		w.line("  leased   %d removed; -o json lists them, and the changes to the keys of agents", removed)
		return
	}
	for _, g := range w.Ghosts {
		w.line("  leased   %d removed below %s", g.Count, g.Prefix)
	}
	for _, e := range w.Edits {
		if e.Action != "remove" { // the ghosts include removed keys
			w.line("  %-8s %s: %s", e.Action, e.Key, e.Reason)
		}
	}
}

func (w reportWriter) members() {
	for _, m := range w.Members {
		state := "healthy"
		if !m.Healthy {
			state = "NOT HEALTHY"
		}
		if m.Leader {
			state += ", leader"
		}
		w.line("  member   %s %s, revision %d, hash %s %s", m.Name, state, m.Revision, m.Hash, m.Detail)
	}
	for _, c := range w.Proof {
		w.line("  proof    %-8s %s", c.Severity, c)
	}
}

// agents writes the verdicts. If there are many, those without a finding share one line.
func (w reportWriter) agents() {
	shown := w.Agents
	if len(shown) > cli.FewVerdicts {
		fine := map[string]int{}
		shown = slices.DeleteFunc(slices.Clone(shown), func(v agents.Verdict) bool {
			if !v.OK || v.Next != "" || slices.ContainsFunc(v.Checks, func(c agents.Check) bool { return !c.OK }) {
				return false
			}
			fine[v.Verdict]++
			return true
		})
		for _, verdict := range slices.Sorted(maps.Keys(fine)) {
			w.line("  agents   %d: %s; -o json lists their checks", fine[verdict], verdict)
		}
	}
	for _, v := range shown {
		w.line("  agent    %s: %s", v.Name, v.Verdict)
		for _, c := range v.Checks {
			w.line("             %s", cli.DescribeCheck(c))
		}
		if v.Next != "" {
			w.line("             next: %s", v.Next)
		}
	}
}

// times writes the duration of each stage, and RPO and RTO of a restore that is proven.
func (w reportWriter) times() {
	for _, s := range w.Stages {
		if s.Seconds > 0 {
			w.line("  step     %-9s %.2f s", s.Name, s.Seconds)
		}
	}
	if !w.isProven() || w.Kind == restore.PlanReplace {
		return
	}
	if w.HasRPO() {
		w.line("  RPO      %s (%s)", cli.FormatSeconds(w.RPOSeconds), w.RPOBasis)
	}
	writable := ""
	if w.WritableSeconds != nil {
		writable = fmt.Sprintf("; the primary accepts writes after %.1f s", *w.WritableSeconds)
	}
	if w.APISeconds != nil {
		writable += fmt.Sprintf("; the Kubernetes API answers after %.1f s", *w.APISeconds)
	}
	w.line("  RTO      %.1f s; etcd proven after %.1f s%s%s", w.RTOSeconds, w.HealthySeconds, writable, w.Waiting)
}
