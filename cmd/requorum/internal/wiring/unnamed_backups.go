package wiring

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/repository"
)

// This file is about a cron job or serve from before init. It names no cluster, so it stores the same etcd as default,
// where the configuration does not look.

// UnnamedRepository returns the backups of the cluster default in the stores of t. It returns nil if the configuration
// has them as a cluster of its own, or if no store is known to have any.
func UnnamedRepository(ctx context.Context, t *Target) *repository.Repository {
	own, err := t.RepositoryOptions(ctx)
	if err != nil {
		return nil // the command reports what is wrong with the stores
	}
	return openUnnamed(ctx, t, own.Stores)
}

// openUnnamed is [UnnamedRepository] for stores that are open.
func openUnnamed(ctx context.Context, t *Target, stores []repository.Named) *repository.Repository {
	hasUnnamed := func(s repository.Named) bool { return hasObject(ctx, s.Store, config.DefaultCluster+"/") }
	if isConfiguredPath(t, config.DefaultCluster) || !slices.ContainsFunc(stores, hasUnnamed) {
		return nil
	}
	return openPath(stores, config.DefaultCluster)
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
	ctx, cancel := context.WithTimeout(ctx, searchWait)
	defer cancel()

	repo := UnnamedRepository(ctx, t)
	if repo == nil {
		return false
	}

	own := findOwnState(ctx, t, time.Time{})
	others := findStatesLike(ctx, own, []*repository.Repository{repo}, time.Time{})
	return len(others) > 0 && others[0].time.After(own.backup.Time)
}
