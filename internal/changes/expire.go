package changes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/locked"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// Forever is how long changes are kept without a retention.
	Forever = 100 * 365 * day

	day        = 24 * time.Hour
	joinedSize = 8 << 20 // objects are joined up to so many bytes
)

// A Retention decides about the changes in one store.
type Retention struct {
	Listing
	Backups []catalog.Snapshot // the good ones in this store, the oldest first
	Keep    time.Duration
	Now     time.Time
}

// cutoff returns the time before which changes are not needed. If backups stop, or the clock is ahead, nothing is lost.
func (r Retention) cutoff() (cutoff time.Time) {
	for _, b := range r.Backups {
		if !b.Time.After(r.Now) && !b.Imported {
			cutoff = b.Time.Add(-r.Keep)
		}
	}
	return cutoff
}

// bases returns the backups that the recent changes of a span need: the last one before them, and the last one of each
// day, which takes its place later.
func (r Retention) bases(s *Stream, span Span) (bases []catalog.Snapshot) {
	cutoff, end, period := r.cutoff(), s.End().Time, min(day, r.Keep)
	if !slices.ContainsFunc(s.Objects, func(o Object) bool { return o.Last == span.Last && !o.Time.Before(cutoff) }) {
		return nil
	}
	for _, b := range r.Backups {
		switch n := len(bases); {
		case !span.continues(b.Revision) || !r.MayInclude(s, b) || b.Time.After(end):
		case b.Time.Before(cutoff) || n == 1 && b.Revision == bases[0].Revision:
			bases = []catalog.Snapshot{b}
		case n > 1 && b.Time.Truncate(period).Equal(bases[n-1].Time.Truncate(period)):
			bases[n-1] = b
		default:
			bases = append(bases, b)
		}
	}
	return bases
}

// Needed returns the ids of the backups that must stay for the changes.
func (r Retention) Needed() map[string]bool {
	needed := map[string]bool{}
	for _, s := range r.Streams {
		for _, span := range s.Spans() {
			for _, b := range r.bases(s, span) {
				needed[b.ID] = true
			}
		}
	}
	return needed
}

// split returns the objects of a stream that are no longer needed, and the others. Changes after the last backup of a
// line are its only newest state, and stay as long as this backup.
func (r Retention) split(s *Stream) (old, kept []Object) {
	needed, last := int64(Newest), map[string]catalog.Snapshot{}
	for _, span := range s.Spans() {
		if bases := r.bases(s, span); len(bases) > 0 {
			needed = min(needed, bases[0].Revision)
		}
	}
	for _, b := range r.Backups {
		last[b.Line] = b
	}
	for line, b := range last {
		if slices.Contains(r.OfLine(line, r.Backups), s) {
			needed = min(needed, b.Revision)
		}
	}
	cutoff := r.cutoff()
	for _, o := range s.Objects {
		if o.Last <= needed && o.Time.Before(cutoff) {
			old = append(old, o)
		} else {
			kept = append(kept, o)
		}
	}
	return old, kept
}

// Expired is the result of a retention in one store, in numbers of objects.
type Expired struct {
	Store   string `json:"store"`
	Objects int    `json:"objects"` // before
	Old     int    `json:"old"`     // no longer needed
	Deleted int    `json:"deleted"` // of the old ones
	Joined  int    `json:"joined"`  // replaced by larger ones
	Note    string `json:"note,omitempty"`
}

// Apply deletes old objects, and joins small ones. Locks and missing rights are no error.
func (r Retention) Apply(ctx context.Context, dryRun bool) (e Expired, err error) {
	e.Store = r.Archive.Stores[0].Name
	succeeded := func(what string, failure error) bool {
		if errors.Is(failure, storage.ErrLocked) || errors.Is(failure, storage.ErrDenied) {
			e.Note = fmt.Sprintf("not all are %s: %v", what, failure)
		} else if !errors.Is(failure, fs.ErrNotExist) { // another run was faster
			err = errors.Join(err, failure)
		}
		return failure == nil
	}
	for _, s := range r.Streams {
		old, kept := r.split(s)
		if e.Objects, e.Old = e.Objects+len(s.Objects), e.Old+len(old); dryRun {
			continue
		}
		for part := range slices.Chunk(old, atOnce) {
			if !succeeded("deleted", r.Archive.remove(ctx, s, part)) {
				break
			}
			e.Deleted += len(part)
		}
		for _, group := range groups(kept, s.End().Last) {
			failure := r.Archive.join(ctx, s, group)
			if succeeded("joined", failure) {
				e.Joined += len(group)
			} else if !errors.Is(failure, ErrDamaged) {
				break
			}
		}
	}
	return e, err
}

// groups returns the runs of small objects of one hour. The newest object is in none, so that a listing which misses
// objects during a join shows a gap, and not an earlier end.
func groups(objects []Object, end int64) (all [][]Object) {
	var last Label
	var size int64
	for _, o := range objects {
		if o.Failed || o.Last == end {
			continue
		}
		if o.Last > last.Last { // otherwise it is left from a join that was interrupted
			if o.First > last.Last+1 || size+o.Size > joinedSize ||
				!o.Time.Truncate(time.Hour).Equal(last.Time.Truncate(time.Hour)) {
				all, size = append(all, nil), 0
			}
			last, size = o.Label, size+o.Size
		}
		all[len(all)-1] = append(all[len(all)-1], o)
	}
	return slices.DeleteFunc(all, func(group []Object) bool { return len(group) < 2 })
}

// join replaces consecutive objects of one store by one, after it has read that one back.
func (a *Archive) join(ctx context.Context, s *Stream, group []Object) error {
	part, store := *s, a.store(group[0].Store)
	part.Objects = group
	if locked.Is(ctx, store.Store, s.Key(part.End())) {
		return storage.ErrLocked
	}
	// Without the right to delete, each run would add a copy. This mark does not exist.
	if err := store.Delete(ctx, s.Key(part.End())+failedSuffix); err != nil {
		return err
	}
	joined, err := a.transfer(ctx, &part, Span{group[0].First, part.End().Last}, store)
	if err == nil {
		err = a.Check(ctx, s, joined)
	}
	if err != nil {
		return err
	}
	return a.remove(ctx, s, slices.DeleteFunc(slices.Clone(group), func(o Object) bool { return o.Label == joined.Label }))
}

// transfer stores the segments with a span as one object.
func (a *Archive) transfer(ctx context.Context, s *Stream, span Span, to Store) (o Object, err error) {
	c := a.Fetch(ctx, s, span, &memoryFile{})
	if c.Broken != nil {
		return o, c.Broken
	}
	o = Object{Label: c.segments[len(c.segments)-1].Label, Store: to.Name, Size: c.size}
	o.First = c.segments[0].First
	if _, err = to.Put(ctx, s.Key(o.Label), c.reader()); errors.Is(err, storage.ErrExists) {
		err = a.Check(ctx, s, o)
	}
	return o, err
}

func (a *Archive) remove(ctx context.Context, s *Stream, objects []Object) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(atOnce)
	for _, o := range objects {
		group.Go(func() error {
			if err := a.store(o.Store).Delete(ctx, s.Key(o.Label)); err != nil {
				return err
			}
			return a.Mark(ctx, s, o, false)
		})
	}
	return group.Wait()
}

// Copy copies to a store what only others have and keep, and returns the number of objects.
func (r Retention) Copy(ctx context.Context, store string, dryRun bool) (copied int, err error) {
	for _, s := range r.Streams {
		own := Stream{Objects: slices.DeleteFunc(slices.Clone(s.Objects), func(o Object) bool { return o.Store != store })}
		has, done := own.Spans(), int64(0)
		_, kept := r.split(s)
		for _, o := range kept {
			covers := func(span Span) bool { return span.First <= o.First && o.Last <= span.Last }
			if o.Store == store || o.Failed || o.Last <= done || slices.ContainsFunc(has, covers) {
				continue
			}
			var failure error
			if !dryRun {
				_, failure = r.Archive.transfer(ctx, s, o.Span, r.Archive.store(store))
			}
			if err = errors.Join(err, failure); failure == nil {
				copied, done = copied+1, o.Last
			} else if !errors.Is(failure, ErrDamaged) {
				return copied, err
			}
		}
	}
	return copied, err
}
