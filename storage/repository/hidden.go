package repository

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// On some servers, an object with the name of a directory hides that directory from listings, even as an old version.
// So an empty listing is proven before anything is stored or deleted because of it.

// ErrHidden is in the error of a listing if a link or a stray object can hide a part of the store.
var ErrHidden = storage.ErrKey

var errUnlisted = errors.New("is not in the store's listing")

// unlisted returns the error for an object that exists, and that no command would find.
func unlisted(key string) error {
	return fmt.Errorf("%s %w: remove the object that has the name of a directory above it, with all its versions and "+
		"delete markers", key, errUnlisted)
}

// isListed reports whether a listing has key.
func isListed(ctx context.Context, s storage.Store, prefix, after, key string) (bool, error) {
	for o, err := range s.List(ctx, prefix, after) {
		if err != nil || o.Key == key {
			return err == nil, err
		}
	}
	return false, nil
}

// provesMissing reports whether a store has answered a read with "no such object". If the read was also denied, that
// answer comes from a listing, which can hide the object.
func provesMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) && !errors.Is(err, storage.ErrDenied)
}

// refuseHiddenObject returns an error if an object that is not listed can be read. Without the right to read, the error
// is storage.ErrDenied.
func refuseHiddenObject(ctx context.Context, s storage.Store, key string) error {
	_, err := get(ctx, s, key)
	switch {
	case err == nil, errors.Is(err, errNotSmall):
		return unlisted(key)
	case provesMissing(err):
		return nil
	}
	return err
}

// refuseHiddenDirectory returns an error if an object below prefix would not be listed. It leaves one there to find
// out. A store that takes none is believed: deleting must work when it is full.
func refuseHiddenDirectory(ctx context.Context, s storage.Store, prefix string) error {
	key := prefix + "listed"
	if putOnce(ctx, s, key, []byte("shows that this directory can be listed\n")) == nil {
		if listed, err := isListed(ctx, s, key, "", key); err == nil && !listed {
			return unlisted(key)
		}
	}
	return nil
}

// refuseHiddenBackup returns an error if the data of a backup is listed by its name, but not among the backups. A store
// that is late with its listings has it in neither.
func refuseHiddenBackup(ctx context.Context, s storage.Store, snap catalog.Snapshot, dataKey string) error {
	isMissing := func() bool {
		listed, err := isListed(ctx, s, catalog.SnapshotsPrefix, snap.Stem(), dataKey)
		return err == nil && !listed
	}
	if isMissing() {
		if byName, _ := isListed(ctx, s, dataKey, "", dataKey); byName && isMissing() {
			return unlisted(dataKey)
		}
	}
	return nil
}

// isFolder reports whether key has the form of the folder of a line or of a backup.
func isFolder(key string) bool {
	return catalog.CheckID(catalog.KindLine, strings.TrimPrefix(key, catalog.SnapshotsPrefix)) == nil ||
		catalog.IsManifest(key+"/manifest.json")
}

// refuseHiddenFolders returns an error for an object with the name of a folder, unless its backups are listed, too.
func refuseHiddenFolders(folders []string, snaps []catalog.Snapshot) error {
	for _, key := range folders {
		if !slices.ContainsFunc(snaps, func(s catalog.Snapshot) bool {
			return s.Committed && (strings.HasSuffix(key, s.ID) || strings.HasSuffix(key, s.Line))
		}) {
			return fmt.Errorf("%w: %s can hide backups: if it is a link, put its target in its place; if it is an "+
				"object, remove it with all its versions", ErrHidden, key)
		}
	}
	return nil
}
