package restore_test

import (
	"context"

	"github.com/requorum/requorum/restore"
)

// options are all that a test can change: the shared options, and the request of whichever operation it calls.
type options struct {
	restore.Options
	restore.Request
	DiscardWrites, WithoutHold, PruneUnproven bool
}

// A restorer calls each operation with its part of the options, so that a test can interrupt, repeat and undo a run
// with the same changes.
type restorer struct {
	*restore.Restorer
	restore.Request
	rollback restore.RollbackRequest
	prune    restore.PruneRequest
}

func newRestorer(o options) (*restorer, error) {
	r, err := restore.New(o.Options)
	return &restorer{
		Restorer: r, Request: o.Request,
		rollback: restore.RollbackRequest{DiscardWrites: o.DiscardWrites, WithoutHold: o.WithoutHold},
		prune:    restore.PruneRequest{DiscardWrites: o.DiscardWrites, PruneUnproven: o.PruneUnproven},
	}, err
}

func (r *restorer) Run(ctx context.Context) (restore.Report, error) {
	return r.Restorer.Run(ctx, r.Request)
}

func (r *restorer) Plan(ctx context.Context) (restore.Plan, error) {
	return r.Restorer.Plan(ctx, r.Request)
}

func (r *restorer) RunLive(ctx context.Context) (restore.Report, error) {
	return r.Restorer.RunLive(ctx, r.Request)
}

func (r *restorer) Rollback(ctx context.Context, run string) (restore.Report, error) {
	q := r.rollback
	q.Run, q.Rebuild, q.Review = run, r.Rebuild, r.Review
	return r.Restorer.Rollback(ctx, q)
}

func (r *restorer) ReplaceMember(ctx context.Context, name string) (restore.Report, error) {
	return r.Restorer.ReplaceMember(ctx, r.replacement(name))
}

func (r *restorer) PlanReplace(ctx context.Context, name string) (restore.Plan, error) {
	return r.Restorer.PlanReplace(ctx, r.replacement(name))
}

func (r *restorer) replacement(name string) restore.ReplaceRequest {
	return restore.ReplaceRequest{Member: name, ReplaceHealthy: r.ReplaceHealthy, Fenced: r.Fenced,
		OtherCluster: r.OtherCluster, Resume: r.Resume, TakeOver: r.TakeOver, Review: r.Review}
}

func (r *restorer) Prune(ctx context.Context, run string, dryRun bool) ([]restore.Kept, error) {
	q := r.prune
	q.Run, q.DryRun = run, dryRun || r.DryRun
	return r.Restorer.Prune(ctx, q)
}
