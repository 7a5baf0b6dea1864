package restore

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// A runKind is one of the kinds of runs.
type runKind struct {
	steps []*stepDefinition
	// next returns the commands that resume or undo a run which has stopped. begun reports whether a host may know of
	// the run.
	next func(x *execution, begun bool) []message.Choice
}

// The kinds of runs. Saved plans have the names of their steps: these names stay.
var (
	// restoreRun builds a new cluster.
	restoreRun = runKind{
		steps: []*stepDefinition{&prepareStep, &stageStep, &stopStep, &gateStep, &exchangeStep, &allowStep, &startStep,
			&proveStep, &resumeStep, &agentsStep, &backupStep, &endStep},
		next: (*execution).nextOfRestore,
	}
	// rollbackRun is a restore from the old data dirs, once clients may have used the new cluster.
	rollbackRun = runKind{
		steps: restoreRun.steps,
		next:  (*execution).nextOfRollback,
	}
	// revertRun puts the old data dirs back, before the new cluster was started. Its plan is that of the run that it
	// undoes, with other steps.
	revertRun = runKind{
		steps: []*stepDefinition{&stopExchangedStep, &revertStep, &discardStep, &allowRevertedStep, &startAgainStep,
			&resumeStep, &endRevertedStep},
		next: (*execution).nextOfRevert,
	}
	// retireRun is revertRun for members that a rollback could not reach. They belong to no present cluster, and stay
	// stopped.
	retireRun = runKind{
		steps: []*stepDefinition{&stopRetiredStep, &revertStep, &discardStep, &endStep},
		next:  (*execution).nextOfRetirement,
	}
	// replaceRun replaces one member of a cluster that serves.
	replaceRun = runKind{
		steps: []*stepDefinition{&stopStep, &removeStep, &addStep, &joinStep, &exchangeStep, &allowStep, &startStep,
			&promoteStep, &proveReplacedStep, &resumeStep, &endStep},
		next: (*execution).nextOfReplacement,
	}
	// abandonRun ends a replacement that has removed the old member. Its plan is that of the replacement, with other
	// steps. The member stays stopped, because the cluster has no place for its old data.
	abandonRun = runKind{
		steps: []*stepDefinition{&abandonStep, &stopExchangedStep, &revertStep, &discardStep, &allowAbandonedStep,
			&resumeStep, &endStep},
		next: (*execution).nextOfAbandonment,
	}
	// abandonInPlaceRun is abandonRun for a member whose dirs stay as they are: it has its vote, or its journal is lost.
	abandonInPlaceRun = runKind{
		steps: []*stepDefinition{&abandonStep, &allowAbandonedStep, &resumeStep, &endStep},
		next:  (*execution).nextOfAbandonment,
	}
)

// kind returns the plan's kind of run.
func (p *Plan) kind() *runKind {
	switch {
	case p.abandons() && p.reverts():
		return &abandonRun
	case p.abandons():
		return &abandonInPlaceRun
	case p.retires():
		return &retireRun
	case p.reverts():
		return &revertRun
	case p.Kind == PlanReplace:
		return &replaceRun
	case p.Kind == PlanRollback:
		return &rollbackRun
	case p.Live != nil:
		return &liveRun
	case p.Hostless:
		return &hostlessRun
	}
	return &restoreRun
}

// A stepDefinition defines a step: what it does, and when it is done. [Step] is its record in a plan.
type stepDefinition struct {
	kind StepKind
	// does describes the step for a person. {members} is their number.
	does string
	// expects is what the step needs to succeed, for the report of a drill; "" if the step's errors contain it.
	expects string
	// planned reports whether a run needs the step; nil: every run does.
	planned func(r *call) bool
	// run does the step on every member, or completes it. It returns a result for a person, or "".
	run func(x *execution, ctx context.Context) (detail string, err error)
	// done reports whether the hosts, as last inspected, show that the step is done. nil: the step is always done
	// again, since it changes nothing or costs little.
	done func(x *execution) bool
	// changes reports whether the hosts are inspected anew after the step.
	changes bool
}

// The steps of a restore.
var (
	prepareStep = stepDefinition{
		kind: StepPrepare,
		does: "fetch the database, check it, remove outdated leased keys, and test it in a temporary etcd",
		run:  withoutDetail((*execution).prepareAgain),
		done: (*execution).isPrepared,
	}
	stageStep = stepDefinition{
		kind:    StepStage,
		does:    "build new data dirs beside the old ones, {members} in all",
		expects: "data dirs on disk",
		run:     (*execution).stage,
		done:    (*execution).isStaged,
	}
	stopStep = stepDefinition{
		kind: StepStop,
		does: "forbid starts, stop every member, wait until processes are gone and ports are closed",
		run:  withoutDetail((*execution).stopUnlessOutdated),
		done: (*execution).isExchanged,
	}
	gateStep = stepDefinition{
		kind: StepGate,
		does: "record the last state of the agents, such as which node is the primary",
		run:  withoutDetail((*execution).gate),
		done: (*execution).isExchangeBegun,
	}
	exchangeStep = stepDefinition{
		kind: StepExchange,
		does: "exchange the data dirs; the old ones are kept",
		run:  withoutDetail((*execution).exchange),
		done: (*execution).isExchanged,
	}
	allowStep = stepDefinition{
		kind:    StepAllow,
		does:    "allow starts again",
		run:     onEveryMember(hostapi.ActAllow),
		done:    (*execution).isAllowed,
		changes: true,
	}
	startStep = stepDefinition{
		kind:    StepStart,
		does:    "start every member",
		expects: "start commands that succeed",
		run:     withoutDetail((*execution).start),
		done:    (*execution).isStarted,
		changes: true,
	}
	proveStep = stepDefinition{
		kind: StepProve,
		does: "prove identity, health, content, and a write",
		expects: "every member healthy, of the new cluster, with the predicted hash and without alarms, and a " +
			"write that all of them read",
		run: (*execution).prove,
	}
	resumeStep = stepDefinition{
		kind:    StepResume,
		does:    "give the Kubernetes control planes back that were stopped with etcd",
		planned: (*call).stopsControlPlane,
		run:     (*execution).resumeControlPlanes,
	}
	agentsStep = stepDefinition{
		kind:    StepAgents,
		does:    "wait until the agents are back",
		expects: "every agent registered anew",
		run:     (*execution).proveClients,
	}
	backupStep = stepDefinition{
		kind:    StepBackup,
		does:    "take a first backup of the restored cluster",
		planned: func(r *call) bool { return r.Backup != nil },
		run:     (*execution).firstBackup,
	}
	endStep = stepDefinition{
		kind: StepEnd,
		does: "write the record, release holds and locks",
		run:  withoutDetail((*execution).end),
	}
)

// The steps that only a replacement has.
var (
	removeStep = stepDefinition{
		kind: StepRemove,
		does: "remove the lost member from the cluster, which keeps serving",
		run:  (*execution).removeMember,
	}
	addStep = stepDefinition{
		kind: StepAdd,
		does: "add a learner in its place: a member without a vote",
		run:  (*execution).addLearner,
	}
	joinStep = stepDefinition{
		kind:    StepJoin,
		does:    "stage its identity; the leader sends it the rest",
		run:     withoutDetail((*execution).stageIdentity),
		changes: true,
	}
	promoteStep = stepDefinition{
		kind: StepPromote,
		does: "wait until it has caught up, and give it its vote",
		run:  (*execution).promote,
	}
	proveReplacedStep = stepDefinition{
		kind: StepProve,
		does: proveStep.does,
		run:  (*execution).proveReplaced,
	}
	abandonStep = stepDefinition{
		kind: StepRemove,
		does: "remove the new member from the cluster, if it is a learner",
		run:  (*execution).removeLearner,
	}
	allowAbandonedStep = stepDefinition{
		kind: StepAllow,
		does: allowStep.does,
		run:  onEveryMember(hostapi.ActAllow),
	}
)

// The steps that put old data dirs back.
var (
	stopExchangedStep = stepDefinition{ // a member that was never exchanged may continue to run
		kind: StepStop,
		does: stopStep.does,
		run:  withoutDetail((*execution).stop),
		done: (*execution).isReverted,
	}
	stopRetiredStep = stepDefinition{
		kind: StepStop,
		does: stopStep.does,
		run:  withoutDetail((*execution).stop),
		done: func(*execution) bool { return false }, // the marker does not prove that the service forbids starts
	}
	revertStep = stepDefinition{
		kind:    StepRevert,
		does:    "put the old data dirs back",
		run:     withoutDetail((*execution).revert),
		done:    (*execution).isReverted,
		changes: true,
	}
	discardStep = stepDefinition{
		kind:    StepDiscard,
		does:    "remove the staged data dirs",
		run:     func(x *execution, ctx context.Context) (string, error) { return "", x.discard(ctx) },
		changes: true,
	}
	allowRevertedStep = stepDefinition{
		// Always done: the service of an earlier version may forbid starts without a marker.
		kind:    StepAllow,
		does:    allowStep.does,
		run:     withoutDetail((*execution).allowAgain),
		changes: true,
	}
	startAgainStep = stepDefinition{
		kind:    StepStart,
		does:    "start the members that ran before",
		run:     (*execution).startAgain,
		done:    (*execution).isRunning,
		changes: true,
	}
	endRevertedStep = stepDefinition{
		kind: StepEnd,
		does: endStep.does,
		run:  withoutDetail((*execution).endReverted),
	}
)

// prepareStages are the parts of prepareStep, as [Progress] names them.
var prepareStages = map[string]struct{ does, expects string }{
	"fetch": {"bring the backup from the store, decrypt it, compare every byte's checksum",
		"stored bytes with the size and sha256 of the manifest, and a key that decrypts them"},
	"check": {"check the database's structure and recompute its hashes",
		"a whole etcd database whose revision, HashKV, key count, leases and users are those of the manifest"},
	logStage: {"apply a member's raft log to the backup, and compare the result with that member's database",
		"a backup and a raft log that together give what the members had"},
	"edit": {"remove outdated leased keys, raise the revision", "a database that can be edited"},
	"predict": {"start etcd on the prepared database or a sample of it, and compute what each member must serve",
		"an etcd that starts on the prepared database"},
}

// DescribeStage returns what a stage of a restore does, and what it needs to succeed, for a person. The stage is named
// as in [Progress]. Both texts are empty for an unknown stage; expects is also empty if an error of the stage contains
// it.
func DescribeStage(stage string) (does, expects string) {
	if s, ok := prepareStages[stage]; ok {
		return s.does, s.expects
	}
	for _, d := range slices.Concat(restoreRun.steps, liveRun.steps) {
		if string(d.kind) == stage {
			return strings.ReplaceAll(d.does, "{members} ", ""), d.expects
		}
	}
	return "", ""
}

// withoutDetail adapts a step that has no result for a person.
func withoutDetail(run func(*execution, context.Context) error) func(*execution, context.Context) (string, error) {
	return func(x *execution, ctx context.Context) (string, error) { return "", run(x, ctx) }
}

// onEveryMember makes a step's action of an action of the hosts.
func onEveryMember(a hostapi.Action) func(*execution, context.Context) (string, error) {
	return func(x *execution, ctx context.Context) (string, error) { return "", x.applyAll(ctx, a) }
}

// planSteps returns the steps of a new plan.
func (c *call) planSteps(kind *runKind) (steps []Step) {
	members := strconv.Itoa(len(c.targets()))
	for _, d := range kind.steps {
		if d.planned == nil || d.planned(c) {
			steps = append(steps, Step{Kind: d.kind, Does: strings.ReplaceAll(d.does, "{members}", members)})
		}
	}
	return steps
}

// stopsControlPlane reports whether a member's service stops more than etcd.
func (c *call) stopsControlPlane() bool {
	return slices.ContainsFunc(c.targets(), func(m hostapi.Placed) bool { return m.ServiceProperties().HasControlPlane })
}

// all reports whether a condition is true for every member, as last inspected.
func (x *execution) all(f func(hostapi.State) bool) bool {
	for _, s := range x.states {
		if !f(s) {
			return false
		}
	}
	return true
}

func isNew(s hostapi.State) bool { return s.Place == hostapi.PlaceNew }

// isPrepared reports whether the prepared database is in the spool, or no longer needed there.
func (x *execution) isPrepared() bool {
	return x.plan.Prepared != nil && x.prepared != nil || x.isStaged()
}

// isStaged reports whether every member has the prepared database, staged or exchanged.
func (x *execution) isStaged() bool {
	p := x.plan.Prepared
	return p != nil && p.predicted() && x.all(func(s hostapi.State) bool {
		return isNew(s) || s.Place == hostapi.PlaceHalf || s.Staged == p.Checksum && s.Intact
	})
}

func (x *execution) isExchanged() bool { return x.all(isNew) }

// isExchangeBegun reports whether a member was exchanged: the gate was passed before that.
func (x *execution) isExchangeBegun() bool {
	return !noneExchanged(x.states)
}

func (x *execution) isAllowed() bool {
	return x.all(func(s hostapi.State) bool { return isNew(s) && !s.Inhibited })
}

func (x *execution) isStarted() bool {
	return x.all(func(s hostapi.State) bool {
		return s.Journal != nil && !s.Journal.Here.StartBegun.IsZero() && !s.Stopped()
	})
}

// isReverted reports whether no member has the new data dirs.
func (x *execution) isReverted() bool {
	return x.all(func(s hostapi.State) bool { return s.Journal != nil && s.Journal.Here.SwapBegun.IsZero() })
}

func (x *execution) isRunning() bool {
	return x.all(func(s hostapi.State) bool {
		return !s.Stopped() && !s.Inhibited && (s.Journal == nil || !s.Journal.Here.Stopping)
	})
}
