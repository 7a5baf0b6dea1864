package history

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
)

// This file tells the deletion of leased keys by mistake from the end of their leases, and from their owners' work.

// A LeaseFilter returns those of some leased keys that can be put back with their leases.
type LeaseFilter func(ctx context.Context, keys []dbfile.Version) ([]dbfile.Version, error)

// selectLeased returns the leased keys that count among those that one request has deleted. leases are those of the
// file with the request. A single key counts only if it is data, because an owner releases its key in the same way.
func (q DeletionQuery) selectLeased(ctx context.Context, keys []dbfile.Version, isSingle bool,
	leases dbfile.LeaseTable) ([]dbfile.Version, error) {
	keys = slices.DeleteFunc(keys, func(v dbfile.Version) bool {
		_, exists := leases.Lease(v.Lease) // which saves a request for each lease that has expired
		return !exists || isSingle && !(agents.DataRule{}).IsData(v.Key, v.Lease, leases)
	})
	if q.Leased == nil || len(keys) == 0 {
		return nil, nil
	}
	return q.Leased(ctx, keys)
}

// DeletedAlone returns those of some keys whose last known deletion after a revision was a request for this one key.
// It reads the history of a source. After a stored source, it also reads the running cluster's history.
func (f *Finder) DeletedAlone(ctx context.Context, newest *Source, after int64, keys map[string]bool) (
	alone map[string]bool, _ error) {
	segments := f.searchBack(ctx, newest, after)
	if newest.Kind != KindStore {
		segments = func(yield func(segment, error) bool) {
			_, err := f.Open(ctx, newest)
			yield(segment{Source: newest, first: newest.compacted, next: newest.Last}, err)
		}
	}

	alone = map[string]bool{}
	for s, err := range segments {
		if err != nil {
			return nil, err
		}
		inSegment := map[string]bool{}
		for request, err := range readRequests(ctx, s, max(s.first, after)+1, dbfile.HistoryOptions{}) {
			if err != nil {
				return nil, err
			}
			for _, v := range request {
				if _, isDeletedLater := alone[v.Key]; v.Deleted && keys[v.Key] && !isDeletedLater {
					inSegment[v.Key] = countDeleted(request) == 1
				}
			}
		}
		if maps.Copy(alone, inSegment); s.first <= after || len(alone) == len(keys) {
			break
		}
	}
	return alone, nil
}

// readRequests yields the changes of each revision of a segment, from first on. An error is yielded last.
func readRequests(ctx context.Context, s segment, first int64,
	o dbfile.HistoryOptions) iter.Seq2[[]dbfile.Version, error] {
	return func(yield func([]dbfile.Version, error) bool) {
		last := min(s.Last, s.next)
		if last < first {
			return
		}
		var request []dbfile.Version
		for v, err := range dbfile.ReadHistory(ctx, s.opened.File, first, last, o) {
			if err != nil {
				yield(nil, err)
				return
			}
			if len(request) > 0 && request[0].ModRevision != v.ModRevision {
				if !yield(request, nil) {
					return
				}
				request = nil
			}
			request = append(request, v)
		}
		if len(request) > 0 {
			yield(request, nil)
		}
	}
}

func countDeleted(request []dbfile.Version) (n int) {
	for _, v := range request {
		if v.Deleted {
			n++
		}
	}
	return n
}
