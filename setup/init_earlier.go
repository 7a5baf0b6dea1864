package setup

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/names"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// This file is about the backups that the stores had before init.

// chooseName lets the operator name the cluster if the stores have backups under other names. It can also set the path.
func (r *initRun) chooseName(ctx context.Context) error {
	cfg, err := config.FromFlags(config.Flags{Cluster: r.Name, Stores: r.Stores})
	if err != nil {
		return err
	}
	place, err := r.session.Of(cfg, cfg.Clusters[r.Name]).OpenPlace(ctx)
	if err != nil {
		return err
	}
	stored := place.ListChoices(ctx)
	if len(stored) == 0 {
		return nil
	}

	answer, err := r.ask.ChooseName(ctx, stored)
	switch {
	case err != nil:
		return err
	case config.IsName(answer):
		r.Name = answer
	case slices.ContainsFunc(stored, func(n names.StoredName) bool { return n.Path == answer }):
		r.Name, _ = cluster.ArgumentsFor(answer)
		r.Path = answer
	default:
		return message.Usage("nothing was written: %q is no name for a cluster: use letters, digits, - and _", answer)
	}
	return nil
}

// protectEarlierBackups protects the backups of the cluster from the retention if none of them is from a configuration
// yet.
func (r *initRun) protectEarlierBackups(ctx context.Context) error {
	c, err := r.open()
	if err != nil {
		return err
	}
	repo, err := c.Repository(ctx)
	if err != nil {
		return err
	}

	// A store that fails is reported by the first backup. If it is unknown who took a backup, it is protected.
	h := history.Load(ctx, repo)
	if configured, _ := new(backup.RetentionOwner).FindConfigured(ctx, h); configured != nil {
		return nil
	}
	backups := slices.DeleteFunc(slices.Clone(h.Snaps), func(b catalog.Snapshot) bool { return b.Imported })
	if len(backups) == 0 {
		return nil
	}

	var marking errgroup.Group
	marking.SetLimit(8)
	for _, b := range backups {
		marking.Go(func() error {
			mark := catalog.BackupMark{Kind: catalog.MarkKeep, Backup: b.ID}
			return repo.PutMark(ctx, mark, "protected by init, because it was taken before the configuration", b.Stores...)
		})
	}
	if err := marking.Wait(); err != nil {
		return fmt.Errorf("protect the earlier backups of %s, which the new retention would delete: %w", r.Name, err)
	}

	release := message.Call(r.session.CommandLine.Complete).Mention("keep", "--release", r.Name, "ID")
	r.note("found %s of this etcd. Retention deletes none of them until you run `%s` for each. %s",
		catalog.Count(len(backups), "earlier backup"), release, adviseEarlierJob(c.Settings))
	return nil
}

// adviseEarlierJob returns what to do about a job that has written backups of this etcd without the configuration.
func adviseEarlierJob(cl *config.Cluster) string {
	if len(cl.Recipients) > 0 {
		return "From now on, a cron job or serve with --store is refused unless it encrypts, so start the new backups now."
	}
	return "If a cron job or serve with --store still runs, stop it as soon as the new backups are taken."
}
