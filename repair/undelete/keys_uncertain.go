package undelete

import (
	"context"
	"slices"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
)

// uncertainKeys are the keys that may have changed between a point and the state that was asked for.
type uncertainKeys struct {
	certain map[string]bool // the differing keys that have not changed
	unseen  bool            // keys without a difference may have changed
}

func (u uncertainKeys) covers(key string) bool { return !u.certain[key] }

// findUncertainKeys reads the changes after a point that is not exact. If some of them are compacted, it reads the next
// state that is known.
func findUncertainKeys(ctx context.Context, f *history.Finder, r keyQuery,
	differences []history.KeyDifference) (uncertainKeys, error) {
	u := uncertainKeys{certain: map[string]bool{}, unseen: true}
	for _, one := range differences {
		u.certain[one.Key()] = false
	}
	var parts []history.Part
	if r.Point.Until > r.Point.Revision {
		err := f.Focus(ctx, r.Point.Backup.ID)
		if err == nil {
			parts, err = f.Parts(ctx, r.Point.Revision+1, r.Point.Until)
		}
		if err != nil {
			return u, err
		}
	}
	if len(parts) == 0 || parts[len(parts)-1].Last != r.Point.Until ||
		slices.ContainsFunc(parts, func(p history.Part) bool { return p.IsGap() || p.Source.Line != r.Point.Line }) {
		return u, u.readLater(ctx, f, r)
	}
	u.unseen = false
	for key := range u.certain {
		u.certain[key] = true
	}
	for _, part := range parts {
		for _, keys := range r.ranges() {
			for k, err := range history.Changes(ctx, f, part, keys) {
				if err != nil {
					return u, err
				}
				if _, differs := u.certain[k.Key]; differs {
					u.certain[k.Key] = false
				} else {
					u.unseen = true
				}
			}
		}
	}
	return u, nil
}

// readLater finds the keys that a later backup still has in the version of the point. Any other key may have existed in
// between.
func (u *uncertainKeys) readLater(ctx context.Context, f *history.Finder, r keyQuery) error {
	later, found := f.Later(ctx, r.Point)
	if !found {
		return nil
	}
	u.unseen = false
	for _, selected := range r.ranges() {
		keys, err := history.Keys(ctx, f, later, selected)
		if err != nil {
			return err
		}
		isComplete := false
		for k, err := range keys {
			if err != nil {
				return err
			}
			unchanged := k.ModRevision <= r.Point.Revision
			if _, differs := u.certain[k.Key]; differs {
				u.certain[k.Key] = unchanged
			}
			isComplete = unchanged && selected == dbfile.OneKey(k.Key)
		}
		u.unseen = u.unseen || !isComplete
	}
	return nil
}
