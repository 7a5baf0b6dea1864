package main

import (
	"context"
	"time"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/trial"
	"github.com/requorum/requorum/restore"
)

// sweepEvery is the interval in which serve sweeps the spool.
const sweepEvery = time.Minute

// sweep removes plain databases that dead processes left in the spool directory. Commands that can resume a run do this
// themselves, because they may need its database.
func (a *app) sweep(ctx context.Context, dir string) {
	if a.resumes {
		return
	}
	trial.Sweep(dir)
	restore.Sweep(dir, a.log())
	drills.Sweep(ctx, dir, a.log())
}

// sweepRegularly sweeps the spool until ctx ends.
func (a *app) sweepRegularly(ctx context.Context, dir string) {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			a.sweep(ctx, dir)
		}
	}
}
