package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// This file reports what each store has of a cluster. Every command that draws a conclusion from a missing backup asks
// here, because a store that does not answer, or that is empty, can have any backup.

// A StoreState is how much is known of a store.
type StoreState string

// The states.
const (
	StoreKnown       StoreState = "known"       // it has answered, and has backups
	StoreEmpty       StoreState = "empty"       // it has no backup, like the mount point of a missing disk
	StoreNew         StoreState = "new"         // it is an empty bucket beside a store with backups, and hides nothing
	StoreUnreachable StoreState = "unreachable" // it has not answered
	StoreObscured    StoreState = "obscured"    // something in it can hide backups
)

// A Holding is what one store has.
type Holding struct {
	Name    string
	State   StoreState
	Backups int // without the copies that a command has saved before it changed something
	Newest  catalog.Snapshot

	isBucket         bool
	lacksCredentials bool // that is why it is unreachable
}

// Holdings are the stores of one cluster, in the order of the configuration.
type Holdings []Holding

// HoldingsOf returns what the named stores have. snaps and unlisted are the results of a listing, and snaps must be
// marked by [catalog.Mark].
func HoldingsOf(names []string, snaps []catalog.Snapshot, unlisted error) (all Holdings) {
	for _, name := range names {
		s := Holding{Name: name, State: StoreEmpty}
		for _, snap := range snaps {
			if !slices.Contains(snap.Stores, name) || snap.SavedFor != "" {
				continue
			}
			if s.State, s.Backups = StoreKnown, s.Backups+1; !snap.Time.Before(s.Newest.Time) { // they are sorted
				s.Newest = snap
			}
		}
		for _, e := range repository.StoreErrors(unlisted) {
			switch {
			case e.Store != name:
			case errors.Is(e, repository.ErrHidden):
				s.State = StoreObscured
			case s.State != StoreObscured:
				s.State, s.lacksCredentials = StoreUnreachable, errors.Is(e, storage.ErrNoCredentials)
			}
		}
		all = append(all, s)
	}
	return all
}

// WithBuckets returns the stores, given the names of those that are no directories. If all stores are empty, a bucket
// stays [StoreEmpty], because its name or prefix may be wrong.
func (all Holdings) WithBuckets(names []string) Holdings {
	emptied, all := all.Emptied(), slices.Clone(all)
	for i, s := range all {
		all[i].isBucket = slices.Contains(names, s.Name)
		if all[i].isBucket && slices.Contains(emptied, s.Name) {
			all[i].State = StoreNew
		}
	}
	return all
}

// MayBeUnmounted returns the names of the empty directories.
func (all Holdings) MayBeUnmounted() (names []string) {
	for _, s := range all {
		if s.State == StoreEmpty && !s.isBucket {
			names = append(names, s.Name)
		}
	}
	return names
}

// Names returns the names of the stores in a state.
func (all Holdings) Names(state StoreState) (names []string) {
	for _, s := range all {
		if s.State == state {
			names = append(names, s.Name)
		}
	}
	return names
}

// Used returns the names of the stores that have backups. Any other store can be the mount point of a missing disk.
func (all Holdings) Used() (names []string) {
	for _, s := range all {
		if s.Backups > 0 {
			names = append(names, s.Name)
		}
	}
	return names
}

// AreKnown reports whether every store has answered, and has backups.
func (all Holdings) AreKnown() bool { return len(all.Names(StoreKnown)) == len(all) }

// Reach reports whether a store is known to have a backup of a moment, or a later one.
func (all Holdings) Reach(moment time.Time) bool {
	return slices.ContainsFunc(all, func(s Holding) bool { return s.Backups > 0 && !s.Newest.Time.Before(moment) })
}

// Emptied returns the names of the empty stores if another store has backups, so that the cluster is not new.
func (all Holdings) Emptied() []string {
	if !slices.ContainsFunc(all, func(s Holding) bool { return s.Backups > 0 }) {
		return nil
	}
	return all.Names(StoreEmpty)
}

// Doubts returns why there can be newer backups than those that were found, for each store that is the reason.
func (all Holdings) Doubts() (doubts []string) {
	for _, s := range all {
		switch {
		case s.State == StoreUnreachable && s.lacksCredentials:
			doubts = append(doubts, "no credentials were found for store "+s.Name+", which may have newer backups")
		case s.State == StoreUnreachable, s.State == StoreObscured:
			doubts = append(doubts, DescribeUnreachable(s.Name))
		case slices.Contains(all.Emptied(), s.Name):
			doubts = append(doubts, fmt.Sprintf("store %s is empty, and may have newer backups if it is not mounted", s.Name))
		}
	}
	return doubts
}

// DescribeUnreachable returns the doubt about a store that does not answer.
func DescribeUnreachable(store string) string {
	return "store " + store + " does not answer, and may have newer backups"
}

// AdviseUnlisted returns what the operator does about the error of a listing.
func AdviseUnlisted(err error) string {
	for _, e := range repository.StoreErrors(err) {
		if cause, ok := errors.AsType[*storage.Error](e); ok && errors.Is(cause, storage.ErrNoCredentials) {
			return cmp.Or(cause.Advice, "give the store's credentials")
		}
	}
	return "bring the store back"
}

// Unseen returns why the backups of each store that is neither [StoreKnown] nor [StoreNew] could not be read.
func (all Holdings) Unseen() (reasons []string) {
	for _, s := range all {
		switch s.State {
		case StoreEmpty:
			reason := "store " + s.Name + " is empty, or is not mounted"
			if s.isBucket {
				reason = "store " + s.Name + " is new, or its bucket or prefix is wrong"
			}
			reasons = append(reasons, reason)
		case StoreUnreachable:
			reason := "store " + s.Name + " does not answer"
			if s.lacksCredentials {
				reason = "no credentials were found for store " + s.Name
			}
			reasons = append(reasons, reason)
		case StoreObscured:
			reasons = append(reasons, "something in store "+s.Name+" can hide backups")
		}
	}
	return reasons
}

// SupersededClusters returns the ids of the clusters that a recorded restore has replaced, except that of the current
// line. lines are in the order in which they began.
func SupersededClusters(lines []catalog.Line) (ids []string) {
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

// storeWentBack returns the ids of the clusters that were seen to lack stored writes, and that no later line has
// settled. lines are in the order in which they began.
func storeWentBack(lines []catalog.Line) (ids []string) {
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

// A HoldingsSummary is what the diagnosis needs of the stores, and of the queue on this machine.
type HoldingsSummary struct {
	// Unseen is why stores could not be compared: each one that is unreachable or empty.
	Unseen []string
	// Unlisted is the error of the stores that could not be listed, for [AdviseUnlisted]; or nil.
	Unlisted error `json:"-"`
	// Unproven is why the cluster that serves could not be compared with the stores that have answered, or "".
	Unproven string
	// Latest is the newest backup of the current line, or nil.
	Latest *Backup
	// Superseded are the ids of the clusters that recorded restores have replaced.
	Superseded []string
	// WentBack are the ids of the clusters that lacked stored writes when they were last seen.
	WentBack []string
	// Queued is the last revision that waits in the queue, by cluster id.
	Queued map[string]int64
}
