package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// Delete removes a backup from the stores that snap names: the manifest first, then the other objects. If it is
// interrupted, a sweep removes the rest.
//
// During a restore, Delete does nothing and returns [ErrHeld]. For a protected backup it returns [ErrProtected]. If an
// object is locked (storage.ErrLocked), or the manifest may not be deleted, the store keeps the whole backup. The error
// names each store that kept something. A repository that has met a lock repeats that error until the lock may be over.
func (r *Repository) Delete(ctx context.Context, snap catalog.Snapshot) error {
	stores, err := r.selectStores(snap.Stores)
	if err != nil {
		return err
	}
	if len(stores) == 1 && r.view(stores[0].Name).IsStillLocked(snap, r.now()) {
		return fmt.Errorf("deleting %s: %w", snap.ID, &StoreError{stores[0].Name, storage.ErrLocked})
	}
	if err := r.refuseHeld(ctx); err != nil {
		return fmt.Errorf("deleting %s: %w", snap.ID, err)
	}
	err = r.each(stores, func(_ int, s Named) error {
		there, err := sizes(ctx, s, snap)
		if err != nil {
			return err
		}
		for key, size := range there {
			if err == nil && size > 0 && !catalog.IsManifest(key) && storage.IsLocked(ctx, s.Store, key) {
				err = fmt.Errorf("%s: %w", key, storage.ErrLocked)
			}
		}
		if err := cmp.Or(r.refuseProtected(ctx, snap.ID), err); err != nil { // last: a person may protect it right now
			return err
		}
		if err := s.Store.Delete(ctx, snap.ManifestKey()); err != nil {
			return err
		}
		return remove(ctx, s, snap)
	})
	for _, e := range StoreErrors(err) {
		if errors.Is(e, storage.ErrLocked) {
			r.view(e.Store).NoteLocked(snap, r.now())
		}
	}
	if err != nil {
		return fmt.Errorf("deleting %s: %w", snap.ID, err)
	}
	return nil
}

// remove deletes all objects of a backup without a manifest. If the manifest exists after all, remove returns an error.
func remove(ctx context.Context, s Named, snap catalog.Snapshot) error {
	there, err := sizes(ctx, s, snap)
	if err != nil {
		return err
	}
	keys := slices.Sorted(maps.Keys(there))
	if slices.ContainsFunc(keys, catalog.IsManifest) {
		return fmt.Errorf("backup %s has a manifest by now: it is left alone", snap.ID)
	}
	var errs []error
	for _, key := range keys {
		errs = append(errs, s.Store.Delete(ctx, key))
	}
	return errors.Join(errs...)
}

// Leftover is the rest of an upload that never finished.
type Leftover struct {
	Store string
	Key   string        // of the unfinished upload, or the prefix of objects without a manifest
	Bytes int64         // 0 for an unfinished upload to a bucket, which does not tell its size
	Age   time.Duration // by the store's own clock

	remove func(context.Context) error
}

// Swept is a leftover after a sweep.
type Swept struct {
	Leftover
	Err error // why it is still there, or nil
}

// Leftovers returns what Sweep would remove: objects without a manifest, unless they are protected, and unfinished
// uploads, if the credentials have the optional right to list them. The newest object of a backup must be older than
// SweepAfter by the store's own clock. The error contains a [StoreError] for each store that could not be listed; the
// leftovers of the others are valid.
func (r *Repository) Leftovers(ctx context.Context) ([]Leftover, error) {
	found := make([][]Leftover, len(r.stores))
	err := r.each(r.stores, func(i int, s Named) (err error) {
		found[i], err = r.leftovers(ctx, s)
		return err
	})
	if err != nil {
		err = fmt.Errorf("looking for leftovers of %s: %w", r.cluster, err)
	}
	return slices.Concat(found...), err
}

func (r *Repository) leftovers(ctx context.Context, s Named) ([]Leftover, error) {
	snaps, err := r.scan(ctx, s)
	if err != nil {
		return nil, err
	}
	sweeper := storage.AsSweeper(s.Store)
	var now time.Time // asked only if there is something to judge
	var found []Leftover
	for _, snap := range snaps {
		if snap.Committed {
			continue
		}
		if now.IsZero() {
			if now, err = sweeper.Now(ctx); err != nil {
				return nil, fmt.Errorf("the age of leftovers is unknown: %w", err)
			}
		}
		// The manifest of a protected backup may only be out of sight.
		if age := now.Sub(snap.Modified); age > r.sweepAfter && refuseProtectedIn(ctx, s, snap.ID) == nil {
			found = append(found, Leftover{s.Name, snap.Prefix, snap.StoredBytes, age,
				func(ctx context.Context) error { return remove(ctx, s, snap) }})
		}
	}
	for u, err := range sweeper.Unfinished(ctx, "") {
		if errors.Is(err, storage.ErrSweepDenied) {
			break
		} else if err != nil {
			return found, err
		}
		if u.Age > r.sweepAfter {
			found = append(found, Leftover{s.Name, u.Key, u.Size, u.Age,
				func(ctx context.Context) error { return sweeper.Abort(ctx, u) }})
		}
	}
	return found, nil
}

// Sweep removes what Leftovers returns. It never removes a backup with a manifest, or an unknown object. During a
// restore, it does nothing and returns [ErrHeld]. If a leftover is locked or may not be deleted, Swept.Err has the
// reason; an upload is left out if the optional right to abort it is missing. The error is about stores that could not
// be listed.
func (r *Repository) Sweep(ctx context.Context) ([]Swept, error) {
	if err := r.refuseHeld(ctx); err != nil {
		return nil, fmt.Errorf("sweeping: %w", err)
	}
	r.removeEnded(ctx)
	leftovers, err := r.Leftovers(ctx)
	var swept []Swept
	for _, l := range leftovers {
		if err := l.remove(ctx); !errors.Is(err, storage.ErrSweepDenied) {
			swept = append(swept, Swept{l, err})
		}
	}
	return swept, err
}
