package undelete

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/storage/catalog"
)

// An ObjectReader reads the objects of Kubernetes in past states of one cluster, without an API server. It is not safe
// for concurrent use.
type ObjectReader struct {
	*history.Finder
	Prefix string    // of the API servers, with its last slash
	Keys   kube.Keys // those of backups are added when a value needs them
	// KeysOf returns the encryption keys that are stored with a backup.
	KeysOf func(context.Context, catalog.Snapshot) (kube.Keys, error)

	cluster *cluster.Cluster
	places  backup.SafetyCopyPlaces
	undo    string          // see [ObjectSource]
	loaded  map[string]bool // the backups whose keys were read
}

// A Query selects objects. The zero value selects all.
type Query struct {
	Kinds     []ObjectKind
	Name      string
	Namespace string // with Kinds, it does not apply to objects without a namespace
	Labels    func(map[string]string) bool
}

// queryFor returns the query for one object.
func queryFor(id ObjectID) Query {
	return Query{Kinds: []ObjectKind{{Dir: id.Dir}}, Name: id.Name, Namespace: id.Namespace}
}

// String describes a query with kinds.
func (q Query) String() string {
	text := "such object"
	if len(q.Kinds) == 1 {
		text = strings.TrimSuffix(ObjectID{Dir: q.Kinds[0].Dir, Name: q.Name}.Ref(), "/")
	}
	if q.Namespace != "" && slices.ContainsFunc(q.Kinds, func(k ObjectKind) bool { return !k.Global }) {
		text += " in namespace " + q.Namespace
	}
	return text
}

// Selects reports whether the query selects an object by its key.
func (q Query) Selects(id ObjectID) bool {
	isInside := q.Namespace == "" || id.Namespace == q.Namespace || id == ObjectID{Dir: namespaces, Name: q.Namespace}
	if q.Kinds == nil {
		return isInside
	}
	return slices.ContainsFunc(q.Kinds, func(k ObjectKind) bool { return k.Dir == id.Dir }) &&
		(q.Name == "" || q.Name == id.Name) && (isInside || id.Namespace == "")
}

// rangeOf returns a range with all keys of a query.
func (r *ObjectReader) rangeOf(q Query) dbfile.KeyRange {
	if len(q.Kinds) != 1 {
		return dbfile.WithPrefix(r.Prefix)
	}
	dir := r.Prefix + q.Kinds[0].Dir + "/"
	if k := q.Kinds[0]; k.Name == "" || k.Global || q.Namespace == "" {
		return dbfile.WithPrefix(dir)
	} else if q.Name == "" {
		return dbfile.WithPrefix(dir + q.Namespace + "/")
	}
	return dbfile.OneKey(dir + q.Namespace + "/" + q.Name)
}

// ErrKind means that a word names no kind, or several.
var ErrKind = errors.New("unknown kind")

// findKinds returns the kinds in a list such as "deploy,svc". Custom kinds are those that are defined in one of the
// states that points returns, or are written as PLURAL.GROUP.
func (r *ObjectReader) findKinds(ctx context.Context, list string,
	points func() []history.Point) (kinds []ObjectKind, err error) {
	for word := range strings.SplitSeq(strings.ToLower(list), ",") {
		called := func(all map[string]ObjectKind) []ObjectKind {
			return slices.DeleteFunc(slices.Collect(maps.Values(all)), func(k ObjectKind) bool {
				return !k.isCalled(word) && (word != "all" || !slices.Contains(categoryAll, k.Dir))
			})
		}
		found := called(builtInKinds())
		if len(found) == 0 {
			defined, err := r.readDefinitions(ctx, points())
			if err != nil {
				return nil, err
			}
			found = called(defined)
		}
		switch resource, group, _ := strings.Cut(word, "."); {
		case len(found) > 1 && word != "all":
			return nil, fmt.Errorf("%w: %q can be %s or %s", ErrKind, word, ObjectID{Dir: found[0].Dir}.Kind(),
				ObjectID{Dir: found[1].Dir}.Kind())
		case len(found) == 0 && strings.Contains(group, "."):
			found = []ObjectKind{{Dir: path.Join(group, resource)}}
		case len(found) == 0:
			return nil, fmt.Errorf("%w %q; if its definition was deleted, write it as PLURAL.GROUP", ErrKind, word)
		}
		kinds = append(kinds, found...)
	}
	return kinds, nil
}

func (r *ObjectReader) readDefinitions(ctx context.Context, points []history.Point) (map[string]ObjectKind, error) {
	defined := map[string]ObjectKind{}
	for _, p := range points {
		for s, err := range r.List(ctx, p, queryFor(ObjectID{Dir: definitions})) {
			if err != nil {
				return nil, err
			}
			if o, err := s.Decode(); err == nil {
				defined[definedBy(o).Dir] = definedBy(o)
			}
		}
	}
	return defined, nil
}

// An ObjectVersion is one version of an object.
type ObjectVersion struct {
	ObjectID
	kube.Metadata
	Revision int64
	Unread   error // why only ID and Revision are known

	plain []byte
}

// Decode returns the object as an API server does, without the defaults of later versions.
func (s ObjectVersion) Decode() (kubeapi.Object, error) {
	if s.Unread != nil {
		return nil, s.Unread
	}
	o, err := kubeapi.Decode(s.plain)
	if err != nil {
		return nil, err
	}
	return o.Set(strconv.FormatInt(s.Revision, 10), "metadata", "resourceVersion"), nil
}

// APIVersion returns the apiVersion, also if the type is unknown. It is empty if the object cannot be read.
func (s ObjectVersion) APIVersion() string { return kube.APIVersion(s.plain) }

// IsGoing reports whether the deletion of the object has begun, or the uninstall of the release that it records.
func (s ObjectVersion) IsGoing() bool {
	return s.Terminating || s.Dir == secrets && kube.IsUninstalled(s.Labels)
}

// List yields the selected objects at a point, in the order of their keys. An error is yielded last. Objects that
// cannot be read match all labels.
func (r *ObjectReader) List(ctx context.Context, p history.Point, q Query) iter.Seq2[ObjectVersion, error] {
	return func(yield func(ObjectVersion, error) bool) {
		keys, err := history.Keys(ctx, r.Finder, p, r.rangeOf(q))
		if err != nil {
			yield(ObjectVersion{}, err)
			return
		}
		for k, err := range keys {
			if err != nil {
				yield(ObjectVersion{}, err)
				return
			}
			if id, ok := parseID(k.Key[len(r.Prefix):]); ok && q.Selects(id) {
				if s := r.read(ctx, id, k); s.matches(q) && !yield(s, nil) {
					return
				}
			}
		}
	}
}

// listAll yields all objects at a point, also those of OpenShift's own kinds. These have the IDs of custom resources.
// An error is yielded last.
func (r *ObjectReader) listAll(ctx context.Context, p history.Point) iter.Seq2[ObjectVersion, error] {
	return func(yield func(ObjectVersion, error) bool) {
		for s, err := range r.List(ctx, p, Query{}) {
			if !yield(s, err) || err != nil {
				return
			}
		}
		if r.Prefix == kube.OpenShiftPrefix {
			return
		}
		openShift := *r
		openShift.Prefix = kube.OpenShiftPrefix
		for s, err := range openShift.List(ctx, p, Query{}) {
			group, _, _ := strings.Cut(s.APIVersion(), "/")
			s.Dir = path.Join(cmp.Or(group, "openshift.io"), s.Dir)
			if !yield(s, err) {
				return
			}
		}
	}
}

// keyOf returns the key of an object in etcd.
func (r *ObjectReader) keyOf(id ObjectID) string {
	return r.Prefix + path.Join(id.Dir, id.Namespace, id.Name)
}

// Get returns the first selected object at a point, or the zero value.
func (r *ObjectReader) Get(ctx context.Context, p history.Point, q Query) (ObjectVersion, error) {
	for s, err := range r.List(ctx, p, q) {
		return s, err
	}
	return ObjectVersion{}, nil
}

func (s ObjectVersion) matches(q Query) bool {
	return q.Labels == nil || s.Unread != nil || q.Labels(s.Labels)
}

func (r *ObjectReader) read(ctx context.Context, id ObjectID, k history.Key) ObjectVersion {
	s := ObjectVersion{ObjectID: id, Revision: k.ModRevision}
	if s.plain, s.Unread = r.decrypt(ctx, k); s.Unread != nil {
		return s
	}
	if s.plain, s.Unread = kube.Decompress(s.plain); s.Unread != nil {
		return s
	}
	if s.Metadata, s.Unread = kube.ReadMetadata(s.plain); s.Unread != nil {
		if o, err := kubeapi.Decode(s.plain); err == nil { // CBOR
			s.plain, _ = json.Marshal(o) // it has the types of JSON
			s.Metadata, s.Unread = kube.ReadMetadata(s.plain)
		}
	}
	return s
}

// decrypt returns the plain value of a key. Keys are rotated, so it tries the backups around the write, and the newest.
func (r *ObjectReader) decrypt(ctx context.Context, k history.Key) ([]byte, error) {
	value, err := k.Value()
	if _, encrypted := kube.KeyOf(value); !encrypted {
		return value, err
	}
	plain, err := r.Keys.Decrypt([]byte(k.Key), value)
	if err == nil || errors.Is(err, kube.ErrKMS) {
		return plain, err
	}
	if r.loaded == nil {
		r.loaded = map[string]bool{}
	}
	isSaved := func(s catalog.Snapshot) bool { return s.SavedFor != "" } // by a command, and without files
	snaps := slices.DeleteFunc(slices.Clone(r.Snaps), isSaved)
	for i, snap := range snaps {
		isEarlier := func(j int) bool { return j < 0 || snaps[j].Revision < k.ModRevision }
		if r.loaded[snap.ID] || i+1 < len(snaps) && isEarlier(i-1) == isEarlier(i+1) {
			continue
		}
		keys, err := r.KeysOf(ctx, snap)
		if r.loaded[snap.ID] = true; err != nil {
			r.Say("warning: the keys in backup %s cannot be read: %v", snap.ID, err)
		}
		for name, secrets := range keys {
			r.Keys[name] = append(r.Keys[name], secrets...)
		}
	}
	if plain, err = r.Keys.Decrypt([]byte(k.Key), value); err != nil {
		return nil, fmt.Errorf("%w: give --encryption-config", err)
	}
	return plain, nil
}
