package restore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/requorum/requorum/internal/message"
)

// RunLive restores the backup that At names on a cluster that serves, and adds all that is written until the stop. It
// keeps Patroni's primaries writable meanwhile. Report and errors are those of [Restorer.Run].
//
// A run that fails before the stop is undone. If the later writes cannot be added after the stop, the members are
// restored from their own disks, and the error comes with a complete report. After any other failure that leaves etcd
// down, the run is continued once. [Restorer.Run] and [Restorer.Rollback] continue and undo an interrupted run.
func (r *Restorer) RunLive(ctx context.Context, q Request) (Report, error) {
	if err := q.check(&r.Options); err != nil {
		return Report{}, err
	}

	run := r.begin(intent{Request: q})
	run.isLive = true
	report, err := run.restore(ctx)
	if stopped, ok := errors.AsType[*Stopped](err); ok {
		report, err = r.recoverLive(ctx, q, report, stopped)
	}
	report.Times = run.Progress.take()
	return report, err
}

// recoverLive brings the cluster back into service after a live drill has stopped.
func (r *Restorer) recoverLive(ctx context.Context, q Request, report Report, stopped *Stopped) (Report, error) {
	again := &Restorer{Options: r.Options}
	q.Confirm, q.Askable = nil, nil // the question about the drill covers its end
	var outcome string
	var err error
	switch stopped.Step {
	case StepPrepare, StepStage, stepRehearse, stepFailsafe:
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		_, err = again.begin(intent{Request: q}).rollback(ctx, stopped.Run)
		outcome = "etcd was not stopped, and the run is undone"
	case StepStop, stepCatchUp, StepGate, StepExchange, StepAllow, StepStart:
		if ctx.Err() != nil {
			return report, stopped
		}
		var continued Report
		q.At, q.Resume = "", true
		if continued, err = again.Run(ctx, q); continued.Run != "" {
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

// LiveWarnings returns what the plan of [Restorer.RunLive] would say about the configured agents whose primary cannot
// be kept. It changes nothing.
func (r *Restorer) LiveWarnings(ctx context.Context) ([]message.Finding, error) {
	checks, _, err := r.begin(intent{}).agentSet.checkPrimaries(ctx, r.Agents, nil)
	return checks, err
}
