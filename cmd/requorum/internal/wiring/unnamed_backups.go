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

// HasUnnamedJob reports whether the cluster default has a state of this etcd from after the last backup of t.
func HasUnnamedJob(ctx context.Context, t *Target) bool {
	unnamed, own, ok := findNewestOfBoth(ctx, t)
	return ok && unnamed.Time.After(own.Backup.Time)
}

// WarnOfNewerUnnamed warns if the cluster default has writes of this etcd that the backups of t lack.
func WarnOfNewerUnnamed(ctx context.Context, t *Target) {
	unnamed, own, ok := findNewestOfBoth(ctx, t)
	if !ok || unnamed.Revision <= own.Revision {
		return
	}

	putBack := advice.Run("restore-keys", config.DefaultCluster).
		With(advice.Switch("--all-keys"), advice.Switch("--overwrite")).With(describeByFlags(t)...)
	t.PrintNote("warning: a job without this configuration has stored later writes of this etcd, as cluster %q: up to "+
		"revision %d instead of %d. The restore does not use them. To put them back afterwards:\n  %s",
		config.DefaultCluster, unnamed.Revision, own.Revision, putBack)
}

// describeByFlags returns the flags with which restore-keys reaches the stores and the etcd of t. They have no secret.
func describeByFlags(t *Target) (flags []advice.Flag) {
	add := func(name, value string) {
		if value != "" {
			flags = append(flags, advice.Flag{Name: name, Value: value})
		}
	}

	for _, name := range t.Cluster.Stores {
		add("--store", t.Config.Stores[name].URL())
	}
	for _, endpoint := range t.Cluster.Endpoints {
		add("--endpoints", string(endpoint))
	}

	if tls := t.Cluster.TLS; tls != nil {
		add("--ca", string(tls.CA))
		add("--cert", string(tls.Cert))
		add("--cert-key", string(tls.Key))
		add("--server-name", tls.ServerName)
	}
	add("--user", t.Cluster.Username)
	add("--password-file", string(t.Cluster.PasswordFile))
	return flags
}

// findNewestOfBoth returns the newest states of the cluster default and of t. It reports whether both are known, and
// are of the same etcd.
func findNewestOfBoth(ctx context.Context, t *Target) (unnamed, own state.Point, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, unnamedWait)
	defer cancel()

	repo := UnnamedRepository(ctx, t)
	if repo == nil {
		return unnamed, own, false
	}
	unnamed, err := findNewest(ctx, repo)
	if err != nil {
		return unnamed, own, false
	}

	if repo, err = t.Repository(ctx); err != nil {
		return unnamed, own, false
	}
	own, err = findNewest(ctx, repo)
	return unnamed, own, err == nil && setup.AreOfOneCluster(*unnamed.Manifest, *own.Manifest)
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
