package undelete

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/kubeapi"
)

// relations record which objects of the past state are deleted together.
type relations struct {
	uids      map[ObjectID]string
	contents  map[ObjectID][]ObjectID // of a namespace or a definition; the Endpoints of a Service
	owned     map[string][]ObjectID   // by the uid of an owner, or of the account of a token
	released  map[kube.Release][]ObjectID
	installed map[ObjectID]ObjectVersion // the objects of all releases
	claims    []ObjectID
}

func (rel *relations) add(s ObjectVersion) {
	rel.uids[s.ObjectID] = s.UID
	containers := containersOf(s.ObjectID)
	if s.Dir == endpoints {
		containers = append(containers, ObjectID{Dir: services, Namespace: s.Namespace, Name: s.Name})
	}
	for _, id := range containers {
		rel.contents[id] = append(rel.contents[id], s.ObjectID)
	}
	for _, uid := range append(s.Owners, s.Annotations[accountUID]) {
		if uid != "" {
			rel.owned[uid] = append(rel.owned[uid], s.ObjectID)
		}
	}
	if release, version := recordOf(s.ObjectID); version > 0 {
		rel.released[release] = append(rel.released[release], s.ObjectID)
	} else if release, ok := kube.ReleaseOf(s.Annotations); ok {
		rel.released[release], rel.installed[s.ObjectID] = append(rel.released[release], s.ObjectID), s
	}
	if s.Dir == Claims {
		rel.claims = append(rel.claims, s.ObjectID)
	}
}

// findMembers returns what is deleted with the root: the contents of a namespace, the objects of a definition or of a
// release, the Endpoints of a Service, the tokens of an account, and all that these own. The claims of a workload
// count, so that it gets no empty ones. An object that cannot be read counts unless it exists and has other owners.
func (p *Plan) findMembers(ctx context.Context, r *ObjectReader) (map[ObjectID]bool, error) {
	rel := &relations{uids: map[ObjectID]string{}, contents: map[ObjectID][]ObjectID{},
		owned: map[string][]ObjectID{}, released: map[kube.Release][]ObjectID{},
		installed: map[ObjectID]ObjectVersion{}}
	belongs := map[ObjectID]bool{}
	for s, err := range r.listAll(ctx, p.Point) {
		switch {
		case err != nil:
			return nil, err
		case s.IsNoise():
			continue
		case p.Partial():
			belongs[s.ObjectID] = s.Revision == revisionSaved
		case s.Unread != nil && p.Root.Dir != namespaces && cmp.Or(p.Root.Namespace, s.Namespace) == s.Namespace:
			p.unread = append(p.unread, s.ObjectID)
		}
		p.ids[s.UID] = s.ObjectID
		rel.add(s)
	}
	if p.Partial() {
		return belongs, nil
	}
	for queue := []ObjectID{p.Root.ObjectID}; len(queue) > 0; queue = queue[1:] {
		if id := queue[0]; !belongs[id] {
			below, err := p.findBelow(ctx, rel, id)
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
func (p *Plan) findBelow(ctx context.Context, rel *relations, id ObjectID) ([]ObjectID, error) {
	below := slices.Clone(rel.owned[rel.uids[id]])
	if release, version := recordOf(id); version > 0 && (id != p.Root.ObjectID || release == p.release) {
		below = append(below, rel.released[release]...)
	}
	stored, isNamed := rel.installed[id]
	if id == p.Root.ObjectID {
		stored, isNamed = p.Root, true
	}
	if !isNamed {
		return append(below, rel.contents[id]...), nil
	}
	o, _ := stored.Decode() // its step reports the error
	below = append(below, claimsOf(id, o, rel.claims)...)
	if id != p.Root.ObjectID && (id.Dir == namespaces || id.Dir == definitions) {
		// What others keep in a container of a release is theirs, unless it was deleted with the container.
		live, err := p.api.Get(ctx, pathOf(id, o.Text("apiVersion")))
		if err != nil && kubeapi.Code(err) != http.StatusForbidden {
			return nil, fmt.Errorf("ask %s for %s: %w", p.api.Server(), id, err)
		}
		if live.UID() == stored.UID && !live.IsTerminating() {
			return below, nil
		}
	}
	return append(below, rel.contents[id]...), nil
}
