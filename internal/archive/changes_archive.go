package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"filippo.io/age"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// A Store is a store with its name, seen from the path of the cluster.
type Store struct {
	Name string
	storage.Store
}

// An Archive is the place of a cluster's changes. The zero value has none.
type Archive struct {
	Stores     []Store
	Recipients []age.Recipient
	Identities func() ([]age.Identity, error)
	// BackupRanges returns the ranges of backups without the changes, for [Listing.AddTo]. It reads at most maxReads
	// manifests. Only the archive of a repository has it.
	BackupRanges func(ctx context.Context, lines []catalog.Line, snaps []catalog.Snapshot, maxReads int) (
		catalog.Ranges, error)
	// Trust is the guard of the repository, also for its backups. It can be nil.
	Trust *Guard
	// Queue is where changes wait on this machine; see [Archive.WithQueue]. It is empty without capture.
	Queue Queue
	// Outlines can be nil.
	Outlines *Outlines
	// Uploads can be nil. Chains read its objects without asking a store.
	Uploads *Uploads
	// Buckets are the names of the stores that are known to be no directories.
	Buckets []string

	onlySigned bool
}

// In returns the part of the archive in some stores.
func (a *Archive) In(stores ...string) *Archive {
	part := *a
	part.Stores = slices.DeleteFunc(slices.Clone(a.Stores), func(s Store) bool { return !slices.Contains(stores, s.Name) })
	return &part
}

// Signed returns an archive that reads only segments with a valid signature, if these are enforced.
func (a *Archive) Signed() *Archive {
	part := *a
	part.onlySigned = a.Trust.Enforces()
	return &part
}

func (a *Archive) store(name string) Store {
	return a.Stores[slices.IndexFunc(a.Stores, func(s Store) bool { return s.Name == name })]
}

// List returns all streams, with the objects that have revisions after a revision. lines are those of the backups that
// will be compared with them.
func (a *Archive) List(ctx context.Context, lines []catalog.Line, after int64) Listing {
	return a.listWithoutRaces(ctx, lines, after, nil)
}

// ListOutline is [Archive.List] of all revisions, but it can sum up the old objects that an earlier call has listed,
// for at most [MaxCacheAge]. That is enough for ranges and [Retention.Apply], but not for reading changes.
func (a *Archive) ListOutline(ctx context.Context, lines []catalog.Line) Listing {
	return a.listWithoutRaces(ctx, lines, 0, a.Outlines)
}

func (a *Archive) listWithoutRaces(ctx context.Context, lines []catalog.Line, after int64, known *Outlines) Listing {
	l := a.list(ctx, after, known)
	hasGap := func(s *Stream) bool {
		spans := s.Spans()
		return len(spans) > 1 || len(spans) == 1 && after > 0 && spans[0].First > after+1
	}
	if l.Err == nil && slices.ContainsFunc(l.Streams, hasGap) { // perhaps objects were joined meanwhile
		l = a.list(ctx, after, known)
	}
	l.Lines, l.after = lines, after
	return l
}

func (a *Archive) list(ctx context.Context, after int64, known *Outlines) Listing {
	found, errs := make([][]*Stream, len(a.Stores)), make([]error, len(a.Stores))
	var all sync.WaitGroup
	for i, store := range a.Stores {
		all.Go(func() {
			if found[i], errs[i] = known.list(ctx, store, after); errs[i] != nil {
				errs[i] = fmt.Errorf("list the captured changes in store %s: %w", store.Name, errs[i])
			}
		})
		if store.Name == queueName { // it is the first, so the stores have what leaves it meanwhile
			all.Wait()
		}
	}
	all.Wait()
	byName := map[string]*Stream{}
	for _, s := range slices.Concat(found...) {
		if earlier := byName[s.Name]; earlier != nil {
			s.Objects, s.searches = append(earlier.Objects, s.Objects...), append(earlier.searches, s.searches...)
		}
		byName[s.Name] = s
	}
	l := Listing{Archive: a, Err: errors.Join(errs...)}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		byName[name].sort()
		l.Streams = append(l.Streams, byName[name])
	}
	return l
}

// sort gives the objects the order that [Stream] describes.
func (s *Stream) sort() {
	slices.SortStableFunc(s.Objects, func(a, b Object) int {
		return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(b.Last, a.Last))
	})
}

// Mark records whether an object has failed a verification. A failed object is a gap in listings.
func (a *Archive) Mark(ctx context.Context, s *Stream, o Object, failed bool) (err error) {
	if failed != o.Failed {
		defer a.Outlines.forget(o.Store)
	}
	switch key := s.Key(o.Label) + failedSuffix; {
	case o.Failed && !failed:
		err = a.store(o.Store).Delete(ctx, key)
	case failed && !o.Failed:
		_, err = a.store(o.Store).Put(ctx, key, strings.NewReader(""))
	}
	return err
}
