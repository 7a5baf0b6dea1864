package capture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// copyTime limits one attempt to copy changes. The next attempt continues it.
const copyTime = 5 * time.Minute

// A storeReview brings each store to a base backup, and unbroken changes up to the last revision that the store has
// taken.
type storeReview struct {
	repo   *repository.Repository
	stream *archive.Stream
	start  int64 // the revision before the stream's first
	users  access
	shared *history.History // if set, its listing of the changes is used

	bases    []catalog.Snapshot // the backups that are states of the stream, the oldest first
	newest   catalog.Snapshot   // see [repository.NewestWritten]
	unlisted map[string]error   // by store
	misdated catalog.Snapshot   // the newest backup, if only its time keeps it from being a base; or zero
	isLeft   bool               // see [archive.Listing.HasLeft]
}

// A storeGap is what one store lacks after a review. The zero value means that the store is complete.
type storeGap struct {
	lacks       error
	needsBackup bool
}

// isCompleteInShared reports whether r.shared is recent, and shows that each store has the revision that it has taken.
func (r *storeReview) isCompleteInShared(ctx context.Context, stores []*destination, taken []int64) bool {
	if r.shared == nil || time.Since(r.shared.Began) > sharedFor {
		return false
	}
	r.findBases(r.shared)
	for i, d := range stores {
		if r.inspect(ctx, d.Name, taken[i]).lacks != nil {
			return false
		}
	}
	return !r.isLeft
}

// findBases finds the backups that are states of the stream. An import does not count, because no restore chooses it.
func (r *storeReview) findBases(h *history.History) {
	backups, lines, err := slices.Clone(h.Snaps), h.Lines, h.SnapsErr
	if len(lines) == 0 {
		err = h.Unlisted()
	}
	r.isLeft = false
	r.unlisted = map[string]error{}
	for _, e := range repository.StoreErrors(err) {
		r.unlisted[e.Store] = e
	}
	r.newest, _ = repository.NewestWritten(backups)
	for i, l := range slices.Backward(lines) { // the next backup continues the cluster's last line
		if l.ClusterID == r.stream.ClusterID && l.Source != catalog.LineImport {
			r.isLeft = archive.Listing{Lines: lines}.HasLeft(r.stream, l.Line) && l.Time.Before(time.Now())
			lines = lines[i:]
			break
		}
	}
	listed, now := archive.Listing{Lines: lines}, time.Now()

	r.misdated = catalog.Snapshot{}
	if b, ok := catalog.Newest(backups); ok && b.Revision > r.start && listed.IsOfCluster(r.stream, b) &&
		(catalog.IsFuture(b.Time, now) || catalog.IsFuture(r.stream.Began, b.Time)) {
		r.misdated = b
	}
	r.bases = slices.DeleteFunc(backups, func(b catalog.Snapshot) bool {
		return b.Failed() || b.Imported || b.Revision < r.start || b.Time.After(now) || !listed.MayInclude(r.stream, b)
	})
}

// complete copies what a store lacks from the others. Only what none of them can give needs a backup.
func (r *storeReview) complete(ctx context.Context, store string, taken int64) storeGap {
	found := r.inspect(ctx, store, taken)
	if r.newest.Encrypted && !r.stream.Encrypted { // plain text is not copied
		return found
	}
	if !found.needsBackup || len(r.bases) == 0 || len(r.repo.Stores()) == 1 {
		return found
	}
	newest := &r.bases[len(r.bases)-1]
	if !slices.Contains(newest.Stores, store) && r.hasUsers(ctx, *newest) {
		copying, cancel := context.WithTimeout(ctx, uploadTime(newest.StoredBytes))
		defer cancel()
		if err := r.repo.Copy(copying, *newest, store, nil); err != nil {
			return storeGap{lacks: fmt.Errorf("%w: %w", found.lacks, err), needsBackup: r.wouldGetBackup(store, err)}
		}
		newest.Stores = append(slices.Clone(newest.Stores), store)
	}
	r.copyChanges(ctx, store, archive.Span{First: newest.Revision + 1, Last: taken})
	return r.inspect(ctx, store, taken)
}

// wouldGetBackup reports whether a new backup would reach a store to which a copy has failed. Without the right to
// read, only the first store gets backups.
func (r *storeReview) wouldGetBackup(store string, copyErr error) bool {
	isOwn := func(e *repository.StoreError) bool { return e.Store == store }
	if slices.ContainsFunc(repository.StoreErrors(copyErr), isOwn) {
		return false
	}
	return !errors.Is(copyErr, storage.ErrDenied) || store == r.repo.Stores()[0]
}

// copyChanges copies the revisions of a span that only other stores have, as far as that succeeds.
func (r *storeReview) copyChanges(ctx context.Context, store string, span archive.Span) {
	listed, _ := r.listChanges(ctx, span.First-1, r.repo.Stores()...) // those that respond can be enough
	listed.Objects = slices.DeleteFunc(listed.Objects, func(o archive.Object) bool { return o.First > span.Last })
	ctx, cancel := context.WithTimeout(ctx, copyTime)
	defer cancel()
	all := archive.Retention{Listing: archive.Listing{Archive: r.repo.Changes(), Streams: []*archive.Stream{listed}}}
	_, _ = all.Copy(ctx, store, false) // a backup replaces what is missing afterwards
}

func (r *storeReview) listChanges(ctx context.Context, after int64, stores ...string) (*archive.Stream, error) {
	return withListTimeout(ctx, func(ctx context.Context) (*archive.Stream, error) {
		h := cmp.Or(r.shared, &history.History{Backups: r.repo}) // a literal lists anew
		l := h.StoredChanges(ctx, after, stores...)
		return l.Named(r.stream.Name), l.Err
	})
}

// inspect finds out whether a restore from one store would reach a revision, with the present users.
func (r *storeReview) inspect(ctx context.Context, store string, revision int64) storeGap {
	if err := r.unlisted[store]; err != nil {
		return storeGap{lacks: err}
	}
	if b := r.misdated; slices.Contains(b.Stores, store) && b.Revision < revision { // the next one replaces it as newest
		return storeGap{lacks: fmt.Errorf("a wrong clock has dated backup %s", b.ID), needsBackup: true}
	}
	for _, base := range slices.Backward(r.bases) {
		if !slices.Contains(base.Stores, store) || slices.Contains(base.Damaged, store) {
			continue
		}
		if !r.hasUsers(ctx, base) {
			return storeGap{lacks: errUsersChanged, needsBackup: true}
		}
		listed, err := r.listChanges(ctx, base.Revision, store)
		if err != nil {
			return storeGap{lacks: err}
		}
		if reach := listed.Reach(catalog.Moment{Revision: base.Revision}).Revision; reach < revision {
			return storeGap{lacks: fmt.Errorf("store %s lacks revision %d", store, reach+1), needsBackup: true}
		}
		return storeGap{}
	}
	return storeGap{lacks: fmt.Errorf("store %s has no good backup since capture began", store), needsBackup: true}
}

// hasUsers reports whether a backup has the present users and roles.
func (r *storeReview) hasUsers(ctx context.Context, b catalog.Snapshot) bool {
	hasNone := r.users.Revision <= 1 && !r.users.Enabled
	if hasNone || b.Time.After(r.users.seen) { // members can count the changes of users differently
		return true
	}
	m, _ := withListTimeout(ctx, func(ctx context.Context) (catalog.Manifest, error) { return r.repo.Manifest(ctx, b) })
	return (r.users.Revision <= 1 || r.users.Revision == m.AuthRevision) && (!r.users.Enabled || m.AuthEnabled)
}
