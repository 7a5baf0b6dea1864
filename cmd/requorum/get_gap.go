package main

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

// findOrGap does the same as find. If no backup contains the whole state, but a later one can contain some of its
// keys, it also returns this gap.
func (p *past) findOrGap(ctx context.Context, at string) (history.Point, *history.Gap, error) {
	ref, err := p.backupRef(cmp.Or(at, "latest"))
	if err != nil {
		return history.Point{}, nil, err
	}
	point, findErr := p.find(ctx, ref)
	earlier := &point
	if errors.Is(findErr, catalog.ErrNothingToRestore) {
		earlier = nil
	} else if findErr != nil {
		return point, nil, findErr
	}
	gap, err := p.backups.FindGap(ctx, ref, earlier)
	if gap == nil {
		return point, nil, cmp.Or(err, findErr)
	}
	return point, gap, nil
}

// getInGap prints the keys at a revision that was compacted before the next backup, and notes which are not exact.
func (p *past) getInGap(ctx context.Context, f getFlags, gap *history.Gap, selected dbfile.KeyRange) error {
	later, err := p.keys(ctx, gap.Later, selected)
	if err != nil {
		return err
	}
	var earlier iter.Seq2[history.Key, error] = func(func(history.Key, error) bool) {}
	if gap.Earlier != nil {
		if earlier, err = p.keys(ctx, *gap.Earlier, selected); err != nil {
			return err
		}
	}
	p.printNote("revision %d is compacted: keys that did not change until revision %d are exact, from backup %s; "+
		"keys that are in no backup are missing", gap.Revision, gap.Later.Revision, gap.Later.Backup.ID)
	unknown := func(key string) { p.printNote("%s existed, but no backup has its value", printable(key)) }
	keys := func(yield func(history.Key, error) bool) {
		for k, err := range gap.Keys(earlier, later, unknown) {
			if k.Uncertain && !p.json() {
				p.printNote("%s is uncertain: this is its value at revision %d, from backup %s", printable(k.Key),
					gap.Earlier.Revision, gap.Earlier.Backup.ID)
			}
			if !yield(k, err) {
				return
			}
		}
	}
	if p.json() {
		head := getHead(gap.Later)
		head["revision"], head["compacted"] = gap.Revision, true
		return p.getJSON(f, head, keys)
	}
	_, err = p.printKeys(f, keys)
	return err
}
