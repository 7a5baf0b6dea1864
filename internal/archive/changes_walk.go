package archive

import (
	"context"
	"fmt"
	"strings"

	"github.com/requorum/requorum/storage"
)

// This file lists one store with few requests, however many objects it has.

// skipAfter is the number of needless objects after which a new request is faster.
const skipAfter = storage.NearlyAPage

// A walk collects the objects of one stream in one store, in the order of their keys.
type walk struct {
	*Stream
	store    Store
	after    int64   // objects up to this revision are not wanted
	known    outline // nor need these be listed
	last     int64   // the revision of the last object
	needless int
}

// add adds an object, its mark or a search result. Objects of other kinds are ignored.
func (w *walk) add(o storage.Object) {
	name, isMark := strings.CutSuffix(strings.TrimPrefix(o.Key, w.folder()), failedSuffix)
	name, isSearch := strings.CutSuffix(name, searchSuffix)
	label, ok := parseLabel(name)
	if label.isSearch = isSearch; !ok || isSearch && isMark {
		return
	}
	if w.last = label.Last; label.Last <= max(w.after, w.known.until) {
		w.needless++
	}
	switch n := len(w.Objects); {
	case label.Last <= w.after:
	case isSearch:
		w.searches = append(w.searches, Object{Label: label, Store: w.store.Name, Size: o.Size})
	case !isMark:
		w.Objects = append(w.Objects, Object{Label: label, Store: w.store.Name, Size: o.Size, Failed: o.Size == 0})
	case n > 0 && w.Objects[n-1].Label == label:
		w.Objects[n-1].Failed = true
	}
}

// listSpan adds the objects whose last revisions are in a span, and at most one more.
func (w *walk) listSpan(ctx context.Context, span Span) error {
	from := fmt.Sprintf("%s%019d~~", w.folder(), span.First-1)
	for o, err := range w.store.List(storage.WithUniformNames(ctx), w.folder(), from) {
		if err != nil {
			return err
		}
		if w.add(o); w.last > span.Last {
			break
		}
	}
	return nil
}

// skip completes the walk without listing further needless objects.
func (w *walk) skip(ctx context.Context) error {
	if w.after == NewestRevision {
		return nil
	}
	w.Objects = append(w.Objects, w.known.after(w.last)...)
	return w.listSpan(ctx, Span{max(w.after, w.known.until) + 1, NewestRevision})
}

// listStore returns the streams of a store. known has outlines by the names of streams, and can be nil.
func listStore(ctx context.Context, store Store, after int64, known map[string]outline) (streams []*Stream, err error) {
	for from := ""; ; {
		var w, long *walk
		for o, err := range store.List(storage.WithUniformNames(ctx), ChangesPrefix, from) {
			if err != nil {
				return streams, err
			}
			name, _, _ := strings.Cut(strings.TrimPrefix(o.Key, ChangesPrefix), "/")
			if w == nil || w.Name != name {
				s := ParseStream(name)
				if s == nil {
					continue
				}
				w, streams = &walk{Stream: s, store: store, after: after, known: known[name]}, append(streams, s)
			}
			if w.add(o); w.needless == skipAfter {
				long = w
				break
			}
		}
		if long == nil {
			return streams, nil
		}
		if err := long.skip(ctx); err != nil {
			return streams, err
		}
		from = ChangesPrefix + long.Name + "~~" // a server begins one character earlier, which is still after the folder
	}
}
