package wiring

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// This file finds what the stores have of one etcd under other paths, as two jobs with different names leave it.

// Limits of the search, which must not delay a restore.
const (
	searchWait   = 3 * time.Second
	searchAtOnce = 8 // repositories
)

// A storedState is the newest state in a repository, as far as its listings show it. Nothing of it was downloaded.
type storedState struct {
	path     string
	backup   catalog.Manifest
	revision int64 // that of the backup, or of the last captured change after it
	time     time.Time
	ref      string // a value of --at that stays valid if more is stored
}

// isOfSameEtcd reports whether two states are known to be of one etcd. Installations from one template have the same
// IDs, names and URLs, so two jobs that each have chosen a name must also run on one machine.
func (s storedState) isOfSameEtcd(other storedState) bool {
	isUnnamed := s.path == config.DefaultCluster || other.path == config.DefaultCluster
	isOfOneMachine := s.backup.Host != "" && s.backup.Host == other.backup.Host
	return setup.AreOfOneCluster(s.backup, other.backup) && (isUnnamed || isOfOneMachine)
}

// openOtherPaths returns the clusters in the stores of t that its configuration lacks. The cluster default comes first,
// and is found also in a bucket that is too large to search.
func openOtherPaths(ctx context.Context, t *Target) (repos []*repository.Repository) {
	own, err := t.RepositoryOptions(ctx)
	if err != nil {
		return nil // the command reports what is wrong with the stores
	}

	var paths []string
	for _, s := range own.Stores {
		found, _ := setup.PathsIn(ctx, s.Store) // credentials may list only the path of their own cluster
		paths = append(paths, found...)
	}
	slices.Sort(paths)

	repos = append(repos, UnnamedRepository(ctx, t))
	for _, path := range slices.Compact(paths) {
		if path != config.DefaultCluster && !isConfiguredPath(t, path) {
			repos = append(repos, openPath(own.Stores, path))
		}
	}
	return slices.DeleteFunc(repos, func(r *repository.Repository) bool { return r == nil })
}

func isConfiguredPath(t *Target, path string) bool {
	return slices.ContainsFunc(t.Config.Sorted(), func(cl *config.Cluster) bool { return cl.Path == path })
}

// openPath returns the backups under a path, which is also their name. It returns nil if the path is not valid.
func openPath(stores []repository.Named, path string) *repository.Repository {
	repo, _ := repository.New(repository.Options{Cluster: path, Stores: stores})
	return repo
}

// findStatesOfEtcd returns the newest state of t, and those of the repositories that have the same etcd. Unless until
// is zero, the states are those at that moment. A repository that cannot be read in time is left out.
func findStatesOfEtcd(ctx context.Context, t *Target, repos []*repository.Repository,
	until time.Time) (own storedState, others []storedState) {
	if len(repos) == 0 {
		return own, nil
	}

	repo, err := t.Repository(ctx)
	if err != nil {
		return own, nil
	}
	if own, err = findNewest(ctx, repo, until); err != nil {
		return own, nil
	}
	own.path = t.Cluster.Path

	others = make([]storedState, len(repos))
	var reading errgroup.Group
	reading.SetLimit(searchAtOnce)
	for i, repo := range repos {
		reading.Go(func() error {
			others[i], _ = findNewest(ctx, repo, until) // the zero value is of no etcd
			return nil
		})
	}
	_ = reading.Wait() // no function returns an error

	return own, slices.DeleteFunc(others, func(s storedState) bool { return !s.isOfSameEtcd(own) })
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

	newest := storedState{path: repo.Cluster(), backup: backup, revision: found.Revision, time: backup.Time,
		ref: backup.ID}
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
