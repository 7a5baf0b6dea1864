package main

import (
	"context"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/etcd/trial"
	"github.com/requorum/requorum/internal/upkeep/safetycopy"
	"github.com/requorum/requorum/restore"
)

// sweep removes plain databases that dead processes left in the spool directory. Commands that can resume a run do this
// themselves, because they may need its database.
func (a *app) sweep(ctx context.Context, dir string) {
	if a.resumes {
		return
	}
	trial.Sweep(dir)
	safetycopy.Sweep(ctx, dir, now())
	restore.Sweep(dir, a.log())
	drills.Sweep(ctx, dir, a.log())
}
