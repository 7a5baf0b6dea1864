package repair

import (
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/repair"
	"github.com/requorum/requorum/storage/repository"
)

// repaired is the JSON contract of repair.
type repaired struct {
	Cluster  string                  `json:"cluster"`
	OK       bool                    `json:"ok"`      // etcd is healthy now, and was compared with its backups
	Members  []repair.Seen           `json:"members"` // before any remedy
	Steps    []repair.StepReport     `json:"steps"`
	Causes   []diagnosis.CauseReport `json:"causes"`   // that are left
	Problems check.Problems          `json:"problems"` // of the last check
	Unseen   []string                `json:"unseen"`
	// Uncompared is why it is unknown whether etcd has all of its data.
	Uncompared []string `json:"uncompared"`
	Seconds    float64  `json:"seconds"`
	// Todo is what a rebuild leaves to a person, beside Problems.
	Todo []string `json:"todo,omitempty"`

	mayBeEmptied bool // etcd is healthy, but its keys suggest an empty start
}

// text returns where the account of the repair goes.
func (r *repairRun) text() io.Writer {
	if r.env.JSON() {
		return r.env.Prose(r.env.Err)
	}
	return r.env.Prose(r.env.Out)
}

func (r *repairRun) say(format string, args ...any) { fmt.Fprintf(r.text(), format+"\n", args...) }

func (r *repairRun) showCause(what string) {
	if first := r.Checked.First; first != "" && !slices.Contains(r.shown, first) {
		r.shown = append(r.shown, first)
		r.say("FIRST:  %s.", first)
	}
	if slices.Contains(r.shown, what) {
		return
	}

	r.shown = append(r.shown, what)
	if !strings.HasSuffix(what, "?") { // etcd's words can end with a question
		what += "."
	}
	r.say("Cause:  %s", what)
}

// showRemedy announces what is done next. The condition is left to the question that follows.
func (r *repairRun) showRemedy(c diagnosis.Cause) {
	r.showCause(c.What)

	isPlanNext := c.Kind == diagnosis.QuorumLost && c.Remedy.Condition == ""
	if isPlanNext && c.Remedy.Purpose == diagnosis.ToRebuild { // the plan names the source
		r.say("Repair: restore the data, and start etcd.")
		return
	}

	var parts []string
	switch action := c.Remedy.Action; {
	case action.IsCommand():
		parts = append(parts, string(action))
	case action == diagnosis.GiveUpMachines:
		parts = append(parts, "continue without "+strings.Join(c.Members, " and "))
	}

	choice := c.Remedy.Choice()
	effect := choice.Effect()
	if isPlanNext { // the plan has the exact loss
		effect = choice.Note
	}
	if effect != "" {
		parts = append(parts, "this "+message.SafeLine(effect))
	}

	r.say("Repair: %s.", strings.Join(parts, "; "))
	if c.Remedy.Action == diagnosis.StartMembers {
		r.warnOfStarts(c.Members)
	}
}

// warnOfStarts prints what speaks against the start commands of members. The plan of a restore does that itself.
func (r *repairRun) warnOfStarts(names []string) {
	for _, m := range r.Checked.Facts.Members {
		if m.Machine == nil || !slices.Contains(names, m.Name) {
			continue
		}
		for _, warning := range m.Machine.StartWarnings {
			r.say("  warning: %s: %s", m.Name, message.SafeLine(warning))
		}
	}
}

// finish prints what is left and the result, and returns the exit code. failed is the error of a remedy, or nil.
func (r *repairRun) finish(result repair.Result, failed error) error {
	report := repaired{Cluster: r.Cluster.Settings.Name, Steps: append([]repair.StepReport{}, r.Steps...),
		Causes: []diagnosis.CauseReport{}, Problems: r.Checked.Problems,
		Unseen:  append([]string{}, r.Checked.UnseenHosts()...),
		Members: append([]repair.Seen{}, result.Seen...), Seconds: cli.Now().Sub(r.Began).Seconds()}
	for _, c := range result.Causes {
		report.Causes = append(report.Causes, r.spellCause(c.Report()))
	}
	if r.Checked.Unseen != "" {
		report.Unseen = append(report.Unseen, r.Checked.Unseen)
	}
	report.Uncompared = append([]string{}, result.Uncompared...)
	report.OK = result.Verdict() == diagnosis.Healthy && len(r.Checked.Critical()) == 0
	if report.OK && result.Emptied != "" {
		report.OK, report.mayBeEmptied = false, true
		report.Uncompared = append(report.Uncompared, result.Emptied)
	}
	if failed == nil {
		r.showUnusedPoint(result)
	}
	if r.Rebuild != nil && r.Rebuild.IsComplete {
		report.Todo = r.Rebuild.Todo
		if code := r.concludeRebuild(report); code != exitcode.OK {
			failed = cli.CodeError{Code: code}
		}
	} else if failed == nil {
		r.showLeft(report)
		r.remindOfChart()
		outcome, code := r.judge(result, report)
		if r.say("%s %s.", message.ClusterName(r.Cluster.Settings.Name), outcome); code != exitcode.OK {
			failed = cli.CodeError{Code: code}
		}
		if report.OK {
			r.showLastStep()
		}
	} else { // the command has printed how to continue
		r.remindOfChart()
	}
	if r.env.JSON() {
		return r.env.PrintResult(report, failed)
	}
	return failed
}

// showUnusedPoint prints how to reach the state of --at, if etcd serves without a restore.
func (r *repairRun) showUnusedPoint(result repair.Result) {
	hasRebuilt := r.Rebuild != nil && r.Rebuild.HasNewMachines()
	hasRestored := hasRebuilt || result.HasRestored()
	if r.RestoreFrom.At != "" && !hasRestored && result.Quorum == decide.QuorumYes {
		r.say("--at is not used, because etcd needs no restore. To go back anyway: %s",
			r.env.Spell(message.Run("restore", r.Cluster.Settings.Name).With(message.At(r.RestoreFrom.At)).Command))
	}
}

// finishEarly ends a rebuild without a last check: after its plan, or at a remedy that has failed.
func (r *repairRun) finishEarly(failed error) error {
	if failed == nil {
		r.say("%s was not changed.", r.Cluster.Settings.Name)
	} else if !r.Plan {
		r.say("To continue the rebuild afterwards: %s", r.env.Repeat(nil))
	}
	if !r.env.JSON() {
		return failed
	}
	return r.env.PrintResult(repaired{Cluster: r.Cluster.Settings.Name, Members: []repair.Seen{}, Steps: r.Steps,
		Causes: []diagnosis.CauseReport{r.Rebuild.Cause}, Problems: check.Problems{}, Unseen: []string{},
		Uncompared: []string{}, Seconds: cli.Now().Sub(r.Began).Seconds()}, failed)
}

// spellCause returns a cause whose commands work as they are printed.
func (r *repairRun) spellCause(c diagnosis.CauseReport) diagnosis.CauseReport {
	choices := c.Choices()
	for i := range choices {
		if r.Cluster.LacksHosts() {
			choices[i] = decide.WithoutHosts(choices[i])
		}
		choices[i].Command = r.env.WithCarried(choices[i].Command)
		choices[i].Command.Line = r.env.Spell(choices[i].Command)
	}
	if c.Otherwise = choices; c.Remedy != nil {
		c.Remedy, c.Otherwise = &choices[0], choices[1:]
	}
	return c
}

func (r *repairRun) showLeft(report repaired) {
	for _, unseen := range report.Unseen {
		r.say("Not checked: %s", message.SafeLine(unseen))
	}
	var gone []string
	for _, c := range report.Causes {
		if c.Kind == diagnosis.Gone {
			gone = append(gone, c.Members...)
		}
	}
	for i, c := range report.Causes {
		if c.Kind == diagnosis.Gone && len(gone) > 1 {
			c.What = "the machines of " + strings.Join(gone, " and ") + " are gone"
		}
		label := "  try"
		if c.Kind == diagnosis.Gone && len(r.Steps) > 0 { // the repair has gone on without them
			label = "For " + strings.Join(gone, " and ") + ", try"
		} else {
			r.showCause(c.What)
		}

		switch isShared := i+1 < len(report.Causes) && reflect.DeepEqual(c.Choices(), report.Causes[i+1].Choices()); {
		case isShared:
		case r.hasShownOnlyPlan(c):
			r.say("To do it: %s", r.env.Repeat(nil, "plan", "dry-run"))
		default:
			fmt.Fprint(r.text(), message.Of(c.Choices()...).ListInRows(label))
		}
	}
	isUnknown := func(c diagnosis.CauseReport) bool { return c.Kind == diagnosis.Unknown }
	if len(report.Causes) == 0 || slices.ContainsFunc(report.Causes, isUnknown) {
		for _, p := range report.Problems {
			repeatsCause := p.Name == check.ProblemQuorum && len(report.Causes) > 0 && r.Checked.Serving != decide.QuorumYes
			lacksSetUp := p.Name == check.ProblemRPO && r.Discovered != nil
			if !repeatsCause && !lacksSetUp && !r.isReportedByRemedy(p) {
				r.say("%s: %s", p.Severity, message.SafeLine(r.describeProblem(p)))
			}
		}
	}
	if critical := r.Checked.Critical(); len(report.Causes) == 0 && len(critical) > 0 {
		r.showAdvice(critical[0], "  try")
	}
	for _, why := range report.Uncompared {
		r.say("Not compared: %s.", message.SafeLine(why))
	}
	r.offerNewStores()
	if r.isUncompared(report) || report.mayBeEmptied {
		r.say("If data is missing, and requorum or its Helm chart has taken backups, run:\n" +
			"  requorum repair --store URL --identity-file requorum.key")
	}
	if r.Discovered != nil {
		r.say("To set up backups: %s", message.QuoteCommand("requorum", "init", r.Cluster.Settings.Name))
	}
}

// hasShownOnlyPlan reports whether --plan has just described the only way out of a cause to a person.
func (r *repairRun) hasShownOnlyPlan(c diagnosis.CauseReport) bool {
	isPlanned := r.Plan && slices.ContainsFunc(r.Steps, func(s repair.StepReport) bool { return s.Cause.What == c.What })
	isOnlyWay := c.Remedy != nil && c.Remedy.If == "" && len(c.Otherwise) == 0
	return isPlanned && isOnlyWay && !r.env.IsDetailed()
}

// isReportedByRemedy reports whether a problem is a store that has failed since before the command of a remedy. That
// command has met the failure, and has reported it.
func (r *repairRun) isReportedByRemedy(p message.Finding) bool {
	hasRunCommand := slices.ContainsFunc(r.Steps, func(s repair.StepReport) bool { return s.Command != "" })
	isSame := func(before message.Finding) bool { return repository.Repeats(p.Err, before.Err) }
	return hasRunCommand && slices.ContainsFunc(r.Initial.Problems, isSame)
}

// describeProblem returns the text of a problem. It does not repeat what a partly done remedy has printed.
func (r *repairRun) describeProblem(p message.Finding) string {
	isPartly := slices.ContainsFunc(r.Steps, func(s repair.StepReport) bool { return s.Code == exitcode.Partly })
	if p.Name != check.ProblemUnproven || !isPartly {
		return r.env.Shorten(progress.NoteOf(p))
	}

	mayBeOfEarlierRun := slices.ContainsFunc(r.Initial.Problems, func(e message.Finding) bool { return e.Name == p.Name })
	if mayBeOfEarlierRun {
		return r.env.Shorten(progress.NoteOf(p))
	}
	return "the restore did not prove everything; see " + r.env.Mention("status", r.Cluster.Settings.Name)
}

// showLastStep names the members that a reboot would stop. Enabling a unit is left to its owner, who may start it in
// another way.
func (r *repairRun) showLastStep() {
	for _, m := range r.Checked.Facts.Members {
		if m.Machine != nil && m.Machine.Enable != "" {
			r.say("So that etcd starts after a reboot, run on %s: %s", m.Name, m.Machine.Enable)
		}
	}
}

func (r *repairRun) showAdvice(p message.Finding, label string) {
	if p.Offer != nil {
		fmt.Fprint(r.text(), p.Offer.Map(r.env.Complete).ListInRows(label))
	} else if p.Advice != "" {
		r.say("%s: %s", label, message.SafeLine(p.Advice))
	}
}

// offerNewStores prints how to end the doubt about the directories that were empty at a restore.
func (r *repairRun) offerNewStores() {
	if r.Discovered != nil { // its store has only the backups of earlier repairs
		return
	}

	var choices []message.Choice
	facts := r.Checked.Facts
	for _, e := range slices.CompactFunc(slices.Clone(facts.EmptyStores), history.EmptyStore.HasIDOf) {
		choice := facts.OfferNewStore(e)
		choice.Command.Line = r.env.Spell(choice.Command)
		choices = append(choices, choice)
	}
	fmt.Fprint(r.text(), message.Of(choices...).ListInRows("  try"))
}

// isUncompared reports whether etcd only looks healthy, as it also does after an empty start.
func (r *repairRun) isUncompared(report repaired) bool {
	return r.Discovered != nil && report.OK && len(r.Steps) == 0
}

// hasHelped reports whether a step is more than a start after which every started member has ended.
func (r *repairRun) hasHelped(s repair.StepReport) bool {
	facts := r.Checked.Facts
	isUp := func(m diagnosis.Member) bool { return slices.Contains(s.Cause.Members, m.Name) && !facts.HasDied(m) }
	return s.Cause.Kind != diagnosis.Stopped || slices.ContainsFunc(facts.Members, isUp)
}

// findMissing returns the members without which the cluster serves, or nil if anything else is wrong.
func findMissing(d diagnosis.Diagnosis, f diagnosis.Facts) (names []string) {
	for _, m := range f.Members {
		if m.Answer != diagnosis.Serves && (m.Failure == nil || !m.Failure.IsRefusal) {
			names = append(names, m.Name)
		}
	}
	isOther := func(c diagnosis.Cause) bool { return len(c.Members) == 0 || !slices.Contains(names, c.Members[0]) }
	if d.Quorum != decide.QuorumYes || len(d.Causes) == 0 || slices.ContainsFunc(d.Causes, isOther) {
		return nil
	}
	return names
}

// findLeaderless returns the scopes that have no leader, and no remedy.
func findLeaderless(d diagnosis.Diagnosis) (names []string) {
	for _, c := range d.Causes {
		if c.Kind == diagnosis.ScopeWithoutLeader {
			names = append(names, c.Agent)
		}
	}
	return names
}

// adviseUncompared returns what ends the doubt about a cluster that was not compared with its backups.
func (r *repairRun) adviseUncompared() string {
	stores := r.Checked.Facts.Stores
	isRebuilt := slices.ContainsFunc(r.Checked.Problems, func(p message.Finding) bool {
		return p.Name == check.ProblemRebuilt
	})
	if !isRebuilt || len(stores.Unseen) > 0 || stores.Latest == nil {
		return "repeat this command when its backups can be read"
	}

	name := r.Cluster.Settings.Name
	diff, backup := message.Run("diff", name, stores.Latest.ID), message.Run("backup", name)
	return fmt.Sprintf("if %s shows no loss, %s ends this doubt", r.env.Spell(diff.Command), r.env.Spell(backup.Command))
}

// judge returns the end of the last line, and the exit code.
func (r *repairRun) judge(result repair.Result, report repaired) (outcome string, code int) {
	isPartly := slices.ContainsFunc(r.Steps, func(s repair.StepReport) bool {
		return s.Code == exitcode.Partly && s.Cause.Kind != diagnosis.NoSpace // defrag leaves a lost member out
	})
	missing := strings.Join(findMissing(result.Diagnosis, r.Checked.Facts), " and ")
	leaderless := message.SafeLine(strings.Join(findLeaderless(result.Diagnosis), " and "))
	switch {
	case report.mayBeEmptied:
		return "serves, but it may have lost its data", exitcode.Partly
	case r.isUncompared(report):
		return "serves, but without its backups it is unknown whether it has all its data", exitcode.OK
	case report.OK && len(r.Steps) == 0:
		return "needs no repair: it is healthy", exitcode.OK
	case report.OK && !isPartly:
		seconds := max(1, report.Seconds-cli.AnswerTime(r.env.App).Seconds())
		return fmt.Sprintf("is repaired, in %.0f s", seconds), exitcode.OK
	case result.Verdict() == diagnosis.NotCompared && len(r.Checked.Critical()) == 0:
		return "serves, but it is unknown whether it has all its data: " + r.adviseUncompared(), exitcode.Partly
	case r.Plan && len(result.Applied) > 0:
		return "was not changed", exitcode.OK
	case result.Unanswered && missing != "":
		return "serves without " + missing + ": only you know which of these commands is right", exitcode.Refused
	case result.Unanswered:
		return "is not repaired: only you know which of these commands is right", exitcode.Refused
	case leaderless != "":
		return "serves, but there is no leader in " + leaderless, exitcode.Agents
	case slices.ContainsFunc(r.Steps, r.hasHelped) && missing != "":
		return "serves without " + missing + ", so it is only partly repaired", exitcode.Partly
	case slices.ContainsFunc(r.Steps, r.hasHelped) && result.Quorum == decide.QuorumYes:
		return "serves, but is only partly repaired", exitcode.Partly
	case missing != "":
		return "serves without " + missing + ", which only you can bring back", exitcode.Error
	case len(r.Steps) > 0:
		return "is not repaired", exitcode.Error
	}
	return "is not repaired, and nothing was changed", exitcode.Error
}
