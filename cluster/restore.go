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
	r.At, r.ChecksLaterWrites = r.point(), true

	ctx, end := WaitOnce(ctx)
	defer end()
	target, restorer, err := c.prepareRestore(ctx, r, op)
	if err != nil {
		return result, err
	}
	if r.Plan {
		result.Plan, err = restorer.Plan(ctx)
		return result, err
	}

	result.Report, err = restorer.Run(target.WaitWhileBusy(ctx))
	if result.Report.OK && r.Members != "" {
		c.Note("%s is not configured yet: add it to the configuration, with the members of %s and stores: [%s], "+
			"so that it is backed up from now on", r.As, r.Members, strings.Join(target.Settings.Stores, ", "))
	}
	return result, err
}

// Rollback undoes a run, as [restore.Restorer.Rollback] does.
func (c *Cluster) Rollback(ctx context.Context, r RollbackRequest, op RestoreOperator) (result RunResult, err error) {
	ctx, end := WaitOnce(ctx)
	defer end()
	_, restorer, err := c.prepareRestore(ctx, r.RestoreRequest, op)
	if err != nil {
		return result, err
	}
	if !r.Plan {
		result.Report, err = restorer.Rollback(ctx, r.Run)
		return result, err
	}

	restorer.DryRun = true
	restorer.Confirm = func(_ context.Context, plan restore.Plan) (bool, error) {
		result.Plan = plan
		return false, nil
	}
	if _, err := restorer.Rollback(ctx, r.Run); !errors.Is(err, restore.ErrDeclined) {
		return result, err
	}
	return result, nil
}

// ReplaceMember replaces one lost member while the others serve, as [restore.Restorer.ReplaceMember] does.
func (c *Cluster) ReplaceMember(ctx context.Context, r ReplaceRequest, op RestoreOperator) (result RunResult,
	err error) {
	if err := c.RefuseUnknownMember(r.Member, r.Member); err != nil {
		return result, err
	}
	if r.ReplaceHealthy != "" && r.ReplaceHealthy != r.Member {
		return result, message.Usage("--replace-healthy %s: the member to replace is %s", r.ReplaceHealthy, r.Member)
	}

	ctx, end := WaitOnce(ctx)
	defer end()
	c.SayAsking()
	c.AskAhead(ctx)
	common := r.RestoreRequest
	common.ReplaceHealthy = "" // of a restore it is the cluster's name
	restorer, err := c.restorerFor(ctx, common, op)
	if err != nil {
		return result, err
	}

	restorer.ReplaceHealthy = r.ReplaceHealthy
	if r.Plan {
		result.Plan, err = restorer.PlanReplace(ctx, r.Member)
	} else {
		result.Report, err = restorer.ReplaceMember(ctx, r.Member)
	}
	return result, err
}

// prepareRestore returns the restorer of a restore or a rollback, and the cluster that it builds: c, or that of As.
func (c *Cluster) prepareRestore(ctx context.Context, r RestoreRequest, op RestoreOperator) (*Cluster,
	*restore.Restorer, error) {
	if c.IsByFlags() {
		return nil, nil, c.RefuseWithoutHosts()
	}
	target, err := c.elsewhere(ctx, &r)
	if err != nil {
		return nil, nil, err
	}
	if err := target.Spool().Ready(0); err != nil {
		return nil, nil, err
	}

	target.SayAsking()
	target.AskAhead(ctx)
	if err := target.applyGone(ctx, &r); err != nil {
		return nil, nil, err
	}
	restorer, err := target.restorerFor(ctx, r, op)
	return target, restorer, err
}

// restorerFor returns the restorer of a request, which shows its run to the operator, and asks what is not answered.
func (c *Cluster) restorerFor(ctx context.Context, r RestoreRequest, op RestoreOperator) (*restore.Restorer, error) {
	r.Progress = op.Watch(c)
	if !r.Yes {
		r.Confirm = op.Confirm
	}
	if !r.Yes && !r.Plan {
		r.Askable = op.CheckAskable
	}
	return c.Restorer(ctx, r)
}
