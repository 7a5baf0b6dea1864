package cluster

import (
	"context"
	"errors"
	"strings"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
)

// A RestoreOperator sees and confirms a run that changes the members.
type RestoreOperator interface {
	// Watch returns where the run on a cluster is shown. It is called once, before the other methods. With As, the
	// cluster is the new one.
	Watch(*Cluster) restore.Progress
	// CheckAskable returns an error if no one could answer Confirm. It is called before anything is fetched, with a plan
	// that has only its kind and its members.
	CheckAskable(restore.Plan) error
	// Confirm shows a plan, and asks whether to execute it. A yes also gives up the unreported nodes of its gate.
	// A request with Yes calls neither this method nor CheckAskable, and gives nothing up.
	Confirm(context.Context, restore.Plan) (bool, error)
}

// A RunResult has the plan of a request with Plan, and otherwise the report. Each is valid also beside an error, as far
// as it is filled.
type RunResult struct {
	Plan   restore.Plan
	Report restore.Report
}

// Restore rebuilds the cluster on its hosts, or continues an unfinished restore. The errors are those of
// [restore.Restorer.Run].
func (c *Cluster) Restore(ctx context.Context, r RestoreRequest, op RestoreOperator) (result RunResult, err error) {
	if err := r.ValidatePoint(); err != nil {
		return result, err
	}
	r.At, r.checksLaterWrites = r.point(), true

	ctx, end := WaitOnce(ctx)
	defer end()
	run, err := c.prepareRestore(ctx, r, op)
	if err != nil {
		return result, err
	}
	if r.Plan {
		result.Plan, err = run.restorer.Plan(ctx, run.request)
		return result, err
	}

	result.Report, err = run.restorer.Run(run.target.waitWhileBusy(ctx), run.request)
	if result.Report.OK && r.Members != "" {
		c.Note("%s is not configured yet: add it to the configuration, with the members of %s and stores: [%s], "+
			"so that it is backed up from now on", r.As, r.Members, strings.Join(run.target.Settings.Stores, ", "))
	}
	return result, err
}

// Rollback undoes a run, as [restore.Restorer.Rollback] does.
func (c *Cluster) Rollback(ctx context.Context, r RollbackRequest, op RestoreOperator) (result RunResult, err error) {
	ctx, end := WaitOnce(ctx)
	defer end()
	run, err := c.prepareRestore(ctx, RestoreRequest{RebuildRequest: r.RebuildRequest}, op)
	if err != nil {
		return result, err
	}

	q := restore.RollbackRequest{Run: r.Run, DiscardWrites: r.DiscardWrites, WithoutHold: r.WithoutHold,
		Rebuild: run.request.Rebuild, Review: run.request.Review}
	if !r.Plan {
		result.Report, err = run.restorer.Rollback(ctx, q)
		return result, err
	}

	q.DryRun = true
	q.Confirm = func(_ context.Context, plan restore.Plan) (bool, error) {
		result.Plan = plan
		return false, nil
	}
	if _, err := run.restorer.Rollback(ctx, q); !errors.Is(err, restore.ErrDeclined) {
		return result, err
	}
	return result, nil
}

// ReplaceMember replaces one lost member while the others serve, as [restore.Restorer.ReplaceMember] does.
func (c *Cluster) ReplaceMember(ctx context.Context, r ReplaceRequest, op RestoreOperator) (result RunResult,
	err error) {
	if err := c.refuseUnknownMember(r.Member, r.Member); err != nil {
		return result, err
	}
	if r.ReplaceHealthy != "" && r.ReplaceHealthy != r.Member {
		return result, message.Usage("--replace-healthy %s: the member to replace is %s", r.ReplaceHealthy, r.Member)
	}

	ctx, end := WaitOnce(ctx)
	defer end()
	c.beginAsking(ctx, r.RunRequest)
	run, err := c.prepareRun(ctx, RestoreRequest{RunRequest: r.RunRequest}, op)
	if err != nil {
		return result, err
	}

	q := restore.ReplaceRequest{Member: r.Member, ReplaceHealthy: r.ReplaceHealthy, Fenced: r.Fenced,
		OtherCluster: r.OtherCluster, Resume: r.Resume, TakeOver: r.TakeOver, Review: run.request.Review}
	if r.Plan {
		result.Plan, err = run.restorer.PlanReplace(ctx, q)
	} else {
		result.Report, err = run.restorer.ReplaceMember(ctx, q)
	}
	return result, err
}

// prepareRestore prepares a restore or a rollback. Its target is c, or the cluster of As.
func (c *Cluster) prepareRestore(ctx context.Context, r RestoreRequest, op RestoreOperator) (*preparedRun, error) {
	if c.IsByFlags() {
		return nil, c.refuseWithoutHosts()
	}
	target, err := c.elsewhere(ctx, &r)
	if err != nil {
		return nil, err
	}
	if err := target.Spool().Ready(0); err != nil {
		return nil, err
	}

	target.beginAsking(ctx, r.RunRequest)
	if err := target.applyGone(ctx, &r); err != nil {
		return nil, err
	}
	return target.prepareRun(ctx, r, op)
}

// beginAsking announces and begins the wait for the machines, the agents and the stores, unless a repair has done so.
func (c *Cluster) beginAsking(ctx context.Context, r RunRequest) {
	if !r.ByRepair {
		c.SayAsking()
		c.AskAhead(ctx)
	}
}
