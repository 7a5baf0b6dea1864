package undelete

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"path"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kubeapi"
)

// An ObjectDiff is the unified diff of the YAML of one object.
type ObjectDiff struct {
	ObjectID
	Text   string
	Unread error // why there is no text
}

// Diff yields the selected objects that differ between two points. An error is yielded last.
func (r *ObjectReader) Diff(ctx context.Context, from, to history.Point, q Query, f Form) iter.Seq2[ObjectDiff, error] {
	return func(yield func(ObjectDiff, error) bool) {
		a, errA := r.Open(ctx, from.Source)
		b, errB := r.Open(ctx, to.Source)
		if err := cmp.Or(errA, errB); err != nil {
			yield(ObjectDiff{}, err)
			return
		}
		for pair, err := range history.DiffFiles(ctx, dbfile.State{File: a, Revision: from.Revision},
			dbfile.State{File: b, Revision: to.Revision}, r.rangeOf(q)) {
			if err != nil {
				yield(ObjectDiff{}, err)
				return
			}
			if id, ok := parseID(pair.Key()[len(r.Prefix):]); ok && q.Selects(id) {
				text, err := r.compare(ctx, id, pair, q, f)
				if (text != "" || err != nil) && !yield(ObjectDiff{id, text, err}, nil) {
					return
				}
			}
		}
	}
}

// compare returns the diff of two versions, or "" if they look the same, or the labels of neither match.
func (r *ObjectReader) compare(ctx context.Context, id ObjectID, pair history.KeyDifference, q Query,
	f Form) (_ string, err error) {
	var sides [2]kubeapi.Object
	names, matches := [2]string{"/dev/null", "/dev/null"}, false
	for i, k := range []*history.Key{pair.Before, pair.After} {
		if k != nil && err == nil {
			s := r.read(ctx, id, *k)
			sides[i], err = f.show(s)
			names[i], matches = fmt.Sprintf("%s@%d", path.Join(id.Namespace, id.Ref()), s.Revision), matches || s.matches(q)
		}
	}
	if err != nil || !matches {
		return "", err
	}
	return f.Compare(id, names, sides)
}

// Compare returns the unified diff of two versions of an object, which have names. A missing version is nil.
func (f Form) Compare(id ObjectID, names [2]string, sides [2]kubeapi.Object) (_ string, err error) {
	var texts [2]string
	sides = [2]kubeapi.Object{sides[0].Clone(), sides[1].Clone()}
	f.hide(id, sides[1], sides[0])
	f.hide(id, sides[0], sides[0])
	for i, o := range sides {
		if o.Part("metadata").Remove("resourceVersion"); o != nil && err == nil {
			texts[i], err = o.YAML()
		}
	}
	if err != nil {
		return "", err
	}
	return string(diff.Diff(names[0], []byte(texts[0]), names[1], []byte(texts[1]))), nil
}
