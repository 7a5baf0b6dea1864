package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/timeout"
)

// mark is the annotation of an object that was written here, and still lacks its owners, its status, its field
// managers, its default account or a field. Its value is the old uid. Without --overwrite, only such an
// object is changed.
const mark = undeleting

// retryTime is how long errors are waited out: a definition that is not served yet, or a webhook that starts.
const retryTime = 30 * time.Second

// errWait is an obstacle that may pass.
var errWait = errors.New("not yet")

// apply writes the objects; [Plan.save] comes first. What fails is the Problem of its step. No workload or custom
// resource is written while data or a network policy is missing, because it would start without.
func (p *Plan) apply(ctx context.Context) error {
	for end := time.Now().Add(retryTime); ; {
		failed, again := map[*Step]error{}, false
		var blocking *Step
		for _, s := range p.Steps {
			if s.Problem != "" && s.isNeeded() {
				blocking = cmp.Or(blocking, s)
			}
			if s.done || !s.writes() {
				continue
			}
			if blocking != nil && (rank(s.Dir) >= len(order) || rank(blocking.Dir) <= rank(namespaces)) {
				failed[s] = fmt.Errorf("it waits for %s; --skip %s gives that up", blocking.ObjectID, blocking.Ref())
			} else if err := p.write(ctx, s); err != nil {
				if failed[s], again = err, again || mayPass(s, err); blocking == nil && s.isNeeded() {
					blocking = s
				}
			}
			s.done = failed[s] == nil
		}
		if again && time.Now().Before(end) && timeout.Sleep(ctx, time.Second) == nil {
			continue
		}
		for _, s := range p.Steps {
			if err := cmp.Or(failed[s], p.finish(ctx, s)); err != nil {
				s.Problem = err.Error()
				p.explainWebhook(ctx, s)
			}
		}
		return context.Cause(ctx)
	}
}

// writes reports whether the action writes the object.
func (s *Step) writes() bool {
	return slices.Contains([]string{create, bind, overwrite, revive, remove}, s.Action)
}

// isNeeded reports whether workloads wait for the object. Without its volume, a claim keeps them waiting by itself.
func (s *Step) isNeeded() bool {
	return rank(s.Dir) <= rank(policies) && s.Dir != Volumes
}

func mayPass(s *Step, err error) bool {
	code := kubeapi.Code(err)
	return errors.Is(err, errWait) || code == http.StatusConflict || code >= http.StatusTooManyRequests ||
		code == http.StatusNotFound && s.IsCustom() ||
		code == http.StatusForbidden && s.Dir == pods // its account is about to be created
}

// write takes the action of a step.
func (p *Plan) write(ctx context.Context, s *Step) error {
	switch s.Action {
	case bind:
		return p.bind(ctx, s)
	case overwrite, revive:
		return p.overwrite(ctx, s)
	case remove:
		return p.remove(ctx, s)
	}
	if s.volume != nil && !s.volume.done {
		return fmt.Errorf("it waits for %s", s.volume.ObjectID)
	}
	o := s.fresh.Clone()
	owners, complete, err := p.findOwners(ctx, s)
	if err != nil {
		return err
	}
	if !complete && p.depth(s, maxDepth) > 0 && p.depth(s, maxDepth) < maxDepth {
		return errors.New("it waits for its owner")
	}
	complete = complete && !p.awaitsAccount(s)
	if o.Set(owners, "metadata", "ownerReferences"); !complete || s.IsCustom() || s.managers() != nil {
		o.Set(s.past.UID(), "metadata", "annotations", mark)
	}
	if status := s.status(); status != nil {
		o["status"] = status
	}
	s.live, err = p.api.Create(ctx, path.Dir(s.path()), o)
	switch {
	case s.giveUp(func(a address) bool { return slices.Contains(kubeapi.InvalidFields(err), a.field) }):
		return p.write(ctx, s)
	case kubeapi.Code(err) == http.StatusConflict:
		if s.live, _ = p.api.Get(ctx, s.path()); s.live == nil || p.isDoomed(s) {
			return err
		}
		if s.isDefaultAccount() { // it exists only because the namespace was just created
			s.live, err = p.api.Patch(ctx, s.path(), o.Set(s.live.UID(), "metadata", "uid"))
			return err
		}
		p.keep(s)
		if own := s.fresh.Text("spec", "volumeName"); own != "" && own != s.live.Text("spec", "volumeName") {
			s.Problem = "it was created anew meanwhile, without its volume " + own
		}
		if s.Problem != "" {
			return errors.New(s.Problem)
		}
		return nil
	case kubeapi.Code(err) == http.StatusNotFound && s.IsCustom():
		return fmt.Errorf("%w; it needs its namespace, and crd/%s must serve %s", err, s.Kind(), o.Text("apiVersion"))
	case kubeapi.Code(err) == http.StatusNotFound && s.Namespace != "":
		return fmt.Errorf("%w; undelete namespace/%s", err, s.Namespace)
	case err == nil && complete:
		_ = p.finish(ctx, s) // at once, before a controller acts without the status; Apply repeats it
	}
	return err
}

// findDropped returns the paths of the fields that the API server was sent, and has not stored.
func findDropped(stored, sent any, at string) (paths []string) {
	if stored == nil && sent != nil {
		return []string{at}
	}
	fields, _ := sent.(map[string]any)
	own, _ := stored.(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if at+name != "metadata" {
			paths = append(paths, findDropped(own[name], fields[name], at+"."+name)...)
		}
	}
	items, _ := sent.([]any)
	if list, _ := stored.([]any); len(list) == len(items) {
		for i := range items {
			paths = append(paths, findDropped(list[i], items[i], fmt.Sprintf("%s[%d]", at, i))...)
		}
	}
	return paths
}

// awaitsAccount reports whether the step is a namespace whose default account still has to get its settings.
func (p *Plan) awaitsAccount(s *Step) bool {
	account := p.steps[ObjectID{Dir: accounts, Namespace: s.Name, Name: "default"}]
	return s.Dir == namespaces && account != nil && account.Action == create && !account.done
}

// status returns the status of a custom resource, or nil. Nothing else may have what it records.
func (s *Step) status() any {
	if !s.IsCustom() {
		return nil
	}
	s.past.Part("status").Remove("observedGeneration") // generations begin anew
	return s.past["status"]
}

// managers returns the field managers if one of them uses server-side apply, which would conflict with requorum.
// Helm can change to it with any upgrade.
func (s *Step) managers() any {
	if len(appliedFields(s.past)) > 0 || s.past.Annotations().Text(kube.ReleaseNameAnnotation) != "" {
		return s.past.Field("metadata", "managedFields")
	}
	return nil
}

// appliedFields returns the fields of each manager that uses server-side apply.
func appliedFields(o kubeapi.Object) map[string]kubeapi.Object {
	fields := map[string]kubeapi.Object{}
	for _, m := range o.Parts("metadata", "managedFields") {
		if m.Text("operation") == "Apply" && m.Text("subresource") == "" {
			fields[m.Text("manager")] = m.Part("fieldsV1")
		}
	}
	return fields
}

// findOwners returns the references of an object with the present uids. It leaves out owners that do not exist, because
// the garbage collector would delete the object again. complete is false if the plan still has to create an owner.
func (p *Plan) findOwners(ctx context.Context, s *Step) (references []any, complete bool, _ error) {
	complete = true
	for _, reference := range s.past.Owners() {
		id, known := p.ids[reference.Text("uid")]
		if step := p.steps[id]; step != nil && step.Action == create && !step.done {
			complete = false
			continue
		}
		var owner kubeapi.Object
		if known {
			var err error
			if owner, err = p.api.Get(ctx, pathOf(id, reference.Text("apiVersion"))); err != nil {
				return nil, false, fmt.Errorf("ask for its owner: %w", err)
			}
		}
		note := fmt.Sprintf("without its owner %s/%s, which was deleted", reference.Text("kind"), reference.Text("name"))
		if owner != nil && !owner.IsTerminating() {
			references = append(references, map[string]any(reference.Clone().Set(owner.UID(), "uid")))
		} else if !slices.Contains(s.notedOwners, reference.Text("uid")) {
			s.notedOwners = append(s.notedOwners, reference.Text("uid"))
			s.Note = history.JoinNotes(s.Note, note)
		}
	}
	return references, complete, nil
}

// addOwners returns the owners of an object with more. Those that others have given it stay, also as its controller.
func addOwners(o kubeapi.Object, more []any) (all []any) {
	has, isControlled := map[any]bool{}, false
	for _, owner := range o.Owners() {
		all, has[owner["uid"]] = append(all, map[string]any(owner)), true
		isControlled = isControlled || owner["controller"] == true
	}
	for _, reference := range more {
		if owner := reference.(map[string]any); !has[owner["uid"]] {
			if all = append(all, owner); isControlled {
				delete(owner, "controller")
			}
		}
	}
	return all
}

// isMarked reports whether the object was created for this step, and is not finished.
func (s *Step) isMarked() bool {
	return s.live != nil && s.live.Annotations().Text(mark) == s.past.UID()
}

// finish gives a marked object what could not be a part of its creation.
func (p *Plan) finish(ctx context.Context, s *Step) error {
	if !s.isMarked() {
		return nil
	}
	same := func() kubeapi.Object { return kubeapi.Object{}.Set(s.live.UID(), "metadata", "uid") }
	// A status that it has got since an earlier call is newer.
	if status := s.status(); status != nil && (s.Action == create && !s.hasStatus || len(s.live.Part("status")) == 0) {
		stored, err := p.api.Patch(ctx, s.path()+"/status", same().Set(status, "status"))
		if err == nil {
			s.live = stored
		} else if kubeapi.Code(err) != http.StatusNotFound { // else the status was a part of its creation
			return fmt.Errorf("write its status: %w", err)
		}
		s.hasStatus = true
	}
	sent := map[string]any(s.fresh.Clone())
	if s.hasStatus {
		sent["status"] = s.status()
	} else if s.Action != overwrite && !contains(s.live["status"], s.status()) {
		s.replaceNote("it keeps its present status; the old one is shown by " + p.getCommand(s))
	}
	if dropped := findDropped(map[string]any(s.live), sent, ""); s.IsCustom() && dropped != nil { // it stays marked
		return fmt.Errorf("it is back without %s: give its definition these fields, and copy them from %s; "+
			"--skip %s gives them up", strings.Join(dropped, ", "), p.getCommand(s), s.Ref())
	}
	owners, complete, err := p.findOwners(ctx, s)
	if err != nil || !complete || p.awaitsAccount(s) { // the other step has the problem
		return err
	}
	if s.live, err = p.api.Get(ctx, s.path()); err != nil || !s.isMarked() { // with its present owners
		return err
	}
	patch := same().Set(nil, "metadata", "annotations", mark)
	if owners != nil {
		patch.Set(addOwners(s.live, owners), "metadata", "ownerReferences")
	}
	if managers := s.managers(); managers != nil {
		patch.Set(managers, "metadata", "managedFields")
	}
	finished, err := p.api.Patch(ctx, s.path(), patch)
	if err != nil {
		return fmt.Errorf("write its owners: %w", err)
	}
	s.live = finished
	return nil
}
