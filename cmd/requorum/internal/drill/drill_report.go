package drill

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/summary"
	"github.com/requorum/requorum/storage/catalog"
)

// objectiveStep is the failed step of a drill that has only missed an objective.
const objectiveStep = "objective"

// fetchStep is the step that reads and decrypts the backup.
const fetchStep = "fetch"

// drillWriter writes the report of a drill for a person.
type drillWriter struct {
	drills.Report
	env     *wiring.Env
	cluster *cluster.Cluster
}

// describeOutcome returns what a drill has proven, and what it has not.
func describeOutcome(r drills.Report) string {
	if !r.Outcome.Restored() {
		return "FAILED"
	}

	shortfall := ""
	hasFailedStep := r.Failure != nil && r.Failure.Step != objectiveStep
	switch {
	case r.Outcome == drills.Missed && hasFailedStep:
		shortfall = ", ONLY PARTLY DONE"
	case r.Outcome == drills.Missed:
		shortfall = ", AN OBJECTIVE WAS MISSED"
	}

	// Good data proves no restore if the hosts or clients would stop it.
	if r.Readiness.HasFailed() {
		return "data restored" + shortfall + ", but " + r.Readiness.Verdict()
	}
	return "restore proven" + shortfall
}

// showDrill prints the report of a drill.
func showDrill(env *wiring.Env, c *cluster.Cluster, r drills.Report) {
	w := drillWriter{r, env, c}
	verdict := describeOutcome(r)
	lacksHosts := !c.IsByFlags() && !c.Restorable() && c.Settings.Distribution == "" && c.Settings.StatefulSet == nil
	if lacksHosts && r.Outcome.Restored() && !cluster.IsRepairedOnNode(c.Settings) { // its readiness names the command
		verdict += ", but without hosts: the members must be restored by a command on each"
	}
	if asked, _ := history.ParseRef(r.Source.Asked, r.Started.Local()); !asked.Moment.IsZero() {
		verdict += fmt.Sprintf(", for revision %d, the last known state at %s", r.Source.Revision,
			summary.FormatMoment(asked.Moment, cli.Now()))
	} else if asked.Revision > r.Source.Revision {
		verdict += fmt.Sprintf(", for revision %d, NOT for revision %d", r.Source.Revision, asked.Revision)
	}
	if r.Source.Asked != "" && r.Source.Note != "" {
		verdict += " (" + r.Source.Note + ")"
	}
	w.summary()
	if r.Quorum == decide.QuorumNo {
		w.line("  etcd      is down, and a drill does not repair it: %s", env.Mention("repair", r.Cluster))
	}
	w.cause()
	w.losses()
	for _, line := range r.Outage.Lines() {
		w.line("  outage    %s", line)
	}
	w.agents()
	for _, q := range r.Questions {
		w.line("  question  a restore will ask: %s; %s (%s)", q.What, q.Risk, q.Flag)
	}
	w.objectives()
	w.readiness()
	for _, n := range r.Notes {
		w.line("  note      %s", env.Shorten(progress.FailureNote{Text: n, Err: r.Quoted}))
	}
	w.files()
	w.line("Drill of %s: %s", r.Cluster, verdict)
}

// cause writes why the drill has failed, if it has.
func (w drillWriter) cause() {
	f := w.Failure
	if f == nil {
		return
	}
	w.line("  failed    step %q (exit code %d)", message.StepTitle(f.Step), f.Code)
	w.line("  found     %s", w.env.Shorten(progress.FailureNote{Text: f.Found, Err: w.Quoted}))
	w.line("  expected  %s", f.Expected)
	w.line("  try       %s", f.Try)
}

// readiness writes whether a restore would work. Without -v, it writes only what adds to the result of the drill.
func (w drillWriter) readiness() {
	r, env := w.Readiness, w.env
	if r == nil {
		return
	}

	// The checks of the data read the backup too, and so would repeat why the drill could not.
	isUnread := w.Failure != nil && w.Failure.Step == fetchStep
	failsElsewhere := slices.ContainsFunc(r.Parts, func(p diagnosis.ReadinessPart) bool {
		return p.Subject != diagnosis.SubjectData && p.State == diagnosis.ReadinessFailed
	})
	if repeatsCause := isUnread && !failsElsewhere; !repeatsCause || env.IsDetailed() {
		env.PrintReadiness(w.cluster, r, false)
	}
}

// summary writes the source, and what the steps have proven.
func (w drillWriter) summary() {
	source := ""
	if s := w.Source; s.ID != "" {
		source = fmt.Sprintf(" with backup %s of %s (%s)", s.ID, summary.FormatMoment(s.Time, cli.Now()),
			summary.FormatKeys(s.Keys))
	}
	if n := w.Source.Captured; n > 0 {
		source += " and " + catalog.Count(n, "later revision")
	}
	w.line("Drill of %s%s", w.Cluster, source)
	if w.env.IsDetailed() {
		w.steps()
	}
	where := "in a sandbox"
	if w.Kind == drills.Live {
		where = "of the real cluster"
	}
	proves := map[string]string{
		"prove":   fmt.Sprintf("etcd is healthy on %s %s", catalog.Count(len(w.Members), "member"), where),
		"content": "every key was compared with the backup",
		"access":  "users and roles are as in the backup",
	}
	for _, s := range w.Steps {
		if s.OK && proves[s.Name] != "" {
			w.line("  ok        %s", proves[s.Name])
		}
	}
	if c := w.Compared; c != nil {
		w.line("  compared  the running cluster is %s ahead, with %s; the hash is %s: %s",
			catalog.Count(c.Behind, "revision"), summary.FormatKeys(c.Keys), c.Hash, c.Why)
	}
}

// agents writes the verdicts. Unless all detail is asked for, many that are OK share a line.
func (w drillWriter) agents() {
	fine := map[string]int{}
	for _, v := range w.Agents {
		if v.OK && len(w.Agents) > cli.FewVerdicts && !w.env.IsDetailed() {
			fine[v.Verdict]++
			continue
		}
		w.line("  client    %s: %s", v.Name, message.PlainName(v.Verdict))
	}
	for _, verdict := range slices.Sorted(maps.Keys(fine)) {
		w.line("  clients   %d: %s", fine[verdict], message.PlainName(verdict))
	}
}

func (w drillWriter) line(format string, args ...any) {
	message.SafeLinef(w.env.Prose(w.env.Out), format, args...)
}

func (w drillWriter) steps() {
	if s := w.Source; s.ID != "" {
		w.line("  source    %s of %s, revision %d, %s, %s", s.ID, s.Time.Format(time.RFC3339), s.Revision,
			catalog.Count(s.Keys, "key"), catalog.Size(s.Bytes))
	}
	for _, s := range w.Steps {
		mark, detail := "ok", ""
		if !s.OK {
			mark = "FAILED"
		}
		if len(s.Evidence) > 0 {
			detail = cli.Shorten(s.Evidence[0], 110)
		}
		w.line("  %-6s %-9s %6.2f s  %s", mark, s.Name, s.Seconds, detail)
	}
}

// losses writes what the measured RPO and RTO do not include.
func (w drillWriter) losses() {
	age := func(seconds float64) string { return catalog.Age(timeout.Seconds(seconds)) }
	if w.LossSeconds > 0 {
		w.line("  loss      at most %s: the longest time between two backups of the last days", age(w.LossSeconds))
	}
	if w.ReactionSeconds > 0 {
		w.line("  reaction  %s from the loss to the start of the drill, which RPO and RTO do not include",
			age(w.ReactionSeconds))
	}
}

func (w drillWriter) objectives() {
	for _, o := range w.Objectives {
		switch {
		case !w.IsMeasured(o):
			w.line("  %-9s not measured", o.Name)
		case !o.Judged:
			w.line("  %-9s %s", o.Name, cli.FormatSeconds(o.Measured))
		case o.Met:
			w.line("  %-9s %s, met (objective: %s)", o.Name, cli.FormatSeconds(o.Measured), cli.FormatSeconds(o.Asked))
		default:
			w.line("  %-9s %s, MISSED (objective: %s)", o.Name, cli.FormatSeconds(o.Measured), cli.FormatSeconds(o.Asked))
		}
		if o.Name == "rto" && w.RTOBasis != "" {
			w.line("    covers %s", w.RTOBasis)
			hasLastRestore := w.LastRestore != nil && w.LastRestore.Run != ""
			if hasLastRestore || w.env.IsDetailed() {
				w.line("    %s", w.LastRestore.Text())
			}
		}
	}
}

// files writes where the report is stored, and the commands that continue from here.
func (w drillWriter) files() {
	if w.Kind == drills.Live && w.Restore != nil {
		w.line("  rollback  %s rollback %s %s", w.cluster.Command(), w.Cluster, w.Restore.Run)
	}
	signed := "not signed"
	if w.SignedBy != "" {
		signed = "signed"
	}
	if w.env.IsDetailed() {
		w.line("  report    %s/%s, %s", w.cluster.Settings.Path, w.Report.Report, signed)
	}
	w.line("  page      %s", w.env.Mention("drills show", w.ID, "--html", "FILE"))
}
