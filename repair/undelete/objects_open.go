package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// An ObjectSource has what is needed besides a cluster's configuration to read its objects. All fields can be empty.
type ObjectSource struct {
	Prefix            string   // of the API servers in etcd; default the prefix of the kubernetes agent
	EncryptionConfigs []string // files with keys that the backups lack
	Undo              string   // the ID of a safety copy, which [RestoreObjects] then puts back
}

// OpenObjects lists the backups of a cluster, and returns a reader of their objects. The caller closes it.
func OpenObjects(ctx context.Context, c *cluster.Cluster, from ObjectSource) (*ObjectReader, error) {
	places, err := c.SafetyCopyPlaces(ctx)
	if err != nil {
		return nil, err
	}
	repo, err := places.Containing(ctx, from.Undo)
	if err != nil {
		return nil, err
	}

	r := &ObjectReader{
		Prefix: path.Join("/", cmp.Or(from.Prefix, c.Settings.KubernetesPrefixes()[0])) + "/",
		Keys:   kube.Keys{},
		KeysOf: func(ctx context.Context, snap catalog.Snapshot) (kube.Keys, error) {
			stored, err := kube.LoadFiles(ctx, repo, snap)
			return stored.Keys(), err
		},
		cluster: c, places: places, undo: from.Undo,
	}
	for _, file := range from.EncryptionConfigs {
		text, err := disk.ReadFile(file)
		if err = cmp.Or(err, r.Keys.Add(text)); err != nil {
			return nil, message.Usage("--encryption-config %s: %v", file, err)
		}
	}
	if r.Finder, err = c.FinderIn(ctx, repo); err != nil {
		return nil, err
	}
	return r, nil
}

// PointAt returns the state at a revision, a moment or a backup. "now" is the running cluster.
func (r *ObjectReader) PointAt(ctx context.Context, at string) (history.Point, error) {
	if at != "now" {
		return r.cluster.Resolve(ctx, r.Finder, history.Request{At: at})
	}
	live, err := r.Live(ctx)
	if err == nil {
		_, err = r.Open(ctx, live)
	}
	if err != nil {
		return history.Point{}, fmt.Errorf("%w; latest instead of now is the newest stored state", err)
	}
	return live.Whole(), nil
}

// A Selector names objects as the arguments of kubectl do.
type Selector struct {
	Words         []string // KIND[/NAME], or KIND and NAME; empty for all kinds
	Labels        string   // such as app=web
	Namespace     string   // default the namespace of Login
	AllNamespaces bool
	Login         kubeapi.Login
}

// withWords returns the selector for other objects in the same namespace.
func (s Selector) withWords(words ...string) Selector {
	s.Words = words
	return s
}

// NewQuery returns the query for a selector. Custom kinds are looked up at the points, or without any, in the newest
// states.
func (r *ObjectReader) NewQuery(ctx context.Context, s Selector, points ...history.Point) (q Query, err error) {
	if s.Labels != "" {
		if q.Labels, err = kubeapi.ParseSelector(s.Labels); err != nil {
			return q, message.Usage("--selector: %v", err)
		}
	}
	own, err := s.Login.Namespace()
	if !s.AllNamespaces {
		q.Namespace = cmp.Or(s.Namespace, own)
	}
	if err != nil || len(s.Words) == 0 {
		return q, err
	}
	kinds, name, named := strings.Cut(strings.Join(s.Words, "/"), "/")
	if q.Name = name; named && name == "" || strings.Contains(name, "/") {
		return q, message.Usage("%s: expected KIND, or one KIND/NAME", strings.Join(s.Words, " "))
	}
	q.Kinds, err = r.findKinds(ctx, kinds, func() []history.Point {
		if points == nil {
			stored, _ := r.Resolve(ctx, history.Request{})
			running, _ := r.PointAt(ctx, "now")
			points = slices.DeleteFunc([]history.Point{stored, running}, func(p history.Point) bool { return p.Source == nil })
		}
		return points
	})
	if errors.Is(err, ErrKind) {
		return q, message.Usage("%v", err)
	}
	return q, err
}
