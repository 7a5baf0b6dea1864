package state

import (
	"context"
	"slices"
)

// A LastValue is the last known state that has a deleted key.
type LastValue struct {
	Point
	// IsFinal means that the next revision deletes the key. Otherwise the key can have had later values.
	IsFinal bool
}

// LastValues searches the backups and the captured changes of the newest line for keys that the running cluster lacks.
// Keys that are not found are not in the result. The points may be written: see [Request.Writes].
//
// The last changes can be on their way to the stores. So for a key whose deletion is not stored, the history of the
// running cluster is read, too, if possible.
func (f *Finder) LastValues(ctx context.Context, keys []string) (map[string]LastValue, error) {
	newest, err := f.Resolve(ctx, Request{Writes: true})
	if err != nil {
		return nil, err
	}
	if newest.Break.Why != "" {
		f.say("warning: %s", newest.Break.Why)
	}

	search := valueSearch{finder: f, found: map[string]LastValue{}}
	if err := search.read(ctx, newest.Source, keys); err != nil {
		return nil, err
	}

	unsettled := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return search.found[key].IsFinal })
	if len(unsettled) > 0 {
		if err := search.readLive(ctx, newest.Source, unsettled); err != nil {
			f.say("warning: %s", unknownSince(newest.Source, err))
		}
	}

	return search.found, search.readEarlier(ctx, newest.Source, keys)
}

// A valueSearch is one call of [Finder.LastValues].
type valueSearch struct {
	finder *Finder
	found  map[string]LastValue
}

// read records the last values that a source has of some keys.
func (v valueSearch) read(ctx context.Context, s *Source, keys []string) error {
	for _, key := range keys {
		last, err := v.finder.lastVersion(ctx, s, key)
		switch {
		case err != nil:
			return err
		case last.Deleted:
			v.found[key] = LastValue{Point: s.At(last.ModRevision - 1), IsFinal: true}
		case last.ModRevision > 0:
			v.found[key] = LastValue{Point: s.Whole()}
		}
	}

	return nil
}

// readLive reads the running cluster, if it has more than the newest stored state.
func (v valueSearch) readLive(ctx context.Context, newest *Source, keys []string) error {
	live, err := v.finder.liveAfter(ctx, newest)
	if err != nil || live.Last <= newest.Last {
		return err
	}

	return v.read(ctx, live, keys)
}

// readEarlier reads the backups with the history that is compacted in the newest one, until all keys are found.
func (v valueSearch) readEarlier(ctx context.Context, newest *Source, keys []string) error {
	f, compacted := v.finder, newest.compacted
	isFound := func(key string) bool { return v.found[key].Source != nil }

	for _, snap := range slices.Backward(f.timeline(newest.Line)) {
		keys = slices.DeleteFunc(slices.Clone(keys), isFound)
		if len(keys) == 0 {
			break
		}
		if snap.Revision >= compacted { // a later backup had its state
			continue
		}

		f.say("searching the earlier backup %s for %s", snap.ID, ShowKey(keys[0]))
		backup, err := f.backup(ctx, snap)
		if err != nil {
			return err
		}
		p, err := f.extend(ctx, backup.Whole(), compacted)
		if err != nil {
			return err
		}
		if err := v.read(ctx, p.Source, keys); err != nil {
			return err
		}

		compacted = p.compacted
		if !slices.ContainsFunc(keys, isFound) {
			f.release(p.Source) // the spool has no room for all backups
			continue
		}
		if _, err := f.admit(Request{Writes: true}, Ref{Name: snap.ID}, p); err != nil {
			return err
		}
	}

	return nil
}
