package archive

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// A View is the path of a cluster in a store, with lasting objects as they were written, even if they were hidden or
// overwritten later. All other objects are as the store shows them, so that what was ended stays ended.
type View struct {
	storage.Store
	storage.Sweeper
	Name string

	Cache         PrivateCache // for this store and path
	CachesObjects bool         // see [View.noteListed]

	cacheable sync.Map // storage.Object by key, from the last listing of this key
	histories sync.Map // *storage.KeyHistory by key, from the last listing of this key
	archived  sync.Map // by key, when an object was last found to be in an archive
	locks     lockCache
}

// NewView returns the view of a store.
func NewView(name string, s storage.Store) *View {
	return &View{Store: s, Sweeper: storage.AsSweeper(s), Name: name}
}

// isLasting reports whether a restore needs the object: a line, a part of a backup, or captured changes.
func isLasting(key string) bool {
	folder, _, _ := strings.Cut(key, "/")
	switch folder + "/" {
	case catalog.LinesPrefix, catalog.SnapshotsPrefix:
		return strings.HasSuffix(key, ".json") || strings.Contains(key, ".zst")
	case changesPrefix:
		return !strings.HasSuffix(key, failedSuffix) && !strings.HasSuffix(key, searchSuffix)
	}
	return false
}

const changesPrefix = "changes/"

// Unwrap lets package storage reach the bucket.
func (v *View) Unwrap() (any, string) { return v.Store, "" }

// List implements [storage.Store].
func (v *View) List(ctx context.Context, prefix, after string) iter.Seq2[storage.Object, error] {
	if !isLasting(prefix + ".json") {
		return v.Store.List(ctx, prefix, after)
	}
	return func(yield func(storage.Object, error) bool) {
		for o, err := range v.Store.List(storage.WithHistory(ctx), prefix, after) {
			v.noteListed(o)
			switch h := o.History; {
			case h == nil:
				v.histories.Delete(o.Key)
			case isLasting(o.Key):
				v.histories.Store(o.Key, h)
				o.Size, o.Modified = h.Versions[0].Size, h.Versions[0].Modified
			case h.Hidden:
				continue
			}
			if !yield(o, err) {
				return
			}
		}
	}
}

func (v *View) history(key string) *storage.KeyHistory {
	value, _ := v.histories.Load(key)
	h, _ := value.(*storage.KeyHistory)
	return h
}

func (v *View) hasHistories() bool {
	for range v.histories.Range {
		return true
	}
	return false
}

// A change is what others have done to an object, or "".
type change string

const (
	hidden      change = "hidden"
	overwritten change = "overwritten"
)

// changeOf returns the change of the first of the listed objects that has one. The same bytes again are no change.
func (v *View) changeOf(keys ...string) change {
	for _, key := range keys {
		switch h := v.history(key); {
		case h == nil:
		case h.Hidden:
			return hidden
		case h.Versions[0].ETag != h.Versions[len(h.Versions)-1].ETag:
			return overwritten
		}
	}
	return ""
}

// oldest returns the first version of a listed object, or "" if it has only one.
func (v *View) oldest(key string) string {
	if h := v.history(key); h != nil {
		return h.Versions[0].ID
	}
	return ""
}

// Get implements [storage.Store]. If the first version is gone or may not be read, it reads the present one.
func (v *View) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	if o, ok := v.cacheable.Load(key); ok && offset == 0 && strings.HasPrefix(key, changesPrefix) {
		return v.getCached(ctx, o.(storage.Object))
	}
	body, err := v.Store.Get(storage.WithVersion(ctx, v.oldest(key)), key, offset)
	if v.history(key) != nil && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, storage.ErrDenied)) {
		if body, err := v.Store.Get(ctx, key, offset); err == nil {
			return body, nil
		}
	}
	if errors.Is(err, storage.ErrArchived) && !strings.HasPrefix(key, changesPrefix) { // changes are too many
		v.archived.Store(key, time.Now())
	} else if err == nil {
		v.archived.Delete(key)
	}
	return body, err
}

// mostVersions is the number of versions that are tried. Others can add any number of them, but only newer ones.
const mostVersions = 8

// OpenVerified returns the oldest version of a listed object that verifies, or else the oldest one. It calls verifies
// only if there is a choice, so the caller still checks what it reads.
func OpenVerified(ctx context.Context, s storage.Store, key string,
	verifies func(io.Reader) bool) (io.ReadCloser, error) {
	var h *storage.KeyHistory
	v, ok := s.(*View)
	if ok {
		h = v.history(key)
	}
	if h == nil || len(h.Versions) == 1 {
		return s.Get(ctx, key, 0)
	}
	for _, version := range h.Versions[:min(len(h.Versions), mostVersions)] {
		ctx := storage.WithVersion(ctx, version.ID)
		body, err := v.Store.Get(ctx, key, 0)
		if err != nil {
			break // no answer is no reason to prefer a newer one
		}
		watched := &watchedReader{r: body}
		isGood := verifies(watched)
		if _ = body.Close(); watched.err != nil { // it was only read
			return nil, watched.err
		} else if isGood {
			return v.Store.Get(ctx, key, 0)
		}
	}
	return s.Get(ctx, key, 0)
}

// A watchedReader keeps the error of a stream that has broken.
type watchedReader struct {
	r   io.Reader
	err error
}

func (w *watchedReader) Read(p []byte) (int, error) {
	n, err := w.r.Read(p)
	if err != nil && err != io.EOF {
		w.err = err
	}
	return n, err
}

// Put implements [storage.Store]. It locks lasting objects.
func (v *View) Put(ctx context.Context, key string, r io.Reader) (storage.Object, error) {
	if isLasting(key) {
		ctx = storage.WithLock(ctx)
	}
	return v.Store.Put(ctx, key, r)
}

// withoutLock returns the store for an object that replaces others whose locks have ended. Only its Put may be used.
func (s Store) withoutLock() Store {
	if v, ok := s.Store.(*View); ok {
		s.Store = v.Store
	}
	return s
}

// Delete implements [storage.Store].
func (v *View) Delete(ctx context.Context, key string) error {
	err := v.Store.Delete(ctx, key)
	if err == nil {
		v.cacheable.Delete(key)
		v.histories.Delete(key)
		v.archived.Delete(key)
	}
	return err
}

// Confirm implements [storage.Confirmer].
func (v *View) Confirm(ctx context.Context, key string, want storage.Want) (string, error) {
	if v.history(key) != nil {
		return storage.ReadBack(ctx, v, key, want)
	}
	return storage.Confirm(ctx, v.Store, key, want)
}

// Rule returns how the store locks new objects.
func (v *View) Rule() storage.LockRule {
	if b, _, ok := storage.LockingBucketOf(v); ok {
		return b.Rule()
	}
	return storage.LockRule{}
}

// Extend locks listed objects for at least as long as one that is written now. The store must have a [View.Rule].
func (v *View) Extend(ctx context.Context, now time.Time, keys ...string) error {
	b, prefix, _ := storage.LockingBucketOf(v)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(manifestsAtOnce)
	for _, key := range keys {
		group.Go(func() error {
			err := storage.ExtendLock(ctx, b, prefix+key, v.oldest(key), now)
			if !errors.Is(err, fs.ErrNotExist) { // facts are optional
				return err
			}
			return nil
		})
	}
	return group.Wait()
}

func copiesIn(store string, snaps []catalog.Snapshot) []catalog.Snapshot {
	return slices.DeleteFunc(slices.Clone(snaps), func(s catalog.Snapshot) bool {
		return !slices.Contains(s.Stores, store)
	})
}

// changedSince returns the streams with a listed object that was written from a moment on, and changed.
func (v *View) changedSince(t time.Time) (streams []string) {
	for key, h := range v.histories.Range {
		rest, ok := strings.CutPrefix(key.(string), changesPrefix)
		if ok && !h.(*storage.KeyHistory).Versions[0].Modified.Before(t) && v.changeOf(key.(string)) != "" {
			stream, _, _ := strings.Cut(rest, "/")
			streams = append(streams, message.SafeLine(stream))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(streams)))
}
