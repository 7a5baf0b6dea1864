package setup

import (
	"context"
	"slices"

	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/text/advice"
)

// This file is about the backups that the stores had before init.

const firstTryQuestion = `The store already has one backup of this cluster.
Should this setup also manage that backup?
  If yes, it is listed with the new ones, and may be deleted after a day.
  If no, it is listed separately, and never deleted.
Manage it?`

// askForName returns the name of a cluster that the command line has not named. That of an earlier backup needs a
// person's consent, because the retention of the configuration then deletes the backup.
func askForName(ctx context.Context, env *wiring.Env, found *setup.Cluster, f initFlags) (string, error) {
	if !findUnnamedBackups(ctx, env, f.Stores).IsFirstTry(found) {
		return config.FoundCluster, nil
	}

	agrees, err := askYes(ctx, env.App, firstTryQuestion)
	if agrees {
		return config.DefaultCluster, err
	}
	return config.FoundCluster, err
}

// findUnnamedBackups returns the backups that flags have taken without a name. It returns the zero value if the stores
// cannot be read, or have backups of an earlier init.
func findUnnamedBackups(ctx context.Context, env *wiring.Env, urls []string) setup.FlagBackups {
	cfg, err := config.FromFlags(config.Flags{Stores: urls})
	if err != nil {
		return setup.FlagBackups{}
	}
	t, err := env.TargetIn(cfg, config.DefaultCluster)
	if err != nil {
		return setup.FlagBackups{}
	}

	paths, err := setup.StoredPaths(ctx, cfg, t.Cluster)
	if err != nil || slices.Contains(paths, config.FoundCluster) {
		return setup.FlagBackups{}
	}
	return findFlagBackups(ctx, t)
}

func findFlagBackups(ctx context.Context, t *wiring.Target) setup.FlagBackups {
	repo, err := t.Repository(ctx)
	if err != nil {
		return setup.FlagBackups{} // the first backup reports that
	}
	return setup.FindFlagBackups(ctx, repo)
}

// warnOfEarlierJob warns if a job without a configuration may still back up a configured cluster.
func warnOfEarlierJob(ctx context.Context, env *wiring.Env, name string) {
	t, err := env.Target(name)
	if err != nil {
		return
	}

	sharesBackups := len(t.Cluster.Signers) > 0 && findFlagBackups(ctx, t).MayBeScheduled
	if sharesBackups || hasUnnamedJob(ctx, t) {
		env.PrintNote("warning: earlier backups of this etcd were taken without a configuration. If a cron job or " +
			"serve still takes such backups, stop that job, because this setup replaces it")
	}
}

// hasUnnamedJob reports whether a job may back up the etcd of t as the cluster default.
func hasUnnamedJob(ctx context.Context, t *wiring.Target) bool {
	repo := wiring.UnnamedRepository(ctx, t)
	if repo == nil {
		return false
	}
	unnamed := setup.FindFlagBackups(ctx, repo)
	if !unnamed.MayBeScheduled {
		return false
	}

	client, err := t.Dial()
	if err != nil {
		return false
	}
	defer client.Close()
	return unnamed.AreOf(setup.AskFingerprint(ctx, client))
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
