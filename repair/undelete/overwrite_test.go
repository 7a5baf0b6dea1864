package undelete

import (
	"errors"
	"io"
	"testing"

	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/storage/catalog"
)

// The plan is for the object with the name root.
func TestPlanChange(t *testing.T) {
	one, two := fields{"spec.replicas": int64(1)}, fields{"spec.replicas": int64(2)}
	deletesClaims := func(replicas int64) fields {
		return fields{"spec.replicas": replicas, "spec.persistentVolumeClaimRetentionPolicy.whenScaled": "Delete"}
	}
	applied := fields{"metadata.managedFields": listOf(map[string]any{"operation": "Apply", "manager": "helm"})}
	same, changed, refused := outcome{exists, silent}, outcome{exists, withNote}, outcome{exists, withProblem}
	replaced := outcome{overwrite, silent}

	for _, test := range []struct {
		dir, name          string
		past, live         fields
		plain, overwriting outcome
	}{
		{"deployments", "equal", one, one, same, same},
		{"deployments", "scaled", one, two, changed, replaced},
		{"deployments", "other-status", fields{}, fields{"status.replicas": int64(2)}, same, same},
		{"deployments", "other-managers", applied, fields{}, same, outcome{overwrite, withNote}},
		{services, "other-address", fields{"spec.clusterIP": "a"}, fields{"spec.clusterIP": "b"}, same, same},

		// An overwrite loses no data that it does not save.
		{Claims, "included", one, two, same, same},
		{Claims, "root", one, two, same, refused},
		{definitions, "included", one, two, changed, refused},
		{definitions, "root", one, two, changed, replaced},
		{"statefulsets", "would-shrink", deletesClaims(1), deletesClaims(2), changed, refused},
		{"statefulsets", "would-grow", deletesClaims(2), deletesClaims(1), changed, replaced},
		{"statefulsets", "retains-claims", one, two, changed, replaced},
	} {
		for overwrite, want := range map[bool]outcome{false: test.plain, true: test.overwriting} {
			p := emptyPlan()
			s := p.addPast(test.dir, test.name, test.past)
			s.Action, s.live = exists, test.live.build(test.name)
			p.Root.ObjectID = ObjectID{Dir: test.dir, Namespace: s.Namespace, Name: "root"}
			p.options.Overwrite = overwrite

			err := p.planChange(s)
			if got := outcomeOf(s); err != nil || got != want {
				t.Errorf("%s, overwrite %t: %v, %v; want %v", s.ObjectID, overwrite, got, err, want)
			}

			isOffered, hasDiff := p.Offer() != nil, s.diff != ""
			if isOffered != (want == changed) || hasDiff != (want == replaced) {
				t.Errorf("%s, overwrite %t: the offer is %v, and the diff %q", s.ObjectID, overwrite, p.Offer(), s.diff)
			}
		}
	}
}

// What an overwrite has saved lacks the owners, so an undo cannot create an object from it.
func TestUndoCreatesNothing(t *testing.T) {
	p := emptyPlan()
	p.Manifest = &catalog.Manifest{Partial: true}
	s := p.addPast(secrets, "deleted", fields{})

	err := p.planChange(s)
	if got := outcomeOf(s); err != nil || got != (outcome{skip, withProblem}) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestOnlyWhatWasSavedIsOverwritten(t *testing.T) {
	for name, test := range map[string]struct {
		now  fields
		want string
	}{
		"as in the plan": {fields{"data.a": "saved"}, "past"},
		"changed since":  {fields{"data.a": "later"}, "later"},
		"created anew":   {fields{"data.a": "saved", "metadata.uid": "new"}, "saved"},
	} {
		p := emptyPlan()
		s := p.addPast(configMaps, "settings", fields{"data.a": "past"})
		s.Action, s.live = overwrite, fields{"data.a": "saved"}.build(s.Name)
		stored := test.now.build(s.Name)
		p.api = &memoryAPI{objects: map[string]kubeapi.Object{s.path(): stored}}

		err := p.write(t.Context(), s)
		if got := stored.Text("data", "a"); got != test.want || (err == nil) != (got == "past") {
			t.Errorf("%s: the value is %s, want %s; %v", name, got, test.want, err)
		}
	}
}

// The result is a success only if the named object is as it was in the state that was asked for.
func TestReportNeedsTheNamedState(t *testing.T) {
	for _, test := range []struct {
		name, changed string
		isEarlier     bool
		want          error
	}{
		{name: "nothing differs"},
		{name: "another object has changed", changed: "other"},
		{name: "the named object has changed", changed: "root", want: ErrPartly},
		{name: "only an earlier state is known", isEarlier: true, want: ErrPartly},
	} {
		p := emptyPlan()
		p.Root.ObjectID = p.addPast(configMaps, "root", fields{}).ObjectID
		p.addPast(configMaps, "other", fields{})
		for _, s := range p.Steps {
			s.Action, s.hasChanged = exists, s.Name == test.changed
		}
		if test.isEarlier {
			p.Until = p.Revision + 1
		}

		if err := p.report(io.Discard); !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", test.name, err, test.want)
		}
	}
}
