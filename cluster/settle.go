package cluster

import (
	"context"
	"time"

	"github.com/requorum/requorum/cluster/missed"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// SettleMissed records which of the writes that a restore has missed are in the cluster now. check reports the others.
func (c *Cluster) SettleMissed(ctx context.Context, repo *repository.Repository) {
	stored := history.Load(ctx, repo)
	// The cluster of a restore looks unrecorded until the run opens its line, which it does before it ends its hold.
	if len(stored.Holds) > 0 {
		return
	}
	running := c.Configured().Relate(ctx, stored, nil)
	if !missed.IsOwnHistory(running, stored.Lines) {
		return
	}

	finder := &history.Finder{History: stored, Now: time.Now(), Create: c.Spool().Create, Progress: progress.Discard{}}
	defer finder.Close()
	comparer := missed.Comparer{Cluster: c.Configured(), Settles: true}
	if len(c.Settings.Agents) > 0 {
		comparer.Agents = c.AllAgents
	}
	open, _ := missed.Read(ctx, repo, stored, running) // what cannot be read stays open
	comparer.Compare(ctx, repo, finder, open)
}

// settleAfterBackup is [Cluster.SettleMissed] for the cluster of a new backup, before clients change the keys that
// prove the writes.
func (c *Cluster) settleAfterBackup(ctx context.Context, repo *repository.Repository, m catalog.Manifest) {
	if c.Settings.IsOutOfReach() || m.Revision < catalog.RestoreRaise {
		return
	}

	h := history.Load(ctx, repo)
	if line, _ := h.Line(m.Line); h.LinesErr == nil && line.Sight != nil {
		c.SettleMissed(ctx, repo)
	}
}
