package restore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/text/advice"
)

// This file has what follows from members that a restore leaves out.

// newControlPlane is the remark on the members of a control plane that are left out.
const newControlPlane = "; a new machine needs kubectl delete node and kubeadm join --control-plane instead"

// goneMachines returns the names and addresses of each machine that --gone gives up, by its member.
func (r *call) goneMachines(plan *Plan) map[string][]string {
	gone := map[string][]string{}
	for _, name := range r.AgentOptions.Gone {
		gone[name] = fencedMachines(r.Members, plan.memberNames(), []string{name})
	}
	return gone
}

// offerAdding returns the error of a run that lacks only these members, with the one way to add them.
func (x reporter) offerAdding(names []string) error {
	var next *advice.Choice
	for _, name := range slices.Backward(names) {
		next = &advice.Choice{Command: x.command("replace-member", name), Then: next}
	}
	step := "install etcd on new machines, and put them into the configuration"
	if slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(x.AgentOptions.Gone, name) }) {
		step = "bring each machine back, or put a new one into the configuration"
	}
	err := fmt.Errorf("%w: %s left out", ErrPartly, strings.Join(names, ", "))
	if x.stopsControlPlane() {
		err = fmt.Errorf("%w; add them with replace-member%s", err, newControlPlane)
	}
	return &advice.Error{Err: err, Offer: advice.Of(next.After(step))}
}
