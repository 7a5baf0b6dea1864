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
	"github.com/requorum/requorum/storage"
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

	isUnconfirmed bool // see findUnconfirmed; a restore of its cluster would choose another state

	jobBackups []catalog.Snapshot // see listTaken
	formerIDs  []string           // see findFormerIDs
	shrunkFrom int64              // see chooseLater
	likeness   setup.Likeness     // to the cluster that is restored; see findStatesLike
}

// isOfServiceHere reports whether a configured job of this machine has taken the backup.
func (s storedState) isOfServiceHere() bool {
	return s.backup.IsFromConfiguration() && s.backup.Host == Hostname()
}

// compareWith returns how certain it is that this state is of the etcd of own, or of one that was restored from it.
func (s storedState) compareWith(own storedState) setup.Likeness {
	backup := s.backup
	if slices.Contains(s.formerIDs, own.backup.ClusterID) {
		backup.ClusterID = own.backup.ClusterID
	}

	likeness := setup.CompareOrigins(backup, own.backup)
	isUnnamed := s.path == config.DefaultCluster || own.path == config.DefaultCluster
	switch {
	case likeness == setup.AlikeOnLocalhost && setup.ShowTwoEtcds(s.jobBackups, own.jobBackups):
		return setup.Unlike
	case likeness == setup.Alike && isUnnamed: // a store has only one such cluster
		return setup.Same
	}
	return likeness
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

	var stores []storage.Store
	for _, s := range own.Stores {
		stores = append(stores, s.Store)
	}
	paths, _ := setup.PathsIn(ctx, stores...) // credentials may list only the path of their own cluster

	repos = append(repos, openUnnamed(ctx, t, own.Stores))
	for _, path := range paths {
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

// findOwnState is [findNewest] for t.
func findOwnState(ctx context.Context, t *Target, until time.Time) storedState {
	repo, err := t.Repository(ctx)
	if err != nil {
		return storedState{} // the command reports what is wrong with the stores
	}

	own := findNewest(ctx, repo, state.Load(ctx, repo, cli.Now()), until)
	own.path = t.Cluster.Path
	return own
}

// findStatesLike returns the newest states of those repositories that may have the etcd of own.
func findStatesLike(ctx context.Context, own storedState, repos []*repository.Repository,
	until time.Time) []storedState {
	found := make([][]storedState, len(repos))
	var reading errgroup.Group
	reading.SetLimit(searchAtOnce)
	for i, repo := range repos {
		reading.Go(func() error {
			found[i] = findStatesIn(ctx, repo, own, until)
			return nil
		})
	}
	_ = reading.Wait() // no function returns an error

	return slices.Concat(found...)
}

// findStatesIn is [findStatesLike] for one repository.
func findStatesIn(ctx context.Context, repo *repository.Repository, own storedState, until time.Time) []storedState {
	finder := state.Load(ctx, repo, cli.Now())
	states := []storedState{findNewest(ctx, repo, finder, until)}
	if backup, ok := findUnconfirmed(finder, own, until); ok {
		unconfirmed := readState(ctx, repo, finder, backup, until)
		unconfirmed.isUnconfirmed = true
		states = append(states, unconfirmed)
	}

	for i, s := range states {
		states[i].likeness = s.compareWith(own)
	}
	return slices.DeleteFunc(states, func(s storedState) bool { return s.likeness == setup.Unlike })
}

// findNewest returns the newest state, or that at a moment unless until is zero. If that is not known in time, it
// returns the zero value, which is of no etcd.
func findNewest(ctx context.Context, repo *repository.Repository, finder *state.Finder, until time.Time) storedState {
	ref := "latest"
	if !until.IsZero() {
		ref = until.Format(time.RFC3339Nano)
	}

	found, _, err := catalog.Find(finder.Lines, finder.Snaps, ref, finder.Now)
	if err != nil {
		return storedState{}
	}
	return readState(ctx, repo, finder, found, until)
}

// findUnconfirmed returns the last backup before until on a line that no one has accepted. A job stays on such a line
// if its etcd was once created again. A line that began after the backup of own does not count, because it has what
// etcd got after the loss of its data.
func findUnconfirmed(finder *state.Finder, own storedState, until time.Time) (catalog.Snapshot, bool) {
	counts := map[string]bool{}
	for _, line := range finder.Lines {
		counts[line.Line] = line.Unconfirmed() && !line.Time.After(own.backup.Time)
	}

	for _, backup := range slices.Backward(listTaken(finder)) {
		isTooLate := !until.IsZero() && backup.Time.After(until)
		if counts[backup.Line] && !isTooLate {
			return backup, true
		}
	}
	return catalog.Snapshot{}, false
}

// listTaken returns the good backups that were taken from a running etcd, in the order of time.
func listTaken(finder *state.Finder) []catalog.Snapshot {
	backups := slices.Clone(finder.Snaps)
	catalog.Mark(backups, finder.Lines)
	return slices.DeleteFunc(backups, func(s catalog.Snapshot) bool { return s.Imported || s.Failed() })
}

// readState returns a backup with the changes that were captured after it, up to until unless that is zero.
func readState(ctx context.Context, repo *repository.Repository, finder *state.Finder, found catalog.Snapshot,
	until time.Time) storedState {
	backup, err := repo.Manifest(ctx, found)
	if err != nil {
		return storedState{}
	}

	newest := storedState{path: repo.Cluster(), backup: backup, revision: found.Revision, time: backup.Time,
		ref: backup.ID, formerIDs: findFormerIDs(finder.Lines, found.Line), jobBackups: listTaken(finder)}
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
	return newest
}
