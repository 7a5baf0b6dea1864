package undelete

import (
	"context"
	"iter"
	"reflect"
	"strconv"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kubeapi"
)

// What can happen to an object.
const (
	Created       = "created"
	Changed       = "changed"
	StatusChanged = "status"   // nothing else has changed
	Deleting      = "deleting" // it stays until its finalizers are done, or Helm has uninstalled its release
	Deleted       = "deleted"
)

// An ObjectChange is one write of an object, between two times. They are zero if unknown.
type ObjectChange struct {
	ObjectID
	What          string
	Revision      int64
	After, Before time.Time
	IsOwn         bool // undelete has written it, to an object that existed
}

// Changes yields the changes of selected objects, the oldest first. An error is yielded last. A change whose earlier
// version cannot be read is Changed, and matches all labels if it is a deletion. keep selects further by ID.
func (r *ObjectReader) Changes(ctx context.Context, parts []history.Part, q Query,
	keep func(ObjectID) bool) iter.Seq2[ObjectChange, error] {
	return func(yield func(ObjectChange, error) bool) {
		cl := changeClassifier{ObjectReader: r, q: q, last: map[string]history.Key{}}
		for _, cl.part = range parts {
			if cl.part.IsGap() {
				cl.last, cl.hasBase = map[string]history.Key{}, false
			}
			for k, err := range history.Changes(ctx, r.Finder, cl.part, r.rangeOf(q)) {
				if err != nil {
					yield(ObjectChange{}, err)
					return
				}
				id, ok := parseID(k.Key[len(r.Prefix):])
				if !ok || !q.Selects(id) || !keep(id) {
					continue
				}
				c := ObjectChange{ObjectID: id, Revision: k.ModRevision}
				c.What, c.IsOwn = cl.describe(ctx, id, k)
				if cl.last[k.Key] = k; k.Deleted {
					delete(cl.last, k.Key)
				}
				if c.After, c.Before = cl.part.Written(k.ModRevision); c.After.Before(cl.after) {
					c.After = cl.after
				}
				if cl.after = c.After; c.What != "" && !yield(c, nil) {
					return
				}
			}
		}
	}
}

// A changeClassifier compares each version of an object with the one before.
type changeClassifier struct {
	*ObjectReader
	q       Query
	part    history.Part
	last    map[string]history.Key
	after   time.Time // of the last change
	hasBase bool      // last also has the state before the changes, as far as it can be read
}

// describe returns what a write has done, or "" if the labels do not match. For isOwn, see [ObjectChange].
func (cl *changeClassifier) describe(ctx context.Context, id ObjectID, k history.Key) (what string, isOwn bool) {
	what = map[bool]string{true: Deleted, false: Created}[k.Deleted]
	if k.Version.Version <= 1 && cl.q.Labels == nil {
		return what, false
	}
	var before, after ObjectVersion
	if k.Version.Version != 1 {
		before = cl.readEarlier(ctx, id, k)
	}
	if !k.Deleted {
		after = cl.read(ctx, id, k)
	}
	switch {
	case (k.Deleted || !after.matches(cl.q)) &&
		(before.Revision > 0 && !before.matches(cl.q) || before.Revision == 0 && !k.Deleted):
		return "", false
	case k.Version.Version <= 1:
		return what, false
	case after.IsGoing() && !before.IsGoing():
		return Deleting, false
	}
	if a, b := before.essence(), after.essence(); a != nil && reflect.DeepEqual(a, b) {
		return StatusChanged, false
	}
	return Changed, before.Annotations[undeleting] != after.Annotations[undeleting]
}

// readEarlier returns the version before a write, or the zero value.
func (cl *changeClassifier) readEarlier(ctx context.Context, id ObjectID, k history.Key) ObjectVersion {
	if _, known := cl.last[k.Key]; !known && !cl.hasBase {
		cl.hasBase = true
		cl.readBase(ctx)
	}
	earlier, known := cl.last[k.Key]
	if !known || !k.Deleted && (earlier.CreateRevision != k.CreateRevision ||
		earlier.Version.Version+1 != k.Version.Version) {
		return ObjectVersion{}
	}
	return cl.read(ctx, id, earlier)
}

func (cl *changeClassifier) readBase(ctx context.Context) {
	p, err := cl.part.Source.At(cl.part.First-1), error(nil)
	if p.Kind == history.KindChanges {
		p, err = cl.Resolve(ctx, history.Request{At: strconv.FormatInt(p.Revision, 10)})
	}
	var keys iter.Seq2[history.Key, error]
	if err == nil {
		keys, err = history.Keys(ctx, cl.Finder, p, cl.rangeOf(cl.q))
	}
	if err != nil {
		cl.Say("warning: the first change of each object may be one of its status: %v", err)
		return
	}
	for k, err := range keys {
		if _, known := cl.last[k.Key]; !known && err == nil {
			cl.last[k.Key] = k
		}
	}
}

// essence returns the object without its status, and what changes with it. It is nil if the object cannot be read.
func (s ObjectVersion) essence() kubeapi.Object {
	o, _ := s.Decode()
	o.Remove("status")
	o.Part("metadata").Remove("managedFields", "resourceVersion", "generation")
	if o.Annotations().Remove(rolloutNumber); len(o.Annotations()) == 0 {
		o.Part("metadata").Remove("annotations")
	}
	return o
}
