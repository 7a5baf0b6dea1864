package restore

import (
	"context"
	"slices"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/restore/hostapi"
)

// A runInspector gathers the facts for [decide.JudgeUnfinished], and keeps the answers for what follows the verdict.
type runInspector struct {
	*restoration
	last *HostRun

	states  map[string]hostapi.State
	damage  string                // for a person
	cluster decide.PresentCluster // zero if the members were not asked
}

// gatherRun returns the facts that need no request.
func (in *runInspector) gatherRun() decide.UnfinishedRun {
	plan := in.last.Plan
	_, misfit := in.fit(plan)

	return decide.UnfinishedRun{
		IsRestore:      plan.Kind == PlanRestore,
		IsReplacement:  plan.Kind == PlanReplace,
		IsLiveDrill:    plan.Live != nil,
		IsProven:       plan.proven(),
		HasNewerFormat: plan.Format > planFormat,
		IsAbandoned:    plan.Abandoned,
		IsAtWork:       in.last.Lock != nil && !in.last.LockDead && in.TakeOver != plan.Run,
		Command: decide.PresentCommand{
			IsLiveDrill:     in.isLive,
			ReplacesHealthy: in.ReplaceHealthy == in.Cluster,
			HasOtherSource:  !in.asksFor(plan),
			HasOtherVersion: in.changesVersion(plan),
			HasOtherMembers: misfit != nil,
			LeavesOutMember: len(plan.participants(in.without)) > 0,
		},
	}
}

// InspectHosts reads the journals and data dirs. It fails if the run holds agents that are no longer configured.
func (in *runInspector) InspectHosts(ctx context.Context) (decide.HostJournals, error) {
	plan := in.last.Plan
	if err := in.agentSet.checkHeldAgents(&plan); err != nil {
		return decide.HostJournals{}, err
	}

	states, silent, err := in.fleet.inspectHosts(ctx, plan.Run, false, true)
	if err != nil || len(silent) > 0 {
		return decide.HostJournals{HasSilent: true}, err
	}
	in.states = states

	endedOn, err := in.findLeftBehind(ctx, plan, states)
	if err != nil {
		return decide.HostJournals{}, err
	}

	hasKnownDirs := func(name string) bool { return states[name].Place != hostapi.PlaceUnknown }
	isOtherStopped := func(m hostapi.Placed) bool { return m.Name != plan.Replace.Member && states[m.Name].Stopped() }
	isOpened := plan.opened(states)

	return decide.HostJournals{
		IsLeftBehind:   endedOn != "",
		HasLeftDirs:    slices.ContainsFunc(in.last.Members, hasKnownDirs),
		IsOpened:       isOpened,
		HasExchanged:   !noneExchanged(states),
		HasLostDir:     isOpened && plan.lostDir(states) != "",
		IsOtherStopped: plan.Kind == PlanReplace && slices.ContainsFunc(in.targets(), isOtherStopped),
		NeedsNewHold:   in.agentSet.needsNewHold(&plan, states),
	}, nil
}

// HasDamagedDir reads the raft logs of the stopped members.
func (in *runInspector) HasDamagedDir(ctx context.Context) bool {
	in.damage = in.findDamage(ctx, in.last.Plan, in.states)
	return in.damage != ""
}

// ProbeCluster asks the members for a quorum. What a person has answered for the run still counts.
func (in *runInspector) ProbeCluster(ctx context.Context) (decide.PresentCluster, error) {
	plan := in.last.Plan
	now := in.with(func(c *call) { c.answers = c.answers.or(plan.Request.Answers) })
	o, err := now.fleet.probeMembers(ctx, plan.Run, false)
	if err != nil {
		return decide.PresentCluster{}, err
	}

	in.cluster = decide.PresentCluster{
		Quorum:  now.fleet.configuredVoters(o).Quorum(),
		Serving: o.healthy,
		IsOfRun: plan.servesIn(o),
		IsOther: plan.Kind == PlanReplace && o.servesOther(plan.Replace.ClusterID),
	}
	return in.cluster, nil
}
