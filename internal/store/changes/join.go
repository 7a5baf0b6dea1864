package changes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/store/objectlock"
	"github.com/requorum/requorum/internal/store/trust"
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

// joinListed joins a group of a listing, which can have entries of an outline.
func (a *Archive) joinListed(ctx context.Context, s *Stream, listed []Object) error {
	objects, err := a.resolve(ctx, s, listed)
	for _, group := range groups(objects, s.End().Last) {
		if err == nil {
			err = a.join(ctx, s, group)
		}
	}
	return err
}

// join replaces consecutive objects of one store by one. Unsigned segments must not replace signed ones.
func (a *Archive) join(ctx context.Context, s *Stream, group []Object) error {
	part, store := *s, a.store(group[0].Store)
	part.Objects = group
	if objectlock.Is(ctx, store.Store, s.Key(group[len(group)-1].Label)) {
		return storage.ErrLocked
	}
	// Without the right to delete, each run would add a copy. This mark does not exist.
	if err := store.Delete(ctx, s.Key(group[len(group)-1].Label)+failedSuffix); err != nil {
		return err
	}
	joined, err := a.Signed().transfer(trust.WithoutLock(ctx), &part, Span{group[0].First, part.End().Last}, store)
	if err != nil {
		return err
	}
	return a.remove(ctx, s, slices.DeleteFunc(slices.Clone(group), func(o Object) bool { return o.Label == joined.Label }))
}

// transfer stores the segments with a span as one object, and reads it back.
func (a *Archive) transfer(ctx context.Context, s *Stream, span Span, to Store) (o Object, err error) {
	good := *s
	good.Objects = slices.DeleteFunc(slices.Clone(s.Objects), func(o Object) bool { return o.Failed })
	c := a.Fetch(ctx, &good, span, &memoryFile{})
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
	deleted := objectlock.DeleteMany(ctx, a.store(objects[0].Store).Store, keys)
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
	for _, s := range r.Streams {
		has, done := s.In(store).Spans(), int64(0)
		_, kept := r.split(s)
		good, marked := s.Spans(), 0
		for _, o := range kept {
			if o.Store != store && o.Failed && !slices.ContainsFunc(good, o.IsWithin) {
				marked++
			}
			if o.Store == store || o.Failed || o.Last <= done || slices.ContainsFunc(has, o.IsWithin) {
				continue
			}
			var failure error
			if !dryRun {
				failure = r.Archive.copy(ctx, s, o.Span, store)
			}
			if err = errors.Join(err, failure); failure == nil {
				copied, done = copied+1, o.Last
			} else if !errors.Is(failure, ErrDamaged) {
				return copied, err
			}
		}
		if marked > 0 { // anyone can write a mark
			err = errors.Join(err, fmt.Errorf("%w (objects: %d); verify --all removes wrong marks", ErrMarked, marked))
		}
	}
	return copied, err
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
