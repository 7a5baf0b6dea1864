package restorekeys

import (
	"context"
	"slices"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/state"
)

// A MissingKey is a key that was named by itself, and gets its last known value.
type MissingKey struct {
	Key  string
	Last state.LastValue
}

// UseLastValues moves each of keys from Ranges to Missing if the running cluster lacks it, and a value is stored.
func (r *Request) UseLastValues(ctx context.Context, f *state.Finder, client *cluster.Client, keys []string) error {
	missing := slices.Compact(slices.Sorted(slices.Values(keys)))
	for present, err := range readEach(ctx, client, slices.Clone(missing)) {
		if err != nil {
			return adviseRights(err)
		}
		missing = slices.DeleteFunc(missing, func(key string) bool { return key == present.Key })
	}
	if len(missing) == 0 {
		return nil
	}

	values, err := f.LastValues(ctx, missing)
	if err != nil {
		return err
	}

	for _, key := range missing {
		if last, isStored := values[key]; isStored {
			r.Missing = append(r.Missing, MissingKey{key, last})
			r.Ranges = slices.DeleteFunc(r.Ranges, func(keys dbfile.KeyRange) bool { return keys == dbfile.OneKey(key) })
		} else {
			r.Unknown = append(r.Unknown, key)
		}
	}

	return nil
}

// MainPoint returns the state of the ranges, or else that of the first missing key.
func (r Request) MainPoint() state.Point {
	if len(r.Ranges) == 0 {
		return r.Missing[0].Last.Point
	}

	return r.Point
}

// A selection is a range of keys, and the state from which they are put back.
type selection struct {
	keys  dbfile.KeyRange
	point state.Point
}

// selections returns all that the request selects. For a key in several selections, the first one counts.
func (r Request) selections() (all []selection) {
	for _, m := range r.Missing {
		all = append(all, selection{dbfile.OneKey(m.Key), m.Last.Point})
	}
	for _, keys := range r.Ranges {
		all = append(all, selection{keys, r.Point})
	}

	return all
}

// points returns the states from which keys are put back, each once.
func (r Request) points() (all []state.Point) {
	for _, s := range r.selections() {
		if !slices.Contains(all, s.point) {
			all = append(all, s.point)
		}
	}

	return all
}
