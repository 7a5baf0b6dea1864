package undelete

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/kubeapi"
)

// contentOf returns what an overwrite compares and replaces. The rest belongs to the present life of an object: its
// status, owners, finalizers, cluster IP and token.
func contentOf(id ObjectID, o kubeapi.Object) kubeapi.Object {
	content := o.Clone()
	renew(id, content)
	content.Annotations().Remove(mark, rolloutNumber, lastApplied)
	metadata := content.Part("metadata")
	metadata.Remove("finalizers", "generateName")
	if len(content.Annotations()) == 0 {
		metadata.Remove("annotations")
	}
	if spec := content.Part("spec"); id.Dir == services && spec.Text("clusterIP") != "None" {
		spec.Remove("clusterIP", "clusterIPs")
	}
	removeNulls(content)
	return content
}

// removeNulls removes the fields that API servers of some versions write as null, and others leave out.
func removeNulls(o kubeapi.Object) {
	for name, value := range o {
		if value == nil {
			delete(o, name)
		}
		for _, inner := range append(o.Parts(name), o.Part(name)) {
			removeNulls(inner)
		}
	}
}

// mergePatch returns the JSON merge patch that turns one object into another. It is empty if they are equal.
func mergePatch(from, to kubeapi.Object) kubeapi.Object {
	patch := kubeapi.Object{}
	for name := range from {
		if to[name] == nil {
			patch[name] = nil
		}
	}
	for name, value := range to {
		switch {
		case reflect.DeepEqual(from[name], value):
		case from.Part(name) != nil && to.Part(name) != nil:
			patch[name] = map[string]any(mergePatch(from.Part(name), to.Part(name)))
		default:
			patch[name] = value
		}
	}
	return patch
}

// describePatch returns the first fields that a patch changes, without their values.
func describePatch(patch kubeapi.Object) string {
	const shown = 4
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(patch)) {
		if len(patch.Part(name)) == 0 {
			fields = append(fields, name)
		}
		for _, inner := range slices.Sorted(maps.Keys(patch.Part(name))) {
			fields = append(fields, name+"."+inner)
		}
	}
	if len(fields) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(fields[:shown], ", "), len(fields)-shown)
	}
	return strings.Join(fields, ", ")
}

// neverOverwritten are the kinds whose specs are fixed, or say where data is.
var neverOverwritten = []string{pods, jobs, Claims, Volumes}

// describeHarm returns why an overwrite could lose data that it does not save, or "".
func (p *Plan) describeHarm(s *Step) string {
	switch spec := s.past.Part("spec"); {
	case s.Dir == definitions && s.ObjectID != p.Root.ObjectID:
		return "an older schema can drop fields of its objects, so overwrite it by its name"
	case s.Dir == "statefulsets" && spec.Text("persistentVolumeClaimRetentionPolicy", "whenScaled") == "Delete" &&
		spec.Number("replicas") < s.live.Number("spec", "replicas"):
		return "fewer replicas would delete claims, so scale it down yourself first"
	}
	return ""
}

// describeWayBack returns how the operator replaces an object that was created anew.
func (s *Step) describeWayBack() string {
	if slices.Contains(neverOverwritten, s.Dir) {
		return "to get that back, delete the new one and repeat this"
	}
	return "--overwrite puts that back"
}

// planChange names how an existing object differs from the past, and decides whether it is overwritten.
func (p *Plan) planChange(s *Step) (err error) {
	if p.Partial() && s.Action == create {
		s.Action, s.Note, s.Problem = skip, "", "it was deleted since: undelete it by its name, and repeat this"
	}
	if s.Action != exists || s.isUnfinished && !p.options.Overwrite {
		return nil
	}
	present, past := contentOf(s.ObjectID, s.live), contentOf(s.ObjectID, s.past)
	fields := describePatch(mergePatch(present, past))
	if slices.Contains(neverOverwritten, s.Dir) {
		if fields != "" && s.Problem == "" && p.options.Overwrite && s.ObjectID == p.Root.ObjectID {
			s.Problem = "it has other " + fields + ", but this kind is never overwritten; see " + p.getCommand(s)
		}
		return nil
	}
	// After a change that was taken back by hand, the next server-side apply would still conflict.
	applied := appliedFields(s.past)
	hasOtherManagers := len(applied) > 0 && !s.isUnfinished && !reflect.DeepEqual(applied, appliedFields(s.live))
	switch harm := p.describeHarm(s); {
	case fields == "" && !hasOtherManagers:
	case !p.options.Overwrite:
		s.hasChanged = fields != ""
		if s.hasChanged && s.Note+s.Problem == "" {
			s.Note = "it has changed since, in " + fields
		}
	case fields == "":
		s.Action, s.Note, s.Problem = overwrite, "only its field managers", ""
	case harm != "":
		s.Note, s.Problem = "", "it has other "+fields+", but "+harm
	default:
		name := path.Join(s.Namespace, s.Ref())
		s.Action, s.Note, s.Problem = overwrite, "", ""
		s.diff, err = p.options.Form.Compare(s.ObjectID, [2]string{name + "@now", name + "@" + p.Ref()},
			[2]kubeapi.Object{present, past})
	}
	return err
}

// overwrite gives an object its past content, unless it has changed since it was saved. The API server makes requorum
// the manager of the written fields, so the object is marked until it has its past managers.
func (p *Plan) overwrite(ctx context.Context, s *Step) error {
	now, err := p.api.Get(ctx, s.path())
	if err != nil {
		return err
	}
	present, past := contentOf(s.ObjectID, now), contentOf(s.ObjectID, s.past)
	if now.UID() != s.live.UID() || !reflect.DeepEqual(present, contentOf(s.ObjectID, s.live)) {
		return errors.New("it has changed since the plan, and stays as it is")
	}
	// The patch names each annotation, so that it leaves those alone that are no content.
	present.Set(now.Annotations()[lastApplied], "metadata", "annotations", lastApplied)
	past.Set(s.past.Annotations()[lastApplied], "metadata", "annotations", lastApplied)
	patch := mergePatch(present, past).
		Set(now.Text("metadata", "resourceVersion"), "metadata", "resourceVersion").
		Set(s.past.UID(), "metadata", "annotations", mark)
	written, err := p.api.Patch(ctx, s.path(), patch)
	if kubeapi.Code(err) == http.StatusUnprocessableEntity {
		return fmt.Errorf("%w; if it is immutable, delete it and repeat this", err)
	} else if err != nil {
		return err
	}
	s.live = written
	_ = p.finish(ctx, s) // apply repeats it
	return nil
}
