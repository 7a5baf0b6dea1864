package setup

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/names"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// This file is about the backups that the stores had before init.

// adviseEarlierJob returns what to do about a job that has written backups of this etcd without the configuration.
func adviseEarlierJob(t *wiring.Target) string {
	if len(t.Settings.Recipients) > 0 {
		return "From now on, a cron job or serve with --store is refused unless it encrypts, so start the new backups now."
	}
	return "If a cron job or serve with --store still runs, stop it as soon as the new backups are taken."
}

// chooseName returns the name for a cluster that the command line has not named. It can also set the path in f.
func chooseName(ctx context.Context, env *wiring.Env, f *initFlags) (string, error) {
	cfg, err := config.FromFlags(config.Flags{Cluster: config.FoundCluster, Stores: f.Stores})
	if err != nil {
		return "", err
	}
	place, err := env.Of(cfg, cfg.Clusters[config.FoundCluster]).OpenPlace(ctx)
	if err != nil {
		return "", err
	}

	stored := place.ListChoices(ctx)
	switch {
	case len(stored) == 0:
		return config.FoundCluster, nil
	case !cli.IsTerminal(env.In):
		return "", wiring.RefuseNameless(env, stored)
	}

	question := "The store has backups of:\n"
	for _, n := range stored {
		question += fmt.Sprintf("  %s: %s\n", message.SafeLine(n.Path), n.Describe(cli.Now()))
	}
	question += "If one of them is this etcd, type its name: under a second name, a restore can miss the newest writes.\n"
	answer, err := env.Ask(ctx, question+"That name, or a new one: ")
	if err != nil || config.IsName(answer) {
		return answer, err
	}
	if !slices.ContainsFunc(stored, func(n names.StoredName) bool { return n.Path == answer }) {
		return "", message.Usage("nothing was written: %q is no name for a cluster: use letters, digits, - and _", answer)
	}
	name, _ := cluster.ArgumentsFor(answer)
	f.Path = answer
	return name, nil
}

// protectAdopted protects the backups of a cluster from the retention if none of them is from a configuration yet.
func protectAdopted(ctx context.Context, env *wiring.Env, name string) error {
	t, err := env.Target(name)
	if err != nil {
		return err
	}
	repo, err := t.Repository(ctx)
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
		return fmt.Errorf("protect the earlier backups of %s, which the new retention would delete: %w", name, err)
	}
	env.PrintNote("found %s of this etcd. Retention deletes none of them until you run `%s` for each. %s",
		catalog.Count(len(backups), "earlier backup"), t.Mention("keep", "--release", name, "ID"), adviseEarlierJob(t))
	return nil
}
