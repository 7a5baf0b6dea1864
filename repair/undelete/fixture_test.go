package undelete

import (
	"context"
	"strings"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kubeapi"
)

// fields describe an object by paths, such as spec.replicas.
type fields map[string]any

// build returns the object with this uid, unless the fields name another one. It returns nil for nil.
func (f fields) build(uid string) kubeapi.Object {
	if f == nil {
		return nil
	}

	o := kubeapi.Object{"apiVersion": "v1"}.Set(uid, "metadata", "uid")
	for path, value := range f {
		o.Set(value, strings.Split(path, ".")...)
	}
	return o.Clone()
}

func listOf(item map[string]any) []any { return []any{item} }

func controlledBy(kind, uid string) fields {
	owner := map[string]any{"apiVersion": "v1", "kind": kind, "name": uid, "uid": uid, "controller": true}
	return fields{"metadata.ownerReferences": listOf(owner)}
}

var terminating = fields{"metadata.deletionTimestamp": "2026-01-01T00:00:00Z"}

func emptyPlan() *Plan {
	return &Plan{Source: &history.Source{}, api: &memoryAPI{},
		ids: map[string]ObjectID{}, steps: map[ObjectID]*Step{}}
}

// addPast adds a deleted object of the namespace shop to the plan. Its name is also its uid.
func (p *Plan) addPast(dir, name string, past fields) *Step {
	s := &Step{Dir: dir, Namespace: "shop", Name: name, Action: create, past: past.build(name)}
	if dir == namespaces || dir == Volumes {
		s.Namespace = ""
	}
	s.fresh = s.past.Clone().Set(name, "metadata", "name")
	renew(s.ObjectID, s.fresh)

	p.Steps, p.steps[s.ObjectID], p.ids[name] = append(p.Steps, s), s, s.ObjectID
	return s
}

// An outcome is what was decided for a step, without the words.
type outcome struct {
	action string
	remark remark
}

type remark string

const (
	silent      remark = "silent"
	withNote    remark = "note"
	withProblem remark = "problem"
)

func outcomeOf(s *Step) outcome {
	switch {
	case s.Problem != "":
		return outcome{s.Action, withProblem}
	case s.Note != "":
		return outcome{s.Action, withNote}
	}
	return outcome{s.Action, silent}
}

// A memoryAPI stores objects by their paths. The zero value is empty.
type memoryAPI struct {
	objects map[string]kubeapi.Object
	rejects map[string]error // by the name of the object to create
	created []string         // the names, in their order
}

func (a *memoryAPI) Server() string { return "memory" }

func (a *memoryAPI) Get(_ context.Context, path string) (kubeapi.Object, error) {
	return a.objects[path].Clone(), nil
}

func (a *memoryAPI) Create(ctx context.Context, path string, o kubeapi.Object) (kubeapi.Object, error) {
	if err := a.rejects[o.Name()]; err != nil {
		return nil, err
	}
	if a.objects == nil {
		a.objects = map[string]kubeapi.Object{}
	}

	path += "/" + o.Name()
	a.objects[path] = o.Clone().Set("new "+o.Name(), "metadata", "uid")
	a.created = append(a.created, o.Name())
	return a.Get(ctx, path)
}

func (a *memoryAPI) Patch(ctx context.Context, path string, patch kubeapi.Object) (kubeapi.Object, error) {
	merge(a.objects[path], patch)
	return a.Get(ctx, path)
}

func (a *memoryAPI) Delete(_ context.Context, path, _ string) error {
	delete(a.objects, path)
	return nil
}

// merge applies a JSON merge patch.
func merge(o, patch kubeapi.Object) {
	for name, value := range patch {
		switch {
		case value == nil:
			delete(o, name)
		case o.Part(name) != nil && patch.Part(name) != nil:
			merge(o.Part(name), patch.Part(name))
		default:
			o[name] = value
		}
	}
}
