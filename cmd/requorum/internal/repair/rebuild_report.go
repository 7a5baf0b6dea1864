package repair

import (
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/repair"
)

// remindOfChart leads back to an unfinished rebuild, because a restore by hand prints no command for the chart.
func (r *repairRun) remindOfChart() {
	if r.Rebuild != nil && r.Rebuild.ChartLacksSigner() && !r.Plan {
		r.say("When etcd has its data, this prints how the Helm chart trusts this machine:\n  %s",
			r.env.Spell(message.Run("repair", r.Cluster.Settings.Name).Command))
	}
}

// concludeRebuild prints the result and what is left for the operator, and returns the exit code.
func (r *repairRun) concludeRebuild(report repaired) int {
	code := r.showRebuilt(report)
	if len(r.Rebuild.Todo)+len(report.Problems) > 0 {
		r.say("Left for you:")
	}
	for _, item := range r.Rebuild.Todo {
		r.say("  - %s", item)
	}

	for _, p := range report.Problems {
		isShown := p.Name == check.ProblemUnproven && p.Subject == r.Rebuild.LossRun // by the restore
		if !isShown {
			r.say("  - %s: %s", p.Severity, message.SafeLine(r.env.Shorten(progress.NoteOf(p))))
			r.showAdvice(p, "    try")
		}
	}
	if r.Rebuild.LossRun != "" {
		r.say("  - When the data's owner knows that rows may be lost, end the warning:\n    %s",
			r.env.Spell(message.Run("runs acknowledge", r.Cluster.Settings.Name, r.Rebuild.LossRun).Command))
	}
	return code
}

func (r *repairRun) showRebuilt(report repaired) (code int) {
	isCritical := func(p message.Finding) bool { return p.Severity == message.Critical }
	isPartly := func(s repair.StepReport) bool { return s.Code == exitcode.Partly }
	isMissing := func(v agents.Verdict) bool { return !v.OK }
	areAllChecked := len(r.Checked.Agents) > 0 && len(r.Cluster.Settings.Probes()) == 0 // only a restore runs the probes
	areClientsBack := areAllChecked && !slices.ContainsFunc(r.Checked.Agents, isMissing)
	lacksLeader := func(c diagnosis.CauseReport) bool { return c.Kind == diagnosis.ScopeWithoutLeader }
	switch {
	case r.Rebuild.LacksClients && areClientsBack:
		r.say("%s is rebuilt, and its clients are back, but they may lack data.", r.Cluster.Settings.Name)
		return exitcode.Agents
	case r.Rebuild.LacksClients, slices.ContainsFunc(report.Causes, lacksLeader) && !areClientsBack:
		r.say("%s is rebuilt, but a client lacks data or is not back.", r.Cluster.Settings.Name)
		return exitcode.Agents
	case slices.ContainsFunc(report.Problems, isCritical), slices.ContainsFunc(r.Steps, isPartly):
		r.say("%s serves, but is only partly repaired.", r.Cluster.Settings.Name)
		return exitcode.Partly
	case r.Rebuild.HasNewMachines():
		r.say("%s is rebuilt, in %.0f s.", r.Cluster.Settings.Name, report.Seconds)
	default:
		r.say("%s is healthy, and this machine has its configuration.", r.Cluster.Settings.Name)
	}
	return exitcode.OK
}
