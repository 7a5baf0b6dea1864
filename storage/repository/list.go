package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage/catalog"
)

// Snapshots returns the committed backups of all stores, oldest first. A backup in several stores appears once.
// Snapshots reads one listing of each store, and only the manifests of backups that share an ID.
// With signers, it reads each manifest at most once, and leaves out unsigned backups after the first signed one.
//
// If a store cannot be listed, the error contains its [StoreError], and the backups of the other stores are valid. They
// can be shown, but must not be the reason to delete anything.
func (r *Repository) Snapshots(ctx context.Context) ([]catalog.Snapshot, error) {
	result, _ := r.BeginSnapshots(ctx)
	return result()
}

// BeginSnapshots is [Repository.Snapshots] in two steps. It returns when the listings of all stores have ended, with
// their errors. The caller can then list what must be newer than the backups, and must call result, which waits for the
// manifests.
func (r *Repository) BeginSnapshots(ctx context.Context) (result func() ([]catalog.Snapshot, error), unlisted error) {
	found, failures := make([][]catalog.Snapshot, len(r.stores)), make([]error, len(r.stores))
	survey := r.trust.Begin()
	var reading sync.WaitGroup
	unlisted = r.each(r.stores, func(i int, s Named) error {
		snaps, err := r.scan(ctx, s)
		reading.Go(func() {
			if failures[i] = survey.Read(ctx, r.trust.Views[i], snaps); failures[i] == nil {
				found[i], failures[i] = snaps, err
			}
		})
		return err
	})
	return func() ([]catalog.Snapshot, error) {
		reading.Wait()
		return r.merge(ctx, survey, found, r.each(r.stores, func(i int, _ Named) error { return failures[i] }))
	}, unlisted
}

// merge returns the backups that count among those of each store. err has the failures of the stores.
func (r *Repository) merge(ctx context.Context, survey *archive.Surveyor, found [][]catalog.Snapshot, err error) (
	[]catalog.Snapshot, error) {
	if err != nil {
		err = r.listingError("listing backups", err)
	}
	merged := catalog.Merge(func(yield func(string, []catalog.Snapshot) bool) {
		for i, s := range r.stores {
			if !yield(s.Name, found[i]) {
				return
			}
		}
	})
	r.noteEncryption(merged)
	return r.dropNamesakes(ctx, survey.Finish(ctx, merged, err)), err
}

// dropNamesakes removes stray directories that have the ID of another backup, which could not be named otherwise.
func (r *Repository) dropNamesakes(ctx context.Context, snaps []catalog.Snapshot) []catalog.Snapshot {
	count := make(map[string]int, len(snaps))
	for _, s := range snaps {
		count[s.ID]++
	}
	listed := map[string]bool{} // two of one second share their objects, so only one stays even if nothing can be read
	return slices.DeleteFunc(snaps, func(s catalog.Snapshot) bool {
		if count[s.ID] < 2 {
			return false
		}
		if !listed[s.Stem()+s.ID] && !r.isUnreadable(ctx, s) {
			listed[s.Stem()+s.ID] = true
			return false
		}
		count[s.ID]--
		return true
	})
}

// FailUnreadable counts the last and the newest of snaps as failed until they have their manifests, so that a stray
// directory does not hide the age of the backups. snaps must have passed [catalog.Mark].
func (r *Repository) FailUnreadable(ctx context.Context, snaps []catalog.Snapshot) {
	readable := ""
	for _, choose := range []func([]catalog.Snapshot) (catalog.Snapshot, bool){catalog.LastTaken, catalog.Newest} {
		for s, ok := choose(snaps); ok && s.Prefix != readable; s, ok = choose(snaps) {
			if !r.isUnreadable(ctx, s) {
				readable = s.Prefix
				break
			}
			i := slices.IndexFunc(snaps, func(b catalog.Snapshot) bool { return b.Prefix == s.Prefix })
			snaps[i].FailedAt, snaps[i].VerifiedAt = cmp.Or(s.Time, r.now()), time.Time{}
		}
	}
}

// isUnreadable reports whether the manifest of a backup is proven to be damaged, or another one's.
func (r *Repository) isUnreadable(ctx context.Context, s catalog.Snapshot) bool {
	_, err := r.Manifest(ctx, s)
	return errors.Is(err, ErrVerify)
}

// scan lists one store: backups and leftovers of uploads.
func (r *Repository) scan(ctx context.Context, s Named) ([]catalog.Snapshot, error) {
	strange, first := 0, ""
	var folders []string
	snaps, err := catalog.Group(catalogEntries(s.Store.List(ctx, catalog.SnapshotsPrefix, "")), func(e catalog.Entry) {
		if strange++; first == "" {
			first = e.Key
		}
		if isFolder(e.Key) {
			folders = append(folders, e.Key)
		}
	})
	if strange > 0 {
		r.log.Warn("unknown objects are among the backups; they are left alone", "store",
			s.Name, "count",
			strange, "first", first)
	}
	return snaps, cmp.Or(err, refuseHiddenFolders(folders, snaps))
}

// Manifest returns the manifest of a backup from the first store with a valid one. If the manifest does not agree with
// its key, the error is [ErrVerify].
func (r *Repository) Manifest(ctx context.Context, snap catalog.Snapshot) (catalog.Manifest, error) {
	var m catalog.Manifest
	err := r.tryStores(ctx, snap, func(s Named) (err error) {
		m, _, err = r.manifest(ctx, s, snap)
		return err
	})
	if err != nil {
		return catalog.Manifest{}, fmt.Errorf("manifest of %s: %w", snap.ID, err)
	}
	return m, nil
}

// manifest returns the manifest in one store, and its bytes.
func (r *Repository) manifest(ctx context.Context, s Named, snap catalog.Snapshot) (catalog.Manifest, []byte, error) {
	key := snap.ManifestKey()
	m, b, err := r.trust.Manifest(ctx, s.Store, snap)
	if errors.Is(err, fs.ErrNotExist) {
		return catalog.Manifest{}, nil, &VerifyError{snap.ID, s.Name, key, "missing", "it is not there", err}
	}
	if errors.Is(err, archive.ErrManifest) {
		err = &VerifyError{snap.ID, s.Name, key, "manifest", strings.ReplaceAll(err.Error(), "\n", " "), err}
	}
	return m, b, err
}

// tryStores calls f for one store of snap after the other until it succeeds. Otherwise it returns all errors.
func (r *Repository) tryStores(ctx context.Context, snap catalog.Snapshot, f func(Named) error) error {
	stores, err := r.selectStores(snap.Stores)
	if err != nil {
		return err
	}
	var errs []error
	for _, s := range stores {
		err := f(s)
		if err == nil {
			return nil
		}
		if own, ok := errors.AsType[*localError](err); ok {
			return own.err
		}
		if _, named := errors.AsType[*VerifyError](err); !named {
			err = &StoreError{s.Name, err}
		}
		errs = append(errs, err)
		if ctx.Err() != nil {
			break
		}
		if len(stores) > len(errs) {
			r.log.Warn("this copy cannot be used, trying the next store", "backup", snap.ID, "store", s.Name,
				"error", err)
		}
	}
	return errors.Join(errs...)
}

// localError is an error that another store cannot avoid: of the local disk, of the caller's reader or context, or of
// the store that is written to.
type localError struct{ err error }

func (e *localError) Error() string { return e.err.Error() }
func (e *localError) Unwrap() error { return e.err }
