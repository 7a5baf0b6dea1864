package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// An ExpireRequest configures [Cluster.Expire]. The zero value applies the retention.
type ExpireRequest struct {
	DryRun        bool
	AtOnce        bool // delete what is marked, or would be marked, without delay
	Yes           bool // AtOnce needs no confirmation
	AcceptUnusual bool // see [backup.ExpireOptions]
}

// An ExpireOperator follows an expiry.
type ExpireOperator interface {
	// ShowNoRetention is called before anything changes, if the cluster has no retention.
	ShowNoRetention()
	// ConfirmDeletion returns nil if this number of backups may be deleted without delay.
	ConfirmDeletion(ctx context.Context, backups int) error
}

// Expire applies the cluster's retention, as [backup.Expire] does. It refuses flags for the backups of a configuration,
// and an expiry that looks like a mistake. The report is nil if it has refused, or could not begin. With an error, the
// report has what was done.
//
// op can be nil. AtOnce then needs Yes.
func (c *Cluster) Expire(ctx context.Context, r ExpireRequest, op ExpireOperator) (*backup.ExpiryReport, error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.refuseConfigured(ctx, repo, new(backup.RetentionOwner)); err != nil {
		return nil, err
	}
	if others := c.AdviseOtherClusters(ctx); others != "" {
		return nil, message.Usage("there is no backup of %s; %s", c.Settings.Name, others)
	}

	policy, isConfigured := c.Settings.Policy()
	if !isConfigured && op != nil {
		op.ShowNoRetention()
	}
	o := c.expireOptions(repo)
	o.AcceptUnusual = r.AcceptUnusual
	if r.AtOnce {
		o.DeleteAfter = 0
	}
	if r.AtOnce && !r.DryRun && !r.Yes {
		if err := c.confirmDeletion(ctx, policy, o, op); err != nil {
			return nil, err
		}
	}

	result, err := backup.Expire(ctx, policy, r.DryRun, o)
	if errors.Is(err, backup.ErrUnusual) {
		return nil, c.refuseUnusual(ctx, err)
	}
	return new(backup.NewExpiryReport(result, r.DryRun)), err
}

// ApplyRetention is [Cluster.Expire] as the run of the service with this ID. The service has opened the repository, and
// has asked [Cluster.RefuseUnlessAdopted]. An expiry that looks like a mistake is a [backup.ErrUnusual].
func (c *Cluster) ApplyRetention(ctx context.Context, repo *repository.Repository, run string) (backup.Expiry, error) {
	o := c.expireOptions(repo)
	o.ID = run
	policy, _ := c.Settings.Policy()
	return backup.Expire(ctx, policy, false, o)
}

func (c *Cluster) expireOptions(repo *repository.Repository) backup.ExpireOptions {
	o := backup.ExpireOptions{
		Repository: repo, ClusterID: c.Configured().RunningID, OtherCluster: c.describeOtherCluster, Cautious: true,
		Spool: c.Spool(), ChangesFor: c.Settings.ChangesFor(),
		Version: c.Session.Version, Host: Hostname(), User: DescribeUser(), Log: c.Log(),
	}
	if c.Settings.Retention != nil {
		o.DeleteAfter = time.Duration(c.Settings.Retention.DeleteAfter)
	}
	return o
}

// describeOtherCluster returns why the configured cluster may differ from the cluster of the newest backup, with
// advice, or "".
func (c *Cluster) describeOtherCluster(ctx context.Context, h *history.History) string {
	findings := c.Configured().CompareRunning(ctx, h)
	if len(findings) == 0 {
		return ""
	}
	return findings[0].What + "; " + findings[0].Advice(c.Settings.Name)
}

// confirmDeletion asks before backups are deleted without delay. If no backup would be deleted, it does not ask.
func (c *Cluster) confirmDeletion(ctx context.Context, policy catalog.Policy, o backup.ExpireOptions,
	op ExpireOperator) error {
	plan, err := backup.Expire(ctx, policy, true, o)
	if err != nil {
		return err
	}
	if len(plan.Unusual) > 0 && !o.AcceptUnusual {
		return c.refuseUnusual(ctx, &backup.UnusualError{Findings: plan.Unusual})
	}

	switch leaving := backup.NewExpiryReport(plan, true).Leaving(); {
	case leaving == 0:
		return nil
	case op == nil:
		return restore.ErrDeclined
	default:
		return op.ConfirmDeletion(ctx, leaving)
	}
}

func (c *Cluster) refuseUnusual(ctx context.Context, err error) error {
	plan := message.Mention(ctx, "expire", c.Settings.Name, "--plan")
	return agents.Refusal{
		What: err.Error(),
		Risk: "backups that are needed may be deleted; " + plan + " shows which",
	}.Offering(message.Repeat(message.Switch("--accept-unusual")).Losing("the backups that --plan shows"))
}
