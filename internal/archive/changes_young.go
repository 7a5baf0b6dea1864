package archive

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/storage"
)

// This file joins the objects of a stream while capture still writes it.

// JoinYoung joins the objects of a stream in one store, except the newest ones, which show who captures. It skips the
// revisions up to done, and returns the value of done for the next call.
func (a *Archive) JoinYoung(ctx context.Context, s *Stream, store string, done int64) (int64, error) {
	a, s = a.In(store), s.In(store)
	if s.IsContested() { // another join may have left objects
		done = 0
	}
	objects := s.Objects[:max(0, len(s.Objects)-sightedObjects)]
	objects = slices.DeleteFunc(slices.Clone(objects), func(o Object) bool { return o.Last <= done })

	for _, group := range groups(objects, s.End().Last) {
		isGrowing := group[len(group)-1] == objects[len(objects)-1]
		if isGrowing {
			group = withoutLargeHead(group)
		}
		if err := a.joinListed(ctx, s, group); err != nil && (isGrowing || !isUnjoinable(err)) {
			return done, err
		}
		if !isGrowing {
			done = (&Stream{Objects: group}).End().Last
		}
	}
	return done, nil
}

// withoutLargeHead leaves out the first objects of a group while each is larger than all later ones together. So a
// group that grows has only a few objects, and each byte is rewritten only a few times.
func withoutLargeHead(group []Object) []Object {
	var rest int64
	for _, o := range group {
		rest += o.Size
	}
	for len(group) > 1 && !group[0].overlaps(group[1].Span) {
		if rest -= group[0].Size; group[0].Size <= rest {
			break
		}
		group = group[1:]
	}
	return group
}

// isUnjoinable reports whether a join has failed because of its own objects, so that other groups can succeed.
func isUnjoinable(err error) bool {
	return errors.Is(err, errUnsigned) || errors.Is(err, errClash) || errors.Is(err, storage.ErrArchived)
}

// HasLockSetting reports whether requorum locks the changes that it writes to a store.
func (a *Archive) HasLockSetting(store string) bool {
	v, ok := a.store(store).Store.(*View)
	return ok && v.Rule().For > 0
}

// ProbeRead returns the error of a store that is asked for an object. A missing object is no error.
func (a *Archive) ProbeRead(ctx context.Context, store, key string) error {
	if err := storage.ProbeRead(ctx, a.store(store).Store, key); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// ProbeReplace returns [storage.ErrLocked] or [storage.ErrDenied] if a store is known to keep an object of the changes.
// It changes nothing, so many stores do not show their refusal.
func (a *Archive) ProbeReplace(ctx context.Context, store, key string) error {
	if storage.IsLocked(ctx, a.store(store).Store, key) {
		return storage.ErrLocked
	}
	return a.store(store).Delete(ctx, key+failedSuffix) // this mark does not exist
}

// ProbeDelete stores an empty search result and deletes it, which shows every refusal to delete young objects.
// Otherwise a join would show it, and leave its revisions in the store twice. The store must have objects.
func (a *Archive) ProbeDelete(ctx context.Context, s *Stream, store string) error {
	s = s.In(store)
	if err := a.ProbeReplace(ctx, store, s.Key(s.Objects[len(s.Objects)-1].Label)); err != nil { // that leaves no object
		return err
	}
	key := s.Key(newSearchLabel(s.End().Span, time.Now()))
	if _, err := a.store(store).Put(ctx, key, strings.NewReader("")); err != nil {
		return err
	}
	return a.store(store).Delete(ctx, key)
}
