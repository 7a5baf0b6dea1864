package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// Forever is how long changes are kept without a retention.
	Forever = 100 * 365 * day

	day = 24 * time.Hour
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

// spans returns the spans of a stream. With signers, it adds those without regard to marks, which anyone can write.
func (r Retention) spans(s *Stream) []Span {
	if r.Archive == nil || !r.Archive.Trust.Requires() {
		return s.Spans()
	}
	unmarked := Stream{Objects: slices.Clone(s.Objects)}
	for i := range unmarked.Objects {
		unmarked.Objects[i].Failed = false
	}
	return slices.Compact(append(s.Spans(), unmarked.Spans()...))
}

// Needed returns the ids of the backups that must stay for the changes.
func (r Retention) Needed() map[string]bool {
	needed := map[string]bool{}
	for _, s := range r.Streams {
		for _, span := range r.spans(s) {
			for _, b := range r.bases(s, span) {
				needed[b.ID] = true
			}
		}
	}
	return needed
}

// split returns the objects of a stream that are no longer needed, and the others. Changes after the last backup of a
// line or a stream may be the end of a history, and stay as long as this backup.
func (r Retention) split(s *Stream) (old, kept []Object) {
	needed, last := int64(NewestRevision), map[string]catalog.Snapshot{}
	for _, span := range r.spans(s) {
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
	end := s.End()
	for _, b := range slices.Backward(r.Backups) {
		if r.MayInclude(s, b) && !b.Time.After(end.Time) {
			if s.Reach(catalog.Moment{Revision: b.Revision}).Revision == end.Last {
				needed = min(needed, b.Revision)
			}
			break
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

// portions divides objects into the parts that are deleted together. Each entry of an outline is a part.
func portions(objects []Object) (parts [][]Object) {
	for i, o := range objects {
		if i == 0 || isOutline(o) || isOutline(objects[i-1]) || len(parts[len(parts)-1]) == skipAfter {
			parts = append(parts, nil)
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], o)
	}
	return parts
}

// ExpiredChanges is the result of a retention in one store, in numbers of objects.
type ExpiredChanges struct {
	Store   string `json:"store"`
	Objects int    `json:"objects"` // before
	Old     int    `json:"old"`     // no longer needed
	Deleted int    `json:"deleted"` // of the old ones
	Joined  int    `json:"joined"`  // replaced by larger ones
	Note    string `json:"note,omitempty"`
}

// Apply deletes old objects and search results, and joins small ones. Locks and missing rights are no error.
func (r Retention) Apply(ctx context.Context, dryRun bool) (e ExpiredChanges, err error) {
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
		for _, listed := range portions(old) {
			part, failure := r.Archive.resolve(ctx, s, listed)
			if failure == nil {
				failure = r.Archive.remove(ctx, s, part)
			}
			if !succeeded("deleted", failure) {
				break
			}
			e.Deleted += len(part)
		}
		succeeded("deleted", r.Archive.remove(ctx, s, s.outdatedSearches(kept)))
		for _, group := range groups(kept, s.End().Last) {
			failure := r.Archive.joinListed(ctx, s, group)
			if isUnjoinable(failure) {
				continue
			}
			if succeeded("joined", failure) {
				e.Joined += len(group)
			} else if !errors.Is(failure, ErrDamaged) {
				break
			}
		}
	}
	return e, err
}
