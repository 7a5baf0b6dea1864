package restore

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// This file has the run of a live drill: a restore of a cluster that serves, which loses no write.

// The steps that only a live drill has.
const (
	stepRehearse StepKind = "rehearse"
	stepFailsafe StepKind = "failsafe"
	stepCatchUp  StepKind = "catch-up"
)

// liveState is what the plan of a live drill has beyond that of a restore.
type liveState struct {
	// Unkept has the agents whose primary cannot be kept, as the plan has warned.
	Unkept []string `json:"unkept,omitempty"`
	// Failure is why the source has become the old disks, or "".
	Failure string `json:"failure,omitempty"`
}

// liveRun is restoreRun with the steps of a live drill. The database that is staged before the stop only proves that
// this works: catch-up replaces it, and is repeated until a member is exchanged.
var liveRun = runKind{
	steps: []*stepDefinition{beforeStop(prepareStep), beforeStop(stageStep), &rehearseStep, &failsafeStep, &stopStep,
		&catchUpStep, &gateStep, &exchangeStep, &allowStep, &startStep, &proveStep, &resumeStep, &agentsStep,
		&backupStep, &endStep},
	next: reporter.nextOfRestore,
}

var (
	rehearseStep = stepDefinition{
		kind:    stepRehearse,
		does:    "try to add the later writes to the backup, from a member's raft log",
		expects: "a raft log that reaches back to the backup",
		run:     as(catcher.rehearse),
		done:    (*execution).isStopBegun,
	}
	failsafeStep = stepDefinition{
		kind:    stepFailsafe,
		does:    "switch Patroni's failsafe mode on until the agents are back, and wait until every node has it",
		expects: "nodes that take the setting",
		planned: func(r *call) bool { return len(keepersOf(r.Agents)) > 0 },
		run:     withoutDetail((*execution).keepPrimaries),
		done:    (*execution).isStopBegun,
	}
	catchUpStep = stepDefinition{
		kind:    stepCatchUp,
		does:    "add all writes up to the stop, and build the new data dirs again",
		expects: "a backup and a raft log that together give what the members had",
		run:     as(catcher.catchUp),
		done:    (*execution).isExchangeBegun,
		changes: true,
	}
)

// beforeStop returns a step that is not repeated while etcd waits for catch-up, so that a store cannot keep it down.
func beforeStop(d stepDefinition) *stepDefinition {
	done := d.done
	d.done = func(x *execution) bool { return done(x) || x.isStopBegun() && !x.isExchangeBegun() }
	return &d
}

// isStopBegun reports whether the run may have stopped a member.
func (x *execution) isStopBegun() bool {
	return !x.plan.step(StepStop).Begun.IsZero() || x.isExchangeBegun() ||
		!x.all(func(s State) bool { return !s.Inhibited })
}

// awaitsCatchUp reports whether the run is a live drill that will still add what clients write.
func (x *execution) awaitsCatchUp() bool {
	return x.plan.Live != nil && !x.plan.reverts() && x.step.Kind == StepStop && !x.isExchangeBegun()
}

// RunLive restores the backup that At names on a cluster that serves, and adds all that is written until the stop. It
// keeps Patroni's primaries writable meanwhile. Report and errors are those of [Restorer.Run].
//
// A run that fails before the stop is undone. If the later writes cannot be added after the stop, the members are
// restored from their own disks, and the error comes with a complete report. After any other failure that leaves etcd
// down, the run is continued once. [Restorer.Run] and [Restorer.Rollback] continue and undo an interrupted run.
func (r *Restorer) RunLive(ctx context.Context) (Report, error) {
	run := r.begin()
	run.isLive = true
	report, err := run.restore(ctx)
	if stopped, ok := errors.AsType[*Stopped](err); ok {
		report, err = r.recoverLive(ctx, report, stopped)
	}
	report.Times = run.Progress.take()
	return report, err
}

// recoverLive brings the cluster back into service after a live drill has stopped.
func (r *Restorer) recoverLive(ctx context.Context, report Report, stopped *Stopped) (Report, error) {
	o := r.Options
	o.Confirm, o.Askable = nil, nil // the question about the drill covers its end
	var outcome string
	var err error
	switch stopped.Step {
	case StepPrepare, StepStage, stepRehearse, stepFailsafe:
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		_, err = (&Restorer{o}).Rollback(ctx, stopped.Run)
		outcome = "etcd was not stopped, and the run is undone"
	case StepStop, stepCatchUp, StepGate, StepExchange, StepAllow, StepStart:
		if ctx.Err() != nil {
			return report, stopped
		}
		var continued Report
		o.At, o.Resume = "", true
		if continued, err = (&Restorer{o}).Run(ctx); continued.Run != "" {
			report = continued
		}
		outcome = "the run was continued, and etcd serves"
	default:
		return report, stopped
	}
	if err != nil && !errors.Is(err, ErrPartly) {
		return report, fmt.Errorf("%s: %s; then: %w", stopped.Step, stopped.Err.Error(), err)
	}
	return report, fmt.Errorf("%w; %s", stopped.Err, outcome)
}

// noneExchanged reports whether all members have the dirs that they had before the run.
func noneExchanged(states map[string]State) bool {
	for _, s := range states {
		if s.Place != PlaceOld {
			return false
		}
	}
	return true
}
