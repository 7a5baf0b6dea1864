// Package holdings reports what each store has of a cluster. Every command that draws a conclusion from a missing
// backup asks here, because a store that does not answer, or that is empty, can have any backup.
package holdings

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A State is how much is known of a store.
type State string

// The states.
const (
	Known       State = "known"       // it has answered, and has backups
	Empty       State = "empty"       // it has no backup, like the mount point of a missing disk
	New         State = "new"         // it is an empty bucket beside a store with backups, and hides nothing
	Unreachable State = "unreachable" // it has not answered
	Obscured    State = "obscured"    // something in it can hide backups
)

// A Store is what one store has.
type Store struct {
	Name    string
	State   State
	Backups int // without the copies that a command has saved before it changed something
	Newest  catalog.Snapshot

	isBucket bool
}

// Stores are the stores of one cluster, in the order of the configuration.
type Stores []Store

// Of returns what the named stores have. snaps and unlisted are the results of a listing, and snaps must be marked by
// [catalog.Mark].
func Of(names []string, snaps []catalog.Snapshot, unlisted error) (all Stores) {
	for _, name := range names {
		s := Store{Name: name, State: Empty}
		for _, snap := range snaps {
			if !slices.Contains(snap.Stores, name) || snap.SavedFor != "" {
				continue
			}
			if s.State, s.Backups = Known, s.Backups+1; !snap.Time.Before(s.Newest.Time) { // they are sorted
				s.Newest = snap
			}
		}
		for _, e := range repository.StoreErrors(unlisted) {
			switch {
			case e.Store != name:
			case errors.Is(e, repository.ErrHidden):
				s.State = Obscured
			case s.State != Obscured:
				s.State = Unreachable
			}
		}
		all = append(all, s)
	}
	return all
}

// WithBuckets returns the stores, given the names of those that are no directories. If all stores are empty, a bucket
// stays [Empty], because its name or prefix may be wrong.
func (all Stores) WithBuckets(names []string) Stores {
	emptied, all := all.Emptied(), slices.Clone(all)
	for i, s := range all {
		all[i].isBucket = slices.Contains(names, s.Name)
		if all[i].isBucket && slices.Contains(emptied, s.Name) {
			all[i].State = New
		}
	}
	return all
}

// MayBeUnmounted returns the names of the empty directories.
func (all Stores) MayBeUnmounted() (names []string) {
	for _, s := range all {
		if s.State == Empty && !s.isBucket {
			names = append(names, s.Name)
		}
	}
	return names
}

// Names returns the names of the stores in a state.
func (all Stores) Names(state State) (names []string) {
	for _, s := range all {
		if s.State == state {
			names = append(names, s.Name)
		}
	}
	return names
}

// Used returns the names of the stores that have backups. Any other store can be the mount point of a missing disk.
func (all Stores) Used() (names []string) {
	for _, s := range all {
		if s.Backups > 0 {
			names = append(names, s.Name)
		}
	}
	return names
}

// AreKnown reports whether every store has answered, and has backups.
func (all Stores) AreKnown() bool { return len(all.Names(Known)) == len(all) }

// Reach reports whether a store is known to have a backup of a moment, or a later one.
func (all Stores) Reach(moment time.Time) bool {
	return slices.ContainsFunc(all, func(s Store) bool { return s.Backups > 0 && !s.Newest.Time.Before(moment) })
}

// Emptied returns the names of the empty stores if another store has backups, so that the cluster is not new.
func (all Stores) Emptied() []string {
	if !slices.ContainsFunc(all, func(s Store) bool { return s.Backups > 0 }) {
		return nil
	}
	return all.Names(Empty)
}

// Doubts returns why there can be newer backups than those that were found, for each store that is the reason.
func (all Stores) Doubts() (doubts []string) {
	for _, s := range all {
		switch {
		case s.State == Unreachable, s.State == Obscured:
			doubts = append(doubts, DescribeSilent(s.Name))
		case slices.Contains(all.Emptied(), s.Name):
			doubts = append(doubts, fmt.Sprintf("store %s is empty, and may have newer backups if it is not mounted", s.Name))
		}
	}
	return doubts
}

// DescribeSilent returns the doubt about a store that does not answer.
func DescribeSilent(store string) string {
	return "store " + store + " does not answer, and may have newer backups"
}

// Unseen returns why the backups of each store that is neither [Known] nor [New] could not be read.
func (all Stores) Unseen() (reasons []string) {
	for _, s := range all {
		switch s.State {
		case Empty:
			reason := "store " + s.Name + " is empty, or is not mounted"
			if s.isBucket {
				reason = "store " + s.Name + " is new, or its bucket or prefix is wrong"
			}
			reasons = append(reasons, reason)
		case Unreachable:
			reasons = append(reasons, "store "+s.Name+" does not answer")
		case Obscured:
			reasons = append(reasons, "something in store "+s.Name+" can hide backups")
		}
	}
	return reasons
}

// Superseded returns the ids of the clusters that a recorded restore has replaced, except that of the current line.
// lines are in the order in which they began.
func Superseded(lines []catalog.Line) (ids []string) {
	current, _ := catalog.Current(lines)
	isRestored := func(l catalog.Line) bool { return l.Run != "" && l.Source != catalog.LineImport }
	for i, l := range lines {
		isOwn := l.Source != catalog.LineImport && !l.Elsewhere
		if isOwn && l.ClusterID != current.ClusterID && slices.ContainsFunc(lines[i+1:], isRestored) {
			ids = append(ids, l.ClusterID)
		}
	}
	return ids
}

// WentBack returns the ids of the clusters that were seen to lack stored writes, and that no later line has settled.
// lines are in the order in which they began.
func WentBack(lines []catalog.Line) (ids []string) {
	current, _ := catalog.Current(lines)
	for _, l := range lines {
		if l.Empty && l.Unconfirmed() && l.Time.After(current.Time) {
			ids = append(ids, l.ClusterID)
		}
	}
	return ids
}

// WasWrittenBefore reports whether a store got a line before a moment, and so is no new one in its place.
// Lines are never deleted. The store's own time counts, because a new store gets copies of old lines.
func WasWrittenBefore(ctx context.Context, s storage.Store, moment time.Time) (bool, error) {
	for o, err := range s.List(ctx, catalog.LinesPrefix, "") {
		if err != nil || o.Modified.Before(moment) {
			return err == nil, err
		}
	}
	return false, nil
}

// A Summary is what the diagnosis needs of the stores, and of the queue on this machine.
type Summary struct {
	// Unseen is why stores could not be compared: each one that is unreachable or empty.
	Unseen []string
	// Unproven is why the cluster that serves could not be compared with the stores that have answered, or "".
	Unproven string
	// Latest is the newest backup of the current line, or nil.
	Latest *lineage.Backup
	// Superseded are the ids of the clusters that recorded restores have replaced.
	Superseded []string
	// WentBack are the ids of the clusters that lacked stored writes when they were last seen.
	WentBack []string
	// Queued is the last revision that waits in the queue, by cluster id.
	Queued map[string]int64
}
