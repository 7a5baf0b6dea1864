package wiring

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/history/state"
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

// A storedState is the newest state in a repository, as far as its listings show it. Nothing of it was downloaded.
type storedState struct {
	backup   catalog.Manifest
	revision int64 // that of the backup, or of the last captured change after it
	time     time.Time
	ref      string // a value of --at that stays valid if more is stored
}

// HasUnnamedJob reports whether the cluster default has a state of this etcd from after the last backup of t.
func HasUnnamedJob(ctx context.Context, t *Target) bool {
	unnamed, own, ok := findNewestOfBoth(ctx, t, time.Time{})
	return ok && unnamed.time.After(own.backup.Time)
}

// findNewestOfBoth is [findNewest] for the cluster default and for t. It reports whether both states are known, and
// are of the same etcd.
func findNewestOfBoth(ctx context.Context, t *Target, until time.Time) (unnamed, own storedState, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, unnamedWait)
	defer cancel()

	repo := UnnamedRepository(ctx, t)
	if repo == nil {
		return unnamed, own, false
	}
	unnamed, err := findNewest(ctx, repo, until)
	if err != nil {
		return unnamed, own, false
	}

	if repo, err = t.Repository(ctx); err != nil {
		return unnamed, own, false
	}
	own, err = findNewest(ctx, repo, until)
	return unnamed, own, err == nil && setup.AreOfOneCluster(unnamed.backup, own.backup)
}

// findNewest returns the newest state, or that at a moment unless until is zero.
func findNewest(ctx context.Context, repo *repository.Repository, until time.Time) (storedState, error) {
	ref := "latest"
	if !until.IsZero() {
		ref = until.Format(time.RFC3339Nano)
	}

	finder := state.Load(ctx, repo, cli.Now())
	found, _, err := catalog.Find(finder.Lines, finder.Snaps, ref, finder.Now)
	if err != nil {
		return storedState{}, err
	}
	backup, err := repo.Manifest(ctx, found)
	if err != nil {
		return storedState{}, err
	}

	newest := storedState{backup: backup, revision: found.Revision, time: backup.Time, ref: backup.ID}
	for _, stream := range finder.Captured(ctx, found.Revision).OfLine(found.Line, finder.Snaps) {
		for _, object := range stream.Objects {
			// A revision would be searched for in the history that a restore begins, so a moment names the state.
			complete := object.Time.Add(time.Second) // the time is rounded down
			isTooLate := !until.IsZero() && complete.After(until)
			if object.Last > newest.revision && !isTooLate {
				newest.revision, newest.time = object.Last, object.Time
				newest.ref = cmp.Or(until, complete).UTC().Format(time.RFC3339Nano)
			}
		}
	}
	return newest, nil
}
