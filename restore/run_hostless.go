package restore

import (
	"context"
	"errors"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
)

// hostlessRun has what is left of a restore when a person has written the data dirs, and has started etcd. It needs no
// journal, because every step can be repeated.
var hostlessRun = runKind{steps: []*stepDefinition{&proveStep, &agentsStep, &recordStep}}

var recordStep = stepDefinition{
	kind: StepEnd,
	does: "record the restore in the stores, if this machine may write and sign",
	run:  withoutDetail((*execution).recordHostless),
}

// recordWait limits the wait for a store that may not take the record. The restore is complete without it.
const recordWait = 30 * time.Second

// executeHostless takes the steps of [hostlessRun], and returns the report.
func (x *execution) executeHostless(ctx context.Context) (Report, error) {
	ctx = waitInFull(ctx)
	etcd.ForgetLogins(ctx) // a person starts the members on the new data
	if n := x.narrator(); n != nil {
		n.Begin(x.plan.shown(), x.resumed)
	}

	if x.plan.holdsAgents() {
		x.Progress.Say("      you can interrupt this command and repeat it, also with further flags")
	}

	for i := range x.plan.Steps {
		err := x.runStep(ctx, &x.plan.Steps[i])
		if errors.Is(err, ErrAgents) {
			err = &message.Error{Err: err, Offer: message.Of(message.Repeat().Noting("continues to wait"))}
		}
		if err != nil {
			return x.report(err), err
		}
	}
	return x.outcome()
}

// recordHostless opens the new line, takes its first backup, and writes the record. If the stores refuse the line, the
// report says so, and the run still succeeds.
func (x *execution) recordHostless(ctx context.Context) error {
	if x.Repository == nil {
		return nil
	}

	limited, cancel := context.WithTimeout(ctx, recordWait)
	defer cancel()
	if err := x.openLine(limited); err != nil {
		x.unrecorded = err.Error()
		return context.Cause(ctx)
	}

	x.releaseEarlierHolds(ctx)
	if x.Backup != nil {
		if _, err := x.firstBackup(ctx); err != nil {
			return err
		}
	}
	x.writeRecord(ctx)
	return nil
}
