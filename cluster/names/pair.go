package names

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Earlier versions gave one etcd both usual names: default by flags, and etcd by init. So these two are a pair, and
// each looks at the other. No other name does.

// partner returns the other name of the pair. ok is false if p is not one of the two.
func (p Place) partner() (_ Place, ok bool) {
	other := map[string]string{config.DefaultCluster: config.FoundCluster, config.FoundCluster: config.DefaultCluster}
	p.Path, ok = other[p.Path]
	return p, ok
}

// areOfOneEtcd is the test for two backups of the pair.
func areOfOneEtcd(a, b catalog.Manifest) bool {
	return a.ClusterID != "" && a.ClusterID == b.ClusterID && a.Host != "" && a.Host == b.Host
}

// A StoredState is the newest state under a path, as far as listings and one manifest show it.
type StoredState struct {
	Path     string
	Backup   catalog.Manifest
	Revision int64 // of the backup, or of the last captured change after it
	Time     time.Time
	Ref      string // a value of --at that stays valid if more is stored

	IsUnconfirmed bool // see findUnconfirmed; a restore of its cluster would choose another state

	lastWritten catalog.Snapshot // of its cluster; see [repository.NewestWritten]
}

// readNewest returns the newest state of the cluster, or its state at until unless that is zero. Without a backup, the
// result is the zero value.
func (p Place) readNewest(ctx context.Context, until time.Time) (StoredState, error) {
	repo, err := p.open()
	if err != nil {
		return StoredState{}, err
	}

	finder := history.LoadFinder(ctx, repo, time.Now())
	backup, ok := backupAt(finder.History, until)
	if !ok {
		return StoredState{}, finder.Unlisted()
	}
	own, err := readState(ctx, repo, finder, backup, until)
	return own, cmp.Or(finder.Unlisted(), err)
}

// readStatesOf returns the newest states of the cluster that are of the same etcd as a backup of its partner, or of an
// etcd that was restored from it. With an error, there can be more.
func (p Place) readStatesOf(ctx context.Context, other catalog.Manifest, until time.Time) ([]StoredState, error) {
	repo, err := p.open()
	if err != nil {
		return nil, err
	}
	finder := history.LoadFinder(ctx, repo, time.Now())

	var states []StoredState
	err = finder.Unlisted()
	add := func(backup catalog.Snapshot, isUnconfirmed bool) {
		s, unread := readState(ctx, repo, finder, backup, until)
		s.IsUnconfirmed, err = isUnconfirmed, cmp.Or(err, unread)

		origin := s.Backup
		if wasRestoredFrom(finder.Lines, backup.Line, other.ClusterID) {
			origin.ClusterID = other.ClusterID
		}
		if areOfOneEtcd(origin, other) {
			states = append(states, s)
		}
	}
	if backup, ok := backupAt(finder.History, until); ok {
		add(backup, false)
	}
	if backup, ok := findUnconfirmed(finder, other.Time, until); ok {
		add(backup, true)
	}
	return states, err
}

// wasRestoredFrom reports whether the cluster of a line had an ID before one of its restores.
func wasRestoredFrom(lines []catalog.Line, id, clusterID string) bool {
	byID := map[string]catalog.Line{}
	for _, line := range lines {
		byID[line.Line] = line
	}

	line := byID[id]
	for range lines { // damaged lines can form a cycle
		if line.Source != catalog.LineRestore {
			break
		}
		if line = byID[line.Parent]; line.ClusterID == clusterID {
			return true
		}
	}
	return false
}

// backupAt returns the backup that a restore would choose for the moment until, or without one if that is zero.
func backupAt(h *history.History, until time.Time) (catalog.Snapshot, bool) {
	if until.IsZero() {
		return h.Latest()
	}
	backup, _, err := h.Find(until.Format(time.RFC3339Nano), until)
	return backup, err == nil
}

// findUnconfirmed returns the last backup before until on a line that no one has accepted. A job stays on such a line
// if its etcd was once created again. A line that began after beganBy does not count, because it has what etcd got
// after the loss of its data.
func findUnconfirmed(finder *history.Finder, beganBy, until time.Time) (catalog.Snapshot, bool) {
	counts := map[string]bool{}
	for _, line := range finder.Lines {
		counts[line.Line] = line.Unconfirmed() && !line.Time.After(beganBy)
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
func listTaken(finder *history.Finder) []catalog.Snapshot {
	backups := slices.Clone(finder.Snaps)
	return slices.DeleteFunc(backups, func(s catalog.Snapshot) bool { return s.Imported || s.Failed() })
}

// readState returns a backup with the changes that were captured after it, up to until unless that is zero.
func readState(ctx context.Context, repo *repository.Repository, finder *history.Finder, found catalog.Snapshot,
	until time.Time) (StoredState, error) {
	backup, err := repo.Manifest(ctx, found)
	if err != nil {
		return StoredState{}, err
	}

	newest := StoredState{Path: repo.Cluster(), Backup: backup, Revision: found.Revision, Time: backup.Time,
		Ref: backup.ID}
	newest.lastWritten, _ = repository.NewestWritten(listTaken(finder))
	captured := finder.Captured(ctx, found.Revision)
	for _, stream := range captured.OfLine(found.Line, finder.Snaps) {
		for _, object := range stream.Objects {
			// A revision would be searched for in the history that a restore begins, so a moment names the state.
			complete := object.Time.Add(time.Second) // the time is rounded down
			isTooLate := !until.IsZero() && complete.After(until)
			if object.Last > newest.Revision && !isTooLate {
				newest.Revision, newest.Time = object.Last, object.Time
				newest.Ref = cmp.Or(until, complete).UTC().Format(time.RFC3339Nano)
			}
		}
	}
	return newest, captured.Err
}
