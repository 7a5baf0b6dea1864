package undelete

import (
	"context"
	"slices"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
)

// A doubt is about the keys that may have changed between a point and the state that was asked for.
type doubt struct {
	certain map[string]bool // the differing keys that have not changed
	unseen  bool            // keys without a difference may have changed
}

func (d doubt) covers(key string) bool { return !d.certain[key] }

// findDoubt reads the changes after a point that is not exact. If some of them are compacted, it reads the next state
// that is known.
func findDoubt(ctx context.Context, f *history.Finder, r keyQuery,
	differences []history.KeyDifference) (doubt, error) {
	d := doubt{certain: map[string]bool{}, unseen: true}
	for _, one := range differences {
		d.certain[one.Key()] = false
	}
	var parts []history.Part
	if r.Point.Until > r.Point.Revision {
		err := f.Focus(ctx, r.Point.Backup.ID)
		if err == nil {
			parts, err = f.Parts(ctx, r.Point.Revision+1, r.Point.Until)
		}
		if err != nil {
			return d, err
		}
	}
	if len(parts) == 0 || parts[len(parts)-1].Last != r.Point.Until ||
		slices.ContainsFunc(parts, func(p history.Part) bool { return p.IsGap() || p.Source.Line != r.Point.Line }) {
		return d, d.readLater(ctx, f, r)
	}
	d.unseen = false
	for key := range d.certain {
		d.certain[key] = true
	}
	for _, part := range parts {
		for _, keys := range r.ranges() {
			for k, err := range history.Changes(ctx, f, part, keys) {
				if err != nil {
					return d, err
				}
				if _, differs := d.certain[k.Key]; differs {
					d.certain[k.Key] = false
				} else {
					d.unseen = true
				}
			}
		}
	}
	return d, nil
}

// readLater finds the keys that a later backup still has in the version of the point. Any other key may have existed in
// between.
func (d *doubt) readLater(ctx context.Context, f *history.Finder, r keyQuery) error {
	later, found := f.Later(ctx, r.Point)
	if !found {
		return nil
	}
	d.unseen = false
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
			if _, differs := d.certain[k.Key]; differs {
				d.certain[k.Key] = unchanged
			}
			isComplete = unchanged && selected == dbfile.OneKey(k.Key)
		}
		d.unseen = d.unseen || !isComplete
	}
	return nil
}
