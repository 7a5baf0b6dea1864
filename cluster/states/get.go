// Package states reads past states of a cluster: their keys, the changes between them, and what a backup contains. Its
// names can change.
package states

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// A GetRequest configures [Get].
type GetRequest struct {
	Keys dbfile.KeyRange
	At   string // a revision, a moment or the ID of a backup; default the newest stored state
}

// PastKeys are keys as they were in a past state. They and their values can be read until Close.
type PastKeys struct {
	All   iter.Seq2[history.Key, error] // in the order of their names
	Point history.Point                 // the state that is read

	// Compacted is the revision that was asked for, if it was compacted before the next backup, and otherwise 0. Point is
	// then this backup, and uncertain keys are from Earlier, which is nil without an earlier state.
	Compacted int64
	Earlier   *history.Point

	selected dbfile.KeyRange
	finder   *history.Finder
}

// Close removes the databases that were downloaded.
func (k *PastKeys) Close() { k.finder.Close() }

// LastChange returns the last change of the selected keys up to the state, which shows why a key is missing.
func (k *PastKeys) LastChange(ctx context.Context) (dbfile.Version, error) {
	return k.finder.LastChangeOf(ctx, k.Point, k.selected)
}

// Get opens a past state, and returns some of its keys. The caller closes the result.
func Get(ctx context.Context, c *cluster.Cluster, r GetRequest) (_ *PastKeys, err error) {
	finder, err := c.Finder(ctx)
	if err != nil {
		return nil, err
	}
	defer closeOnError(finder, &err)
	keys := &PastKeys{selected: r.Keys, finder: finder}

	point, unresolved := c.Resolve(ctx, finder, history.Request{At: r.At})
	var earlier *history.Point
	if unresolved == nil {
		c.Note("%s", point)
		earlier = &point
	} else if !errors.Is(unresolved, catalog.ErrNothingToRestore) {
		return nil, unresolved
	}

	compacted, next, err := finder.After(ctx, r.At, earlier)
	switch {
	case compacted != 0:
		keys.Point, keys.Compacted, keys.Earlier = next, compacted, earlier
		keys.All, err = readCompacted(ctx, c, keys)
	case err != nil || unresolved != nil:
		err = cmp.Or(err, unresolved)
	default:
		keys.Point = point
		keys.All, err = history.Keys(ctx, finder, point, r.Keys)
	}
	if err != nil {
		return nil, err
	}
	return keys, nil
}

// readCompacted returns the keys at a compacted revision, as far as the states around it show them.
func readCompacted(ctx context.Context, c *cluster.Cluster, k *PastKeys) (iter.Seq2[history.Key, error], error) {
	c.Note("revision %d is compacted: keys that did not change until revision %d are exact, from backup %s; "+
		"keys that are in no backup are missing", k.Compacted, k.Point.Revision, k.Point.ID)
	later, err := history.Keys(ctx, k.finder, k.Point, k.selected)
	var earlier iter.Seq2[history.Key, error] = func(func(history.Key, error) bool) {}
	if err == nil && k.Earlier != nil {
		earlier, err = history.Keys(ctx, k.finder, *k.Earlier, k.selected)
	}
	if err != nil {
		return nil, err
	}
	unknown := func(key string) { c.Note("%s existed, but no backup has its value", message.SafeLine(key)) }
	return history.KeysBetween(k.Compacted, earlier, later, unknown), nil
}

// closeOnError closes a finder that a function would have handed to its caller, if the function has failed.
func closeOnError(finder *history.Finder, err *error) {
	if *err != nil {
		finder.Close()
	}
}
