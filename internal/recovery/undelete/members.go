package undelete

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/requorum/requorum/internal/history/objects"
	"github.com/requorum/requorum/internal/k8s/helm"
	"github.com/requorum/requorum/internal/k8s/kubeapi"
)

// relations say which objects of the past state are deleted with which.
type relations struct {
	uids      map[objects.ID]string
	contents  map[objects.ID][]objects.ID // of a namespace or a definition; the Endpoints of a Service
	owned     map[string][]objects.ID     // by the uid of an owner, or of the account of a token
	released  map[helm.Release][]objects.ID
	installed map[objects.ID]objects.Stored // the objects of all releases
	claims    []objects.ID
}

func (g *relations) add(s objects.Stored) {
	g.uids[s.ID] = s.UID
	containers := containersOf(s.ID)
	if s.Dir == objects.Endpoints {
		containers = append(containers, objects.ID{Dir: objects.Services, Namespace: s.Namespace, Name: s.Name})
	}
	for _, id := range containers {
		g.contents[id] = append(g.contents[id], s.ID)
	}
	for _, uid := range append(s.Owners, s.Annotations[objects.AccountUID]) {
		if uid != "" {
			g.owned[uid] = append(g.owned[uid], s.ID)
		}
	}
	if release, version := recordOf(s.ID); version > 0 {
		g.released[release] = append(g.released[release], s.ID)
	} else if release, ok := helm.Of(s.Annotations); ok {
		g.released[release], g.installed[s.ID] = append(g.released[release], s.ID), s
	}
	if s.Dir == objects.Claims {
		g.claims = append(g.claims, s.ID)
	}
}

// findMembers returns what is deleted with the root: the contents of a namespace, the objects of a definition or of a
// release, the Endpoints of a Service, the tokens of an account, and all that these own. The claims of a workload
// count, so that it gets no empty ones. An object that cannot be read counts unless it exists and has other owners.
func (p *Plan) findMembers(ctx context.Context, r *objects.Reader) (map[objects.ID]bool, error) {
	g := &relations{uids: map[objects.ID]string{}, contents: map[objects.ID][]objects.ID{},
		owned: map[string][]objects.ID{}, released: map[helm.Release][]objects.ID{},
		installed: map[objects.ID]objects.Stored{}}
	belongs := map[objects.ID]bool{}
	for s, err := range r.ListAll(ctx, p.Point) {
		switch {
		case err != nil:
			return nil, err
		case s.IsNoise():
			continue
		case p.Partial():
			belongs[s.ID] = s.Revision == revisionSaved
		case s.Unread != nil && p.Root.Dir != objects.Namespaces && cmp.Or(p.Root.Namespace, s.Namespace) == s.Namespace:
			p.unread = append(p.unread, s.ID)
		}
		p.ids[s.UID] = s.ID
		g.add(s)
	}
	if p.Partial() {
		return belongs, nil
	}
	for queue := []objects.ID{p.Root.ID}; len(queue) > 0; queue = queue[1:] {
		if id := queue[0]; !belongs[id] {
			below, err := p.findBelow(ctx, g, id)
			if err != nil {
				return nil, err
			}
			belongs[id], queue = true, append(queue, below...)
		}
	}
	for _, id := range p.unread {
		live, _ := p.api.Get(ctx, pathOf(id, "v1")) // only kinds of v1 are found without their version
		if live == nil || slices.ContainsFunc(live.Owners(), func(owner kubeapi.Object) bool {
			return belongs[p.ids[owner.Text("uid")]]
		}) {
			belongs[id] = true
		}
	}
	return belongs, nil
}

// findBelow returns the objects that return with one member.
func (p *Plan) findBelow(ctx context.Context, g *relations, id objects.ID) ([]objects.ID, error) {
	below := slices.Clone(g.owned[g.uids[id]])
	if release, version := recordOf(id); version > 0 && (id != p.Root.ID || release == p.release) {
		below = append(below, g.released[release]...)
	}
	stored, isNamed := g.installed[id]
	if id == p.Root.ID {
		stored, isNamed = p.Root, true
	}
	if !isNamed {
		return append(below, g.contents[id]...), nil
	}
	o, _ := stored.Decode() // its step reports the error
	below = append(below, claimsOf(id, o, g.claims)...)
	if id != p.Root.ID && (id.Dir == objects.Namespaces || id.Dir == objects.Definitions) {
		// What others keep in a container of a release is theirs, unless it was deleted with the container.
		live, err := p.api.Get(ctx, pathOf(id, o.Text("apiVersion")))
		if err != nil && kubeapi.Code(err) != http.StatusForbidden {
			return nil, fmt.Errorf("ask %s for %s: %w", p.api.Server(), id, err)
		}
		if live.UID() == stored.UID && !live.IsTerminating() {
			return below, nil
		}
	}
	return append(below, g.contents[id]...), nil
}
