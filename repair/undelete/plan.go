package undelete

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/message"
)

// What a plan does with an object.
const (
	create    = "create"
	bind      = "bind"      // a released volume to its claim
	exists    = "exists"    // it stays as it is
	leave     = "leave"     // a controller creates it
	skip      = "skip"      // it does not return
	overwrite = "overwrite" // its present contents are saved, and replaced
	revive    = "revive"    // the record of a release that Helm has kept as uninstalled
	remove    = "remove"    // the record of a release that an overwrite has added, when that is undone
)

// A Step is the plan for one object, and its result.
type Step struct {
	ObjectID
	Action  string
	Note    string // what does not come back, or ""
	Problem string // why the result is not complete, or ""

	apiVersion   string         // as it is stored; also known if only the type cannot be read
	past         kubeapi.Object // nil if it cannot be read
	fresh        kubeapi.Object // what is created
	live         kubeapi.Object // nil if it does not exist
	volume       *Step          // that binds the volume of a claim
	done         bool
	hasStatus    bool     // this call has written it
	isUnfinished bool     // an earlier call has left it marked
	shown        string   // the Note in the plan
	hasChanged   bool     // it exists, and --overwrite would put it back
	diff         string   // what Overwrite changes
	webhook      *webhook // that has kept it from being written
	hasLostData  bool     // it is a claim whose volume was deleted with it
	notedOwners  []string // the uids of the deleted owners that Note names
}

// replaceNote discards what was noted so far.
func (s *Step) replaceNote(note string) { s.Note, s.notedOwners = note, nil }

func (s *Step) path() string { return pathOf(s.ObjectID, s.past.Text("apiVersion")) }

// A Plan brings an object back.
type Plan struct {
	Past
	Steps []*Step // in the order of their creation

	options planOptions
	call    message.Call
	api     API
	ids     map[string]ObjectID // of all objects in the past state, by uid
	steps   map[ObjectID]*Step
	unread  []ObjectID // beside the root; their owners are unknown
}

// planOptions are the choices of the operator.
type planOptions struct {
	Skip      []Query        // these objects do not return
	Overwrite bool           // changed objects are put back
	Form      Form           // of the differences
	Access    []message.Flag // that other commands need for the same stores and API server
}

// newPlan compares what belongs to an object in the past with what exists now. It changes nothing.
func newPlan(ctx context.Context, r *ObjectReader, api API, past Past, o planOptions) (*Plan, error) {
	p := &Plan{Past: past, options: o, call: message.CallOf(ctx), api: api,
		ids: map[string]ObjectID{}, steps: map[ObjectID]*Step{}}
	belongs, err := p.findMembers(ctx, r)
	if err != nil {
		return nil, err
	}
	volumes := map[string]ObjectVersion{}
	for s, err := range r.listAll(ctx, past.Point) {
		if err != nil {
			return nil, err
		}
		if belongs[s.ObjectID] {
			p.add(s)
		}
		if s.Dir == Volumes {
			volumes[s.Name] = s
		}
	}
	p.addEarlierClaims(ctx, volumes)
	for _, q := range o.Skip {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(p.steps)), q.Selects) {
			return nil, fmt.Errorf("--skip: %s has no %s", past.subject(), q)
		}
	}
	for _, s := range p.Steps {
		if s.past != nil {
			s.Action, s.Note = p.decide(s)
		} else if slices.Contains(p.unread, s.ObjectID) && s.ObjectID != p.Root.ObjectID {
			s.Problem = "it may belong to " + p.subject() + ": " + s.Problem
		} else {
			p.planUnknownType(ctx, s)
		}
		if slices.ContainsFunc(o.Skip, func(q Query) bool { return q.Selects(s.ObjectID) }) {
			s.Action, s.Note, s.Problem = skip, "as --skip asks", ""
		}
		if err := p.readLive(ctx, s); err != nil {
			return nil, err
		}
	}
	for _, s := range p.Steps {
		if s.live != nil && !p.isDoomed(s) && !p.lacksSettings(s) {
			p.keep(s)
		}
	}
	for _, s := range p.Steps { // after keep, because a volume of a release has a step already
		if v, bound := volumes[s.past.Text("spec", "volumeName")]; bound && s.Dir == Claims && s.returns() &&
			(s.Action != exists || s.live.UID() != s.past.UID()) {
			if err := p.planVolume(ctx, s, v); err != nil {
				return nil, err
			}
		}
	}
	p.planAddresses(ctx)
	if err := p.planRecords(ctx); err != nil {
		return nil, err
	}
	for _, s := range p.Steps {
		if err := p.planChange(s); err != nil {
			return nil, err
		}
	}
	if err := p.planRemovals(ctx, r); err != nil {
		return nil, err
	}
	slices.SortStableFunc(p.Steps, func(a, b *Step) int {
		return cmp.Or(cmp.Compare(p.depth(a, maxDepth), p.depth(b, maxDepth)), cmp.Compare(rank(a.Dir), rank(b.Dir)))
	})
	return p, nil
}

// returns reports whether the object is to exist in the end because of this plan, or an earlier one.
func (s *Step) returns() bool { return s.Action != skip && s.Action != leave }

// add returns the step for an object. It is new unless the plan has one.
func (p *Plan) add(stored ObjectVersion) *Step {
	if s := p.steps[stored.ObjectID]; s != nil {
		return s
	}
	s := &Step{ObjectID: stored.ObjectID, apiVersion: stored.APIVersion()}
	var err error
	if s.past, err = stored.Decode(); err != nil {
		s.Action, s.Problem = skip, err.Error()
	}
	if p.Partial() { // an overwrite has left the owners in place, and has not saved them
		s.past.Part("metadata").Remove("ownerReferences")
	}
	s.fresh = s.past.Clone()
	renew(s.ObjectID, s.fresh)
	p.Steps, p.steps[s.ObjectID] = append(p.Steps, s), s
	return s
}

// planUnknownType plans an object that cannot be decoded, such as a route of OpenShift. It is no problem if it exists.
func (p *Plan) planUnknownType(ctx context.Context, s *Step) {
	if s.apiVersion == "" {
		return
	}
	if live, _ := p.api.Get(ctx, pathOf(s.ObjectID, s.apiVersion)); live != nil && !live.IsTerminating() {
		s.Note, s.Problem = "it exists, and cannot be compared: "+s.Problem, ""
	} else {
		s.Problem += ": create it from your manifests, or give it up with --skip " + s.Kind()
	}
}

// hasData reports whether a controller would create the object with other contents, such as a new password.
func (s *Step) hasData() bool {
	return s.Dir == secrets || s.Dir == configMaps || s.Dir == Claims
}

// controller returns the kind of the object's controller, or "".
func (s *Step) controller() string {
	for _, owner := range s.past.Owners() {
		if owner["controller"] == true {
			return owner.Text("kind")
		}
	}
	return ""
}

// decide returns what to do with an object if it does not exist.
func (p *Plan) decide(s *Step) (action, note string) {
	o := s.past
	service := p.steps[ObjectID{Dir: services, Namespace: s.Namespace, Name: s.Name}]
	switch phase := o.Text("status", "phase"); {
	case s.controller() != "" && (!s.hasData() || s.controller() == "Pod") && (s.ObjectID != p.Root.ObjectID ||
		s.Dir == pods),
		s.Dir == endpoints && service != nil && len(service.past.Part("spec", "selector")) > 0,
		s.Dir == configMaps && s.Name == "kube-root-ca.crt",
		s.isDefaultAccount() && len(s.findMissing()) == 0:
		return leave, ""
	case s.Dir == "minions" || s.Dir == "csinodes":
		return skip, "its kubelet registers it at the next start"
	case o.IsTerminating() && s.Dir == Claims:
		return create, "its own deletion had begun, but waited for the pods that used it"
	case o.IsTerminating():
		return skip, "its own deletion had begun before"
	case s.Dir == jobs && o.Is("Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"),
		s.Dir == pods && (phase == "Succeeded" || phase == "Failed"):
		return skip, "it has ended, and would run again"
	case s.Dir == pods && cmp.Or(o.Text("spec", "restartPolicy"), "Always") != "Always" && s.ObjectID != p.Root.ObjectID:
		return skip, "it may have ended since; to run it anew, undelete it by its name with --at " + p.Ref()
	case s.Dir == jobs && o.Field("spec", "suspend") != true:
		s.fresh.Set(true, "spec", "suspend")
		return create, "suspended, because it may have completed since; spec.suspend: false starts it anew"
	case s.Dir == secrets && o.Text("type") == tokenType:
		return create, "it gets a new token"
	case s.Dir == accounts:
		return create, "its old tokens stay invalid"
	case s.Dir == services && o.Text("spec", "type") == "LoadBalancer":
		return create, "its load balancer can get another address"
	}
	return create, ""
}

// readLive reads the object that has the name of a step now.
func (p *Plan) readLive(ctx context.Context, s *Step) (err error) {
	if s.Action != create {
		return nil
	}
	if s.live, err = p.api.Get(ctx, s.path()); kubeapi.Code(err) == http.StatusForbidden {
		return nil // its creation shows whether it exists
	} else if err != nil {
		return fmt.Errorf("ask %s for %s: %w", p.api.Server(), s.ObjectID, err)
	}
	return nil
}

// isDoomed reports whether the deletion has only not reached an existing object yet.
func (p *Plan) isDoomed(s *Step) bool {
	if s.live == nil || s.live.IsTerminating() {
		return s.live != nil
	}
	isGoing := func(id ObjectID, uid string) bool {
		other := p.steps[id]
		return other != nil && other.returns() && (other.live.IsTerminating() || uid != "" && other.live.UID() != uid)
	}
	return isGoing(ObjectID{Dir: namespaces, Name: s.Namespace}, "") ||
		isGoing(ObjectID{Dir: definitions, Name: s.Kind()}, "") ||
		len(s.live.Owners()) > 0 && !slices.ContainsFunc(s.live.Owners(), func(owner kubeapi.Object) bool {
			return !isGoing(p.ids[owner.Text("uid")], owner.Text("uid"))
		})
}

func (s *Step) isDefaultAccount() bool { return s.Dir == accounts && s.Name == "default" }

// lacksSettings reports whether the step is the default account of a namespace that an interrupted call has created.
func (p *Plan) lacksSettings(s *Step) bool {
	namespace := p.steps[ObjectID{Dir: namespaces, Name: s.Namespace}]
	return s.isDefaultAccount() && namespace != nil && namespace.isMarked()
}

const unfinished = "an earlier undelete has created it; it gets its owners, and its status if it has none"

// keep leaves an existing object as it is, and reports what it lacks if it has only taken the name.
func (p *Plan) keep(s *Step) {
	s.Action = exists
	s.replaceNote("")
	if s.isMarked() {
		if s.Note, s.isUnfinished = unfinished, true; s.IsCustom() { // finish compares it
			return
		}
	}
	missing := s.findMissing()
	differs := s.Dir == policies && !reflect.DeepEqual(s.past["spec"], s.live["spec"]) || // more fields can allow more
		s.Dir == Volumes && !reflect.DeepEqual(sourceOf(s.past), sourceOf(s.live))
	if differs && !slices.Contains(missing, "spec") {
		missing = append(missing, "spec")
	}
	if len(missing) > 0 && s.live.UID() != s.past.UID() {
		s.Note = fmt.Sprintf("it was created anew, with other %s; the old one is shown by %s --clean",
			strings.Join(missing, ", "), p.getCommand(s))
		if s.Dir == secrets {
			s.Note += " --show-secrets"
		}
		if differs || slices.Contains(missing, "data") || slices.Contains(missing, "binaryData") ||
			s.Dir == accounts {
			s.Note, s.Problem = "", s.Note+"; "+s.describeWayBack()
		}
	}
}

// getCommand returns the command that shows the past object.
func (p *Plan) getCommand(s *Step) string {
	return p.call.Mention("kube get") + fmt.Sprintf(" %s %s --at %s -o yaml", p.Cluster, s.ObjectID, p.Ref())
}

// findMissing returns the fields of the past object that the existing one does not contain.
func (s *Step) findMissing() (fields []string) {
	want, have := s.fresh.Clone(), maps.Collect(maps.All(s.live))
	want.Annotations().Remove(mark, lastApplied, rolloutNumber)
	for _, field := range []string{"labels", "annotations"} {
		want[field], have[field] = want.Field("metadata", field), s.live.Field("metadata", field)
	}
	want.Remove("apiVersion", "kind", "metadata")
	return slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(f string) bool { return contains(have[f], want[f]) })
}

// contains reports whether a value of JSON has all fields of another one.
func contains(whole, part any) bool {
	fields, isObject := part.(map[string]any)
	own, _ := whole.(map[string]any)
	for name, value := range fields {
		if !contains(own[name], value) {
			return false
		}
	}
	return isObject || part == nil || reflect.DeepEqual(whole, part)
}

const policies = "networkpolicies"

// order lists the kinds that others need. Workloads and custom kinds follow them.
var order = []string{definitions, namespaces, accounts, Volumes, Claims,
	secrets, configMaps, policies, "limitranges", "priorityclasses", "clusterroles",
	"clusterrolebindings", "roles", "rolebindings", endpoints, services}

func rank(dir string) int {
	if i := slices.Index(order, dir); i >= 0 {
		return i
	}
	if dir == "resourcequotas" { // a new quota admits nothing until its controller has counted
		return len(order) + 1
	}
	if slices.Contains(webhookKinds, dir) { // a webhook would reject what its own pods need
		return len(order) + 2
	}
	return len(order)
}

// maxDepth ends the search if objects own each other.
const maxDepth = 6

// depth returns how many owners must be created before an object. Data comes before its controller, which would
// otherwise replace it; it gets its reference afterwards. So does what contains other objects.
func (p *Plan) depth(s *Step, limit int) (depth int) {
	if limit == 0 || rank(s.Dir) <= rank(Claims) || s.hasData() && s.controller() != "" {
		return 0
	}
	for _, reference := range s.past.Owners() {
		if owner := p.steps[p.ids[reference.Text("uid")]]; owner != nil && owner.IsCustom() && s.hasData() {
			return 0
		} else if owner != nil {
			depth = max(depth, 1+p.depth(owner, limit-1))
		}
	}
	return depth
}
