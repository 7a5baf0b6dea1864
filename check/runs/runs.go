// Package runs manages what past runs leave behind: their records, the warnings that an operator must acknowledge, and
// the old data dirs. Its names can change.
package runs

import (
	"context"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// List returns the last runs since a time, oldest first, and the number of earlier ones since then. last can be 0 for
// all. Stores that do not respond cause a warning.
func List(ctx context.Context, c *cluster.Cluster, since time.Time, last int) (_ []catalog.Run, earlier int, _ error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return nil, 0, err
	}
	records := repo.ListRecords(ctx, since)
	all := records.Runs()
	if last > 0 {
		earlier = max(0, len(all)-last)
	}
	runs, err := records.ReadAcknowledged(ctx, all[earlier:])
	if err != nil {
		c.Note("warning: runs of %s: %v", c.Settings.Name, err)
	}
	return runs, earlier, nil
}

// FindUnfinished returns the restore that the hosts remember as unfinished, or nil. Hosts that do not respond
// cause a warning.
func FindUnfinished(ctx context.Context, c *cluster.Cluster) (*restore.HostRun, error) {
	if !c.Restorable() {
		return nil, c.NoPods
	}
	r, err := c.Restorer(ctx, cluster.RestoreRequest{})
	if err != nil {
		return nil, err
	}
	last, err := r.Latest(ctx)
	if err != nil {
		c.Note("warning: what the hosts of %s remember: %v", c.Settings.Name, err)
	}
	if last == nil || last.Ended {
		return nil, nil
	}
	return last, nil
}
