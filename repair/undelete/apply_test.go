package undelete

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/requorum/requorum/internal/kubeapi"
)

// Without the owner that someone has added, the object would be deleted with its old one.
func TestOwnersOfOthersStay(t *testing.T) {
	owner := func(uid string) any { return map[string]any{"uid": uid, "controller": true} }
	live := kubeapi.Object{}.Set([]any{owner("new")}, "metadata", "ownerReferences")
	got := fmt.Sprint(addOwners(live, []any{owner("old"), owner("new")}))
	if got != "[map[controller:true uid:new] map[uid:old]]" {
		t.Error(got)
	}
}

func TestNoWorkloadStartsWithoutItsData(t *testing.T) {
	for rejected, want := range map[string][]string{
		"":         {"shop", "password", "firewall", "address", "web"},
		"shop":     nil,
		"password": {"shop", "firewall", "address"},
		"firewall": {"shop", "password", "address"},
		"address":  {"shop", "password", "firewall", "web"},
	} {
		api := &memoryAPI{rejects: map[string]error{rejected: errors.New("rejected")}}
		p := emptyPlan()
		p.api = api
		p.Root.ObjectID = p.addPast(namespaces, "shop", fields{}).ObjectID
		p.addPast(secrets, "password", fields{})
		p.addPast(policies, "firewall", fields{})
		p.addPast(services, "address", fields{})
		p.addPast("deployments", "web", fields{})

		err := p.apply(t.Context())
		if err != nil || !slices.Equal(api.created, want) {
			t.Errorf("without %q: created %v, want %v; %v", rejected, api.created, want, err)
		}

		err = p.report(io.Discard)
		if errors.Is(err, ErrPartly) != (rejected != "") {
			t.Errorf("without %q, the result is %v", rejected, err)
		}
	}
}

// With the old uid of its owner, the garbage collector would delete the object again.
func TestDataGetsItsOwnerAfterwards(t *testing.T) {
	p := emptyPlan()
	secret := p.addPast(secrets, "password", controlledBy("Deployment", "web"))
	owner := p.addPast("deployments", "web", fields{})

	err := p.apply(t.Context())
	owners := secret.live.Owners()
	if err != nil || len(owners) != 1 || owners[0].Text("uid") != owner.live.UID() || secret.isMarked() {
		t.Errorf("the Secret is %v; %v", secret.live, err)
	}
}

func TestDeletedOwnerIsNotedOnce(t *testing.T) {
	p := emptyPlan()
	s := p.addPast(secrets, "password", controlledBy("Deployment", "deleted"))
	note := func() string {
		owners, complete, err := p.findOwners(t.Context(), s)
		if owners != nil || !complete || err != nil {
			t.Fatalf("the owners are %v, %t, %v", owners, complete, err)
		}
		return s.Note
	}

	first, repeated := note(), note()
	s.replaceNote("")
	renewed := note()
	if first == "" || repeated != first || renewed != first {
		t.Errorf("the notes are %q, %q and %q", first, repeated, renewed)
	}
}
