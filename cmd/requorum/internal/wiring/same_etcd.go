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

	formerIDs []string       // see findFormerIDs
	likeness  setup.Likeness // to the cluster that is restored; see findStatesOfEtcd
}

// compareWith returns how certain it is that this state is of the etcd of own, or of one that was restored from it. A
// store has only one cluster without a name, so that one is not taken for a twin.
func (s storedState) compareWith(own storedState) setup.Likeness {
	backup := s.backup
	if slices.Contains(s.formerIDs, own.backup.ClusterID) {
		backup.ClusterID = own.backup.ClusterID
	}

	isUnnamed := s.path == config.DefaultCluster || own.path == config.DefaultCluster
	if isUnnamed && setup.AreOfOneCluster(backup, own.backup) {
		return setup.Same
	}
	return setup.CompareOrigins(backup, own.backup)
}

// findFormerIDs returns the IDs that the cluster of a line had before its restores.
func findFormerIDs(lines []catalog.Line, id string) (former []string) {
	byID := map[string]catalog.Line{}
	for _, line := range lines {
		byID[line.Line] = line
	}

	for line := byID[id]; line.Source == catalog.LineRestore && len(former) < len(lines); {
		line = byID[line.Parent]
		former = append(former, line.ClusterID)
	}
	return former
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

// findStatesOfEtcd returns the newest state of t, and those of the repositories that may have the same etcd. Unless
// until is zero, the states are those at that moment. A repository that is not read in time is left out.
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
			others[i].likeness = others[i].compareWith(own)
			return nil
		})
	}
	_ = reading.Wait() // no function returns an error

	return own, slices.DeleteFunc(others, func(s storedState) bool { return s.likeness == setup.Unlike })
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
		ref: backup.ID, formerIDs: findFormerIDs(finder.Lines, found.Line)}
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
