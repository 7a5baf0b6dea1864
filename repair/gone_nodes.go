package repair

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/setup"
)

// This file takes the machines of --gone out of a kubeadm control plane that serves. kubeadm join adds a member itself,
// and refuses while a dead one is listed.

// removalTimeout is how long etcd may reject a removal, as it does for some seconds after a member has connected.
const removalTimeout = 30 * time.Second

// removeGoneNodes removes the machines of --gone if nothing else is wrong, and returns the result of the loop after
// that. It leaves them directly after a restore, whose plan has not named this step.
func (r *Run) removeGoneNodes(ctx context.Context, loop Loop, result Result) (Result, error) {
	isOther := func(c diagnosis.Cause) bool { return c.Kind != diagnosis.Gone }
	hasRestored := result.HasRestored() || r.Rebuild != nil && r.Rebuild.HasRestored
	if len(r.Gone) == 0 || hasRestored || result.Quorum != decide.QuorumYes ||
		slices.ContainsFunc(result.Causes, isOther) {
		return result, nil
	}

	survivor, err := r.findKubeadmSurvivor(ctx)
	if survivor == nil {
		return result, err
	}
	client, err := r.Cluster.DialTo([]string{survivor.ClientURL})
	if err != nil {
		return result, err
	}
	defer client.Close()
	if isKubeadm, err := r.hasKubeadmConfig(ctx, client); !isKubeadm {
		return result, err
	}
	ids, err := r.findGoneIDs(ctx, client)
	if err != nil {
		return result, err
	}

	gone := strings.Join(r.Gone, " and ")
	cause := diagnosis.Cause{Kind: diagnosis.Gone, Members: r.Gone, What: "the machine of " + gone + " is gone"}
	if len(r.Gone) > 1 {
		cause.What = "the machines of " + gone + " are gone"
	}
	r.Console.Say("Cause:  %s.\nRepair: remove %s from Kubernetes, from etcd and from the configuration, for good.",
		cause.What, gone)
	if r.Plan {
		cause.Otherwise = []message.Choice{message.Paste(r.Session.CommandLine.Repeat(nil, "plan", "dry-run"))}
		result.Causes, result.Applied = []diagnosis.Cause{cause}, append(result.Applied, cause)
		return result, nil
	}
	if err := r.confirmRemoval(ctx); err != nil {
		return result, err
	}
	if err := r.removeMachines(ctx, *survivor, client, ids); err != nil {
		return result, &message.Error{Err: err, Offer: message.Of(message.After(message.FixCause))}
	}
	r.Steps = append(r.Steps, StepReport{Cause: cause.Report()})
	r.showJoin(survivor.Name)

	r.Gone, loop.Gone = nil, nil
	after, err := loop.Run(ctx)
	after.Seen, after.Applied = result.Seen, slices.Concat(result.Applied, []diagnosis.Cause{cause}, after.Applied)
	return after, err
}

// findKubeadmSurvivor returns a member that serves beside an API server, or nil.
func (r *Run) findKubeadmSurvivor(ctx context.Context) (*hostapi.Placed, error) {
	members, err := r.Cluster.MemberHosts()
	for _, m := range members {
		serves := func(f diagnosis.Member) bool { return f.Name == m.Name && f.Answer == diagnosis.Serves }
		if !m.ServiceProperties().HasControlPlane || !slices.ContainsFunc(r.Checked.Facts.Members, serves) {
			continue
		}
		var state hostapi.State
		state, err = m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, ControlPlane: true})
		if err == nil && state.ControlPlane != nil {
			return &m, nil
		}
	}
	return nil, err
}

// hasKubeadmConfig reports whether kubeadm has set up the Kubernetes in this etcd. An etcd for events has no such key.
func (r *Run) hasKubeadmConfig(ctx context.Context, client *etcd.Client) (bool, error) {
	found, err := client.Get(ctx, r.Cluster.Settings.KubernetesPrefixes()[0]+kube.KubeadmConfigKey)
	return len(found) > 0, err
}

// findGoneIDs returns the ids of the gone members that etcd still lists. It refuses a name that a machine at another
// address has taken, because only the configured address was found silent.
func (r *Run) findGoneIDs(ctx context.Context, client *etcd.Client) (ids []uint64, _ error) {
	_, listed, err := client.CurrentMembers(ctx)
	for _, m := range r.Cluster.Settings.Members {
		for _, l := range listed {
			switch isThere := slices.Contains(l.PeerURLs, string(m.PeerURL)); {
			case !slices.Contains(r.Gone, m.Name):
			case isThere && (l.Name == m.Name || l.Name == ""):
				ids = append(ids, l.ID)
			case isThere || l.Name == m.Name:
				return nil, agents.Refusal{
					What: fmt.Sprintf("the configuration has %s at %s, but etcd has %s at %s", m.Name, m.PeerURL, l.Name,
						message.SafeLine(strings.Join(l.PeerURLs, ", "))),
					Risk: "a new machine could be removed in the place of the lost one",
				}.Offering(message.Run("config update", r.Cluster.Settings.Name))
			}
		}
	}
	return ids, err
}

// confirmRemoval returns an error unless the removal is confirmed, and the machines are still silent afterwards.
func (r *Run) confirmRemoval(ctx context.Context) error {
	if err := r.Console.HungUp(); err != nil {
		return fmt.Errorf("%w before this remedy: repeat the command", err)
	}
	if r.Yes {
		return nil
	}
	if !r.Console.CanAnswer() {
		return errUnconfirmed
	}
	if err := r.confirmRemedy(ctx); err != nil {
		return err
	}
	return r.Cluster.CheckGone(ctx, r.Gone)
}

// removeMachines begins with the Nodes, because Kubernetes is a second witness that a machine is dead. It ends with the
// configuration, so that the same command continues after a failure.
func (r *Run) removeMachines(ctx context.Context, survivor hostapi.Placed, client *etcd.Client, ids []uint64) error {
	gone := strings.Join(r.Gone, " and ")
	r.Cluster.Reporter().Say("Waiting until Kubernetes reports %s as not ready ...", gone)
	request := hostapi.ApplyRequest{Member: survivor.Member, Nodes: &hostapi.NodeChange{Gone: r.Gone}}
	if err := survivor.On.Apply(ctx, request); err != nil {
		return err
	}
	r.Console.Say("  ok  Kubernetes has no Node %s", gone)

	deadline := time.Now().Add(removalTimeout)
	for _, id := range ids {
		for err := client.RemoveMember(ctx, id); err != nil; err = client.RemoveMember(ctx, id) {
			if time.Now().After(deadline) || timeout.Sleep(ctx, time.Second) != nil {
				return err
			}
		}
	}
	r.Console.Say("  ok  etcd has no member %s", gone)
	return setup.RemoveMembers(ctx, r.Cluster, r.Gone)
}

// showJoin prints how a new machine joins the control plane.
func (r *Run) showJoin(survivor string) {
	r.Console.Say("To add a new machine, run this on %s, and run the command that it prints on the new machine:\n  %s\n"+
		"Then, here: %s", survivor, strings.ReplaceAll(kube.PrintJoinScript, "\n", "\n  "),
		r.spell(message.Run("config update", r.Cluster.Settings.Name).Inheriting(message.NoFlags).Command))
}
