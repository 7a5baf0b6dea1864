package runs

import (
	"context"

	"github.com/requorum/requorum/cluster"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// A PruneRequest selects old data dirs, and allows what may be removed.
type PruneRequest struct {
	Run  string // whose dirs are removed; empty for all runs
	Plan bool   // only returns the dirs

	DiscardWrites bool // dirs with writes that no backup has are not saved first
	Unproven      bool // also those of runs that did not end well, and that no one has acknowledged
}

// Prune removes the old data dirs that runs have kept, and returns them, as [restore.Restorer.Prune] does.
func Prune(ctx context.Context, c *cluster.Cluster, r PruneRequest) ([]restore.Kept, error) {
	restorer, err := c.Restorer(ctx, cluster.RestoreRequest{})
	if err != nil {
		return nil, err
	}
	o, err := c.ImportOptions(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range c.Settings.Members { // the replay of a raft log leaves other members in the database
		o.Saved.Members = append(o.Saved.Members, catalog.Member{Name: m.Name, PeerURLs: []string{string(m.PeerURL)},
			ClientURLs: []string{string(m.ClientURL)}})
	}

	q := restore.PruneRequest{Run: r.Run, DryRun: r.Plan, DiscardWrites: r.DiscardWrites, PruneUnproven: r.Unproven,
		Save: backup.StoreSafetyCopyWith(o)}
	q.Unproven = func(ctx context.Context, run string) (string, error) {
		repo, err := c.Repository(ctx)
		if err != nil {
			return "", err
		}
		return check.Unacknowledged(ctx, repo, run), nil
	}
	return restorer.Prune(ctx, q)
}
