package summary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// waitInterval is how long agents may take before a line shows what is waited for, and the least time between such
// lines.
const waitInterval = 15 * time.Second

// Begin writes what a person has not seen of a plan, before the run changes anything.
func (w *Writer) Begin(p restore.Plan, resumed bool) {
	w.resumes, w.since = resumed, time.Now()
	w.Plan(p)
	w.line("")
}

// Done implements [restore.Progress]. Only steps that a person waits for get a line.
func (w *Writer) Done(stage, detail string) {
	w.Reporter.Done(stage, detail)
	if restore.StepKind(stage) == restore.StepStart && detail != "" {
		w.unstarted = ", but " + detail
	}
	members := catalog.Count(len(memberNames(w.plan)), "member")
	texts := map[restore.StepKind]string{
		restore.StepExchange: "data restored on " + members,
		restore.StepRevert:   "old data on " + members,
		restore.StepProve:    "etcd is healthy",
	}
	if r := w.plan.Replace; r != nil {
		texts = map[restore.StepKind]string{
			restore.StepAdd: r.Member + " is added as a learner", restore.StepProve: r.Member + " is healthy, and votes",
		}
	}
	if text := texts[restore.StepKind(stage)]; text != "" {
		w.line("  ok  %-33s %.1f s", text, time.Since(w.since).Seconds())
		w.since = time.Now()
	}
}

// Waiting shows from time to time why a verdict is not final. It is safe for concurrent use.
func (w *Writer) Waiting(v agents.Verdict) {
	failed := describeFailedChecks(v)
	if len(failed) == 0 {
		return
	}
	reason := cmp.Or(failed[0].Short, failed[0].Detail, message.DescribeUnproven(failed[0].Name, ""))
	text := fmt.Sprintf("  waiting for %s: %s", title(v.Name), reason)
	w.waiting.Lock()
	defer w.waiting.Unlock()
	if w.waited.IsZero() {
		w.waited = time.Now()
	}
	if time.Since(w.waited) >= waitInterval && w.isNew(text) {
		w.waited = time.Now()
		w.Say("%s", text)
	}
}

// Findings writes what the run has found since its plan.
func (w *Writer) Findings(r restore.Report) {
	for _, m := range r.Members {
		if !m.Healthy {
			w.line("  NO  %s is not healthy: %s", m.Name, m.Detail)
		}
	}
	w.describeData(r)
	w.checks(r.Proof)
	w.verdicts(r.Agents)

	if !w.isLastCall() {
		loss := w.plan.Loss()
		loss.Effect = r.Effect // the run can have added to it
		w.describeEffect(loss)
	}

	// The error of a run that is OK says what is only partly done. The caller has named the members that are gone.
	isSaid := r.OK || slices.Equal(r.PartlyKinds, []string{"left_out"}) && w.areGone(r.Without)
	for _, note := range r.Notes {
		isRepeated := isSaid && slices.Contains(r.Partly, note)
		if !isRepeated && !slices.Contains(r.Routine, note) {
			w.Note(note)
		}
	}
}

func hasVerifiedData(r restore.Report) bool {
	return slices.ContainsFunc(r.Proof, func(c message.Finding) bool {
		return c.Name == restore.ContentCheck && c.Severity == message.OK
	})
}

// describeData writes what is proven of the restored data, and its new backup.
func (w *Writer) describeData(r restore.Report) {
	switch isVerified := hasVerifiedData(r); {
	case isVerified && r.Backup != "":
		w.line("  ok  checked the restored data, then took a new backup, %s", r.Backup)
	case isVerified:
		w.line("  ok  checked the restored data")
	case r.Backup != "":
		w.line("  ok  took backup %s", r.Backup)
	}
}

// Report writes the findings and the result. The caller adds the error of a failed run.
func (w *Writer) Report(r restore.Report, cluster string) {
	w.Findings(r)
	if !r.OK {
		return
	}
	w.line("")
	cluster = message.ClusterName(cluster)
	took := fmt.Sprintf("in %.0f s", max(1, r.RTOSeconds))
	if w.isLastCall() { // the time includes the person's work between the calls
		took = fmt.Sprintf("%.0f s after the restore began", max(1, r.RTOSeconds))
	}
	if hasRemarks(r) {
		took += ", but see the remarks above"
	}
	switch {
	case w.plan.Replace != nil && w.plan.Abandoned:
		w.line("The replacement of %s is abandoned.", w.plan.Replace.Member)
	case w.plan.Replace != nil:
		w.line("%s is replaced, %s.", w.plan.Replace.Member, took)
	case reverts(w.plan):
		w.line("%s has its old data dirs back%s.", cluster, w.unstarted)
	case r.Kind == restore.PlanRollback && !w.canUndo(r):
		w.line("%s is rolled back, %s.", cluster, took)
	case r.Kind == restore.PlanRollback:
		w.line("%s is rolled back, %s. To undo it: %s %s", cluster, took, w.Undo, r.Run)
	case !w.canUndo(r):
		w.line("%s is restored, %s.", cluster, took)
	default:
		w.line("%s is restored, %s. To undo it: %s", cluster, took, w.Undo)
	}
}

// ReportStep is like Report, for a successful step of a repair, which states the result itself.
func (w *Writer) ReportStep(r restore.Report, cluster string) {
	if goesBack := w.plan.Abandoned || reverts(w.plan) || r.Kind == restore.PlanRollback; goesBack {
		w.Report(r, cluster) // the result of the repair would not show that
		return
	}

	w.Findings(r)
	w.line("")

	var next []string
	if hasRemarks(r) {
		next = append(next, "Read the remarks above.")
	}
	if w.plan.Replace == nil && w.canUndo(r) {
		next = append(next, "To undo the restore: "+w.Undo)
	}
	if len(next) > 0 {
		w.line("%s", strings.Join(next, " "))
	}
}

// canUndo reports whether a run has left something to go back to.
func (w *Writer) canUndo(r restore.Report) bool {
	return w.plan.KeepsUsableData() && r.Elsewhere == "" && len(r.Gone) == 0
}

func hasRemarks(r restore.Report) bool {
	return slices.ContainsFunc(r.Agents, func(v agents.Verdict) bool { return len(describeFailedChecks(v)) > 0 })
}

// verdicts writes a line for each agent, and all its checks that have not passed. Many agents without such a check
// share a line.
func (w *Writer) verdicts(all []agents.Verdict) {
	var fine groups
	for _, v := range all {
		failed := describeFailedChecks(v)
		switch {
		case v.Unfinished != "": // the error has the reason, from which the failed checks follow
			w.line("  NO  %s: not released yet", title(v.Name))
			continue
		case !v.OK:
			w.line("  NO  %s: %s", title(v.Name), v.Verdict)
		case v.Verdict == agents.Unknown:
			w.line("  ?   %s: unknown", title(v.Name))
		case len(all) > few && len(failed) == 0:
			fine.add(v.Name, strings.ToLower(cmp.Or(v.Verdict, "nothing to prove")))
		default:
			w.line("  ok  %s: %s", title(v.Name), describeVerdict(v))
		}
		for _, c := range failed {
			w.line("      %s: %s", title(v.Name), cmp.Or(c.Short, c.Detail, message.DescribeUnproven(c.Name, "")))
		}
		if v.Next != "" {
			w.line("      next for %s: %s", title(v.Name), v.Next)
		}
	}
	for _, g := range fine {
		w.line("  ok  %s: %s", catalog.Count(len(g.subjects), "client"), g.text)
	}
}

// describeVerdict returns what a verdict that is OK has proven.
func describeVerdict(v agents.Verdict) string {
	passed := map[string]string{}
	for _, c := range v.Checks {
		if c.OK {
			passed[c.Name] = c.Detail
		}
	}
	leader := passed["one leader"]
	if leader == "" {
		return cmp.Or(strings.ToLower(v.Verdict), passed["reported only"], "nothing to prove")
	}
	parts := []string{leader + " is the leader"}
	if v.WritableSeconds != nil {
		parts[0] = leader + " accepts writes"
	}
	if replicas := passed["replicas stream"]; replicas != "" {
		parts = append(parts, "replicated to "+replicas)
	}
	if v.Verdict == agents.NoLoss {
		parts = append(parts, "no loss detected")
	} else {
		parts = append(parts, "a loss of rows is not excluded")
	}
	return strings.Join(parts, "; ")
}

func describeFailedChecks(v agents.Verdict) []agents.Check {
	return slices.DeleteFunc(slices.Clone(v.Checks), func(c agents.Check) bool { return c.OK })
}
