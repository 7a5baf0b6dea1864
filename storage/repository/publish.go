package repository

import (
	"context"
	"errors"
	"fmt"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

var errVanished = errors.New("was stored, and is no longer there")

// publish writes the manifest of a backup whose objects are confirmed. Until then a sweep can remove them, and a disk
// can be unmounted with them. So it looks for them afterwards, and takes the manifest back if one is gone.
func publish(ctx context.Context, s Named, snap catalog.Snapshot, objects []catalog.Object, manifest []byte) error {
	if err := put(ctx, s.Store, snap.ManifestKey(), manifest); err != nil {
		return &StoreError{s.Name, err}
	}
	listed, _ := sizes(ctx, s, snap) // a listing can fail or be late: then each object is asked for
	for _, o := range objects {
		if _, ok := listed[o.Key]; !ok && isGone(ctx, s.Store, o.Key) {
			err := fmt.Errorf("%s %w: see whether the store is mounted, and try again", o.Key, errVanished)
			return &StoreError{s.Name, errors.Join(err, s.Store.Delete(ctx, snap.ManifestKey()))}
		}
	}
	return nil
}

// isGone reports whether the store answers that it has no such object. No other error undoes a confirmation.
func isGone(ctx context.Context, s storage.Store, key string) bool {
	return provesMissing(storage.ProbeRead(ctx, s, key))
}

// objectsOf returns the objects that a manifest names.
func objectsOf(m catalog.Manifest) []catalog.Object {
	if m.Facts == nil {
		return []catalog.Object{m.Data}
	}
	return []catalog.Object{m.Data, *m.Facts}
}
