package check

import (
	"context"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// ForDrill are the [cluster.DrillChecks] of a cluster.
type ForDrill struct {
	Cluster     *cluster.Cluster
	IsScheduled bool // the service runs the drill
}

// Readiness answers whether a restore would work today, and stores the answer.
func (d ForDrill) Readiness(ctx context.Context) *diagnosis.Readiness {
	if d.IsScheduled {
		return ScheduledReadiness(ctx, d.Cluster)
	}
	return Readiness(ctx, d.Cluster)
}

// StoredUntil is [Target.StoredUntil].
func (d ForDrill) StoredUntil(ctx context.Context) catalog.Moment {
	return TargetOf(d.Cluster).StoredUntil(ctx)
}

// CurrentReadiness returns the stored readiness of a cluster, with the failures that show now without a login. It is
// nil if there is none, or if no store can be read.
func CurrentReadiness(ctx context.Context, c *cluster.Cluster, repo *repository.Repository) *diagnosis.Readiness {
	t := TargetOf(c)
	// The caller lists the stores, too.
	last, _ := t.LastReadiness(ctx, t.ReadinessProbe(ctx, repo, history.Load(ctx, repo)))
	return last
}
