package wiring

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// This file is about a cron job or serve from before init. It names no cluster, so it stores the same etcd as default,
// where the configuration does not look.

// unnamedWait limits the search for such backups, which must not delay a restore.
const unnamedWait = 3 * time.Second

// UnnamedRepository returns the backups of the cluster default in the stores of t. It returns nil if the configuration
// has them as a cluster of its own, or if no store is known to have any.
func UnnamedRepository(ctx context.Context, t *Target) *repository.Repository {
	hasDefaultPath := func(cl *config.Cluster) bool { return cl.Path == config.DefaultCluster }
	if slices.ContainsFunc(t.Config.Sorted(), hasDefaultPath) {
		return nil
	}

	own, err := t.RepositoryOptions(ctx)
	hasUnnamed := func(s repository.Named) bool { return hasObject(ctx, s.Store, config.DefaultCluster+"/") }
	if err != nil || !slices.ContainsFunc(own.Stores, hasUnnamed) {
		return nil
	}

	repo, _ := repository.New(repository.Options{ // the command reports what is wrong with the stores
		Cluster: config.DefaultCluster, Stores: own.Stores, Log: slog.New(slog.DiscardHandler),
	})
	return repo
}

// hasObject reports whether a store is known to have an object with a prefix. It needs one request.
func hasObject(ctx context.Context, s storage.Store, prefix string) bool {
	for _, err := range s.List(ctx, prefix, "") {
		return err == nil
	}
	return false
}

// WarnOfNewerUnnamed warns if the cluster default has writes of this etcd that the backups of t lack.
func WarnOfNewerUnnamed(ctx context.Context, t *Target) {
	ctx, cancel := context.WithTimeout(ctx, unnamedWait)
	defer cancel()

	repo := UnnamedRepository(ctx, t)
	if repo == nil {
		return
	}
	unnamed, err := findNewest(ctx, repo)
	if err != nil {
		return
	}

	if repo, err = t.Repository(ctx); err != nil {
		return
	}
	own, err := findNewest(ctx, repo)
	if err != nil || unnamed.Revision <= own.Revision || !setup.AreOfOneCluster(*unnamed.Manifest, *own.Manifest) {
		return
	}

	putBack := advice.Run("restore-keys", config.DefaultCluster).
		With(advice.Each("--store", "URL")...).With(advice.Switch("--all-keys"), advice.Switch("--overwrite"))
	t.PrintNote("warning: a job without this configuration has stored later writes of this etcd, as cluster %q: up to "+
		"revision %d instead of %d. The restore does not use them. To put them back afterwards, with the URL of the "+
		"store:\n  %s", config.DefaultCluster, unnamed.Revision, own.Revision, putBack)
}

// findNewest returns the newest state in a repository, which has a manifest.
func findNewest(ctx context.Context, repo *repository.Repository) (state.Point, error) {
	finder := state.Load(ctx, repo, cli.Now())
	defer finder.Close()

	point, err := finder.Resolve(ctx, state.Request{Stored: true})
	if err == nil && point.Manifest == nil {
		err = catalog.ErrNothingToRestore
	}
	return point, err
}
