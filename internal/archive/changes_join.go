package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/storage"
)

// This file makes new objects of stored segments: in the same store, or in another one.

// joinedSize is the number of bytes up to which objects are joined.
const joinedSize = 8 << 20

// groups returns the runs of small objects of one hour. The newest object is in none, so that a listing which misses
// objects during a join shows a gap, and not an earlier end.
func groups(objects []Object, end int64) (all [][]Object) {
	var last Label
	var size int64
	for _, o := range objects {
		if isNewest := o.Last == end && o.outlines < 2; o.Failed || isNewest {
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
	return slices.DeleteFunc(all, func(group []Object) bool { return len(group) == 1 && group[0].outlines < 2 })
}

// CountJoinable returns the number of objects that joins would replace. The stream must be limited to one store.
func (s *Stream) CountJoinable() (n int) {
	for _, group := range groups(s.Objects, s.End().Last) {
		n += len(group)
	}
	return n
}

// joinListed joins a group of a listing, which can have entries of an outline.
func (a *Archive) joinListed(ctx context.Context, s *Stream, listed []Object) error {
	objects, err := a.resolve(ctx, s, listed)
	for _, group := range groups(objects, s.End().Last) {
		if err == nil {
			group, err = a.removeOneLeftover(ctx, s, group)
		}
		if err == nil {
			err = a.join(ctx, s, group)
		}
	}
	return err
}

// removeOneLeftover removes one object that an earlier join has left beside its result, and returns the others. So a
// store that still refuses deletions shows that before all of them are read again. Only this refusal is an error.
func (a *Archive) removeOneLeftover(ctx context.Context, s *Stream, group []Object) ([]Object, error) {
	part := *s
	part.Objects = group
	overlaps := part.contested()
	if len(overlaps) < 2 {
		return group, nil
	}

	pair := overlaps[0]
	joined, leftover := pair[0], pair[1] // a listing has the larger one first
	if isContained := leftover.IsWithin(joined.Span) && leftover.Span != joined.Span; !isContained {
		return group, nil
	}

	switch err := a.join(ctx, s, pair[:]); {
	case errors.Is(err, storage.ErrLocked) || errors.Is(err, storage.ErrDenied):
		return group, err
	case err != nil: // the whole group may make up for it
		return group, nil
	}
	return slices.DeleteFunc(slices.Clone(group), func(o Object) bool { return o.Label == leftover.Label }), nil
}

// join replaces consecutive objects of one store by one. Unsigned segments must not replace signed ones.
func (a *Archive) join(ctx context.Context, s *Stream, group []Object) error {
	part, store := *s, a.store(group[0].Store)
	part.Objects = group
	// Without the right to delete, each run would add a copy.
	if err := a.ProbeReplace(ctx, store.Name, s.Key(group[len(group)-1].Label)); err != nil {
		return err
	}
	if err := a.refuseClash(ctx, s, part.contested()...); err != nil {
		return err
	}
	joined, err := a.Signed().transfer(ctx, &part, Span{group[0].First, part.End().Last}, store.withoutLock())
	if err != nil {
		return err
	}
	return a.remove(ctx, s, slices.DeleteFunc(slices.Clone(group), func(o Object) bool { return o.Label == joined.Label }))
}

// errClash means that neither of two objects can replace the other, because they may be of two writers.
var errClash = errors.New("a revision is in two different segments")

// refuseClash returns errClash for such objects, or another error if that is unknown. It needs no identity.
func (a *Archive) refuseClash(ctx context.Context, s *Stream, overlaps ...overlap) error {
	segments := map[Object][]segment{} // a joined object overlaps each of its leftovers
	for _, pair := range overlaps {
		for _, o := range pair {
			if _, isRead := segments[o]; isRead {
				continue
			}

			intact, err := a.Signed().get(ctx, s, o, io.Discard, 0)
			if err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, errUnsigned) {
				return err
			}
			segments[o] = intact
		}

		for _, g := range segments[pair[0]] {
			if slices.ContainsFunc(segments[pair[1]], g.clashes) {
				return errClash
			}
		}
	}
	return nil
}

// transfer stores the segments with a span as one object, and reads it back.
func (a *Archive) transfer(ctx context.Context, s *Stream, span Span, to Store) (o Object, err error) {
	good := *s
	good.Objects = slices.DeleteFunc(slices.Clone(s.Objects), func(o Object) bool { return o.Failed })
	c := a.fetchByRevisions(ctx, &good, span, &memoryFile{})
	for source, d := range c.read {
		if errors.Is(d.err, ErrDamaged) {
			_ = a.Mark(ctx, s, source, true) // without the right, verify marks it
		}
	}
	if c.Broken != nil {
		return o, c.Broken
	}
	o = Object{Label: c.segments[len(c.segments)-1].Label, Store: to.Name, Size: c.size}
	o.First = c.segments[0].First
	if slices.ContainsFunc(s.Objects, func(old Object) bool { return old.Failed && old.Label == o.Label }) {
		o.Time = o.Time.Add(time.Second) // no object is overwritten
	}
	if _, err = to.Put(ctx, s.Key(o.Label), c.reader()); err == nil || errors.Is(err, storage.ErrExists) {
		err = a.Check(ctx, s, o)
	}
	return o, err
}

// remove deletes objects of one store with their marks, if possible many with one request. The first and the last one
// take the ordinary way, which shows locks and missing rights, and lets the decorators of the store see the change.
func (a *Archive) remove(ctx context.Context, s *Stream, objects []Object) error {
	if len(objects) <= atOnce {
		return a.removeEach(ctx, s, objects)
	}
	if err := a.removeEach(ctx, s, objects[:1]); err != nil {
		return err
	}
	var keys []string
	for _, o := range objects[1 : len(objects)-1] {
		keys = append(keys, s.Key(o.Label))
	}
	deleted := storage.DeleteMany(ctx, a.store(objects[0].Store).Store, keys)
	return a.removeEach(ctx, s, slices.DeleteFunc(slices.Clone(objects[1:]), func(o Object) bool {
		return deleted[s.Key(o.Label)] && !o.Failed
	}))
}

func (a *Archive) removeEach(ctx context.Context, s *Stream, objects []Object) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(atOnce)
	for _, o := range objects {
		group.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err := a.store(o.Store).Delete(ctx, s.Key(o.Label)); err != nil {
				return err
			}
			return a.Mark(ctx, s, o, false)
		})
	}
	return group.Wait()
}

// ErrMarked means that a copy has a gap.
var ErrMarked = errors.New("captured changes that are marked as failed are not copied")

// Copy copies to a store what only others have and keep, and returns the number of objects.
func (r Retention) Copy(ctx context.Context, store string, dryRun bool) (copied int, err error) {
	hasOutline := func(s *Stream) bool { return slices.ContainsFunc(s.Objects, isOutline) }
	if !dryRun && slices.ContainsFunc(r.Streams, hasOutline) { // it shows which revisions there are, but no objects
		if lacking, err := r.Copy(ctx, store, true); lacking == 0 {
			return 0, err
		}
		if r.Streams, err = r.listObjects(ctx); err != nil {
			return 0, err
		}
	}

	for _, s := range r.Streams {
		_, kept := r.split(s)
		good, marked := s.Spans(), 0
		var others []Object
		for _, o := range kept {
			switch {
			case o.Store == store:
			case !o.Failed:
				others = append(others, o)
			case !slices.ContainsFunc(good, o.IsWithin):
				marked++
			}
		}

		n, damage, failure := r.Archive.copyLacking(ctx, s, others, store, dryRun)
		if copied, err = copied+n, errors.Join(err, damage, failure); failure != nil {
			return copied, err
		}
		if !dryRun && len(kept) > 0 {
			err = errors.Join(err, r.Archive.copyClashing(ctx, s, kept, store))
			r.Archive.copySearchResult(ctx, s, store)
		}
		if marked > 0 { // anyone can write a mark
			err = errors.Join(err, fmt.Errorf("%w (objects: %d); verify --all removes wrong marks", ErrMarked, marked))
		}
	}
	return copied, err
}

// listObjects lists the streams of a listing anew, without outlines.
func (l Listing) listObjects(ctx context.Context) (streams []*Stream, err error) {
	listed := l.Archive.List(ctx, l.Lines, l.after)
	for _, s := range l.Streams {
		streams = append(streams, listed.Named(s.Name))
	}
	return streams, listed.Err
}

// copyLacking copies the objects whose revisions a store lacks, many at once, and returns their number. It continues
// after damage, with the objects that overlap a damaged one.
func (a *Archive) copyLacking(ctx context.Context, s *Stream, objects []Object, store string, dryRun bool) (
	copied int, damage, err error) {
	has := s.In(store).Spans()
	for len(objects) > 0 && err == nil {
		var chosen, spare []Object
		for _, o := range objects {
			switch {
			case slices.ContainsFunc(has, o.IsWithin):
			case len(chosen) > 0 && o.Last <= chosen[len(chosen)-1].Last:
				spare = append(spare, o)
			default:
				chosen = append(chosen, o)
			}
		}
		if dryRun {
			return len(chosen), nil, nil
		}

		isCopied, damages := make([]bool, len(chosen)), make([]error, len(chosen))
		err = TransferAll(ctx, chosen, func(o Object) int64 { return o.Size }, func(i int) error {
			err := a.copy(ctx, s.overlapping(chosen[i].Span), chosen[i].Span, store)
			if isCopied[i] = err == nil; errors.Is(err, ErrDamaged) {
				damages[i], err = err, nil
			}
			return err
		})
		for i, o := range chosen {
			if isCopied[i] {
				copied, has = copied+1, append(has, o.Span)
			}
		}

		newDamage := errors.Join(damages...)
		if newDamage == nil {
			break
		}
		damage, objects = errors.Join(damage, newDamage), spare
	}
	return copied, damage, err
}

// overlapping returns the stream with only the objects that have a revision of a span.
func (s *Stream) overlapping(span Span) *Stream {
	part := *s
	part.Objects = nil
	for _, o := range s.Objects {
		if o.overlaps(span) {
			part.Objects = append(part.Objects, o)
		}
	}
	return &part
}

// copyClashing copies the objects of two writers one by one, so that a store gets both histories.
func (a *Archive) copyClashing(ctx context.Context, s *Stream, objects []Object, store string) error {
	part := *s
	part.Objects = objects
	overlaps := part.contested()
	if len(overlaps) == 0 {
		return nil
	}

	has := map[Label]bool{}
	for _, o := range s.In(store).Objects {
		has[o.Label] = true
	}
	for _, pair := range overlaps {
		lacking := slices.DeleteFunc(slices.Clone(pair[:]), func(o Object) bool { return has[o.Label] || o.Failed })
		if len(lacking) == 0 {
			continue
		}

		err := a.refuseClash(ctx, s, pair)
		isOutOfReach := errors.Is(err, fs.ErrNotExist) || errors.Is(err, storage.ErrArchived)
		if err == nil || isOutOfReach {
			continue
		}
		if !errors.Is(err, errClash) { // the store may lack one of two histories
			return err
		}

		for _, o := range lacking {
			part.Objects, has[o.Label] = []Object{o}, true
			if err := a.copy(ctx, &part, o.Span, store); err != nil {
				return err
			}
		}
	}
	return nil
}

// copy copies a span to a store, in the place of the failed objects within it. They stay if the store refuses that.
func (a *Archive) copy(ctx context.Context, s *Stream, span Span, store string) error {
	defer a.Outlines.forget(store)
	_, err := a.Signed().transfer(ctx, s, span, a.store(store))
	if errors.Is(err, errUnsigned) {
		_, err = a.transfer(ctx, s, span, a.store(store))
		return err
	}
	if err == nil {
		_ = a.remove(ctx, s, slices.DeleteFunc(slices.Clone(s.Objects), func(o Object) bool {
			return o.Store != store || !o.Failed || o.First < span.First || o.Last > span.Last
		}))
	}
	return err
}
