package setup

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/storage/catalog"
)

// This file is about the backups that the stores had before init.

// initCluster is the name that init gives a cluster. Backups by flags have [config.DefaultCluster].
const initCluster = "etcd"

const earlierBackupsQuestion = `The store already has %s of this cluster.
Should this setup also manage the existing backups?
  If yes, they are listed with the new ones, and deleted when they get old.
  If no, they are listed separately, and never deleted.
Manage them?`

// askForName returns the name of a cluster that the command line has not named. That of its earlier backups needs a
// person's consent, because the retention of the configuration then deletes them.
func askForName(ctx context.Context, env *wiring.Env, found *setup.Cluster, f initFlags) (string, error) {
	earlier := countEarlierBackups(ctx, env, found, f)
	if earlier == 0 {
		return initCluster, nil
	}

	agrees, err := askYes(ctx, env.App, fmt.Sprintf(earlierBackupsQuestion, catalog.Count(earlier, "backup")))
	if agrees {
		return config.DefaultCluster, err
	}
	return initCluster, err
}

// countEarlierBackups returns how many backups of a cluster were taken by flags, if a new configuration can continue
// them. It returns 0 if that is unknown.
func countEarlierBackups(ctx context.Context, env *wiring.Env, found *setup.Cluster, f initFlags) int {
	cfg, err := config.FromFlags(config.Flags{Stores: f.Stores})
	if err != nil {
		return 0
	}
	t, err := env.TargetIn(cfg, config.DefaultCluster)
	if err != nil {
		return 0
	}

	paths, err := setup.StoredPaths(ctx, cfg, t.Cluster)
	if err != nil || slices.Contains(paths, initCluster) {
		return 0
	}

	repo, err := t.Repository(ctx)
	if err != nil {
		return 0
	}
	return found.CountPlainBackups(ctx, repo)
}

// noteOtherBackups prints how to see the clusters in the stores that the new configuration lacks, such as that of
// earlier backups by flags. urls are the stores, if flags or an answer have named them.
func noteOtherBackups(ctx context.Context, env *wiring.Env, name string, urls []string) {
	cfg, err := env.Load()
	if err != nil || cfg.Clusters[name] == nil || len(urls) == 0 {
		return
	}

	paths, _ := setup.StoredPaths(ctx, cfg, cfg.Clusters[name]) // this is only a hint
	others := slices.DeleteFunc(paths, func(path string) bool {
		return slices.ContainsFunc(cfg.Sorted(), func(cl *config.Cluster) bool { return cl.Path == path })
	})
	if len(others) == 0 {
		return
	}

	found := "The store also has backups of other clusters."
	if slices.Contains(others, config.DefaultCluster) {
		found = `The store also has earlier backups, under the cluster name "default".`
	}

	list := advice.RunGlobal("list").With(advice.Each("--store", urls...)...)
	env.PrintNote("%s To see them:\n  %s", found, list)
}
