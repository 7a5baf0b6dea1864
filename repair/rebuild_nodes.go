package repair

import (
	"context"
	"errors"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/files"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/setup"
)

// This file has what a kubeadm control plane needs in addition if its new machines have other names or addresses.

// isStacked reports whether etcd runs in static pods beside a control plane.
func (b *Rebuild) isStacked() bool {
	return slices.ContainsFunc(b.run.Cluster.Settings.Members, func(m config.Member) bool {
		return m.ServiceProperties().HasControlPlane
	})
}

// hasExternalControlPlane reports whether an installer sets Kubernetes up, which needs the old names and addresses.
func (b *Rebuild) hasExternalControlPlane() bool { return len(b.run.Cluster.Settings.ControlPlane) > 0 }

func (b *Rebuild) hasNewNodes() bool { return b.isStacked() && len(b.note.Successors) > 0 }

var nodeName = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)

// checkNode returns an error if kubeadm would reject a successor.
func checkNode(s setup.Successor) error {
	switch {
	case net.ParseIP(s.Address) == nil:
		return errors.New("kubeadm needs an IP address")
	case s.Name != "" && !nodeName.MatchString(s.Name):
		return errors.New("the name of a Node has only lower-case letters, digits, dashes and dots")
	}
	return nil
}

// findEndpoint notes where the workers expect the API servers. The plan of the files has that only while a machine
// waits for kubeadm, so a later call keeps the note.
func (b *Rebuild) findEndpoint(ctx context.Context, plan RebuildPlan) error {
	if !b.hasNewNodes() || !slices.Contains(plan.Steps, RunKubeadm) {
		return nil
	}
	request, _ := b.run.newFilesRemedy(planning).Request.(cluster.FilesRequest)
	found, err := b.run.Cluster.RestoreFiles(ctx, request, silentFilesOperator{})
	if err == nil && len(found.NewMachines) > 0 {
		b.note.Endpoint = found.Endpoint
	}
	return err
}

// silentFilesOperator shows nothing, because the step that writes the files shows their plan.
type silentFilesOperator struct{}

func (silentFilesOperator) ShowFiles(*files.Plan)                      {}
func (silentFilesOperator) ConfirmFiles(context.Context) (bool, error) { return false, nil }

// showEndpoint prints what lets the workers reach the new machines.
func (b *Rebuild) showEndpoint() {
	switch e := b.note.Endpoint; {
	case !b.hasNewNodes() || e.Stored == "":
	case e.New == "":
		b.run.Console.Say("Kubelets and kubeconfigs use %s. Make it lead to the new machines now.",
			message.SafeLine(e.Stored))
	default:
		b.run.Console.Say("%s\nChange the workers now, because the restore waits for them.", files.DescribeMove(e))
	}
}

// replaceNodes gives the new Nodes the role of the lost ones, and deletes these with their pods.
func (b *Rebuild) replaceNodes(ctx context.Context) error {
	if !b.hasNewNodes() {
		return nil
	}
	members, err := b.members()
	if err != nil {
		return err
	}

	change := hostapi.NodeChange{Successors: findNewNames(b.note.Successors), Endpoint: b.note.Endpoint}
	maps.DeleteFunc(change.Successors, func(_, name string) bool { return slices.Contains(b.run.Gone, name) })
	if err := members[0].On.Apply(ctx, hostapi.ApplyRequest{Member: members[0].Member, Nodes: &change}); err != nil {
		return &message.Error{Err: err, Offer: message.Of(message.After(message.FixCause))}
	}
	if len(change.Successors) > 0 {
		b.run.Console.Say("  ok  new Nodes have taken the place of %s",
			strings.Join(slices.Sorted(maps.Keys(change.Successors)), ", "))
	}
	if change.Endpoint.New != "" {
		b.Todo = append(b.Todo, "Write https://"+change.Endpoint.New+" into every kubeconfig, and restart kube-proxy: "+
			"kubectl -n kube-system rollout restart daemonset kube-proxy")
	}
	return nil
}

// findNewNames returns the present names of renamed members by their first ones. values are those of --successor in
// their order, where a later one can correct an earlier one.
func findNewNames(values []string) map[string]string {
	names := map[string]string{}
	for _, value := range values {
		s, _ := setup.ParseSuccessor(value) // it was valid when it was noted
		if s.Name == "" {
			continue
		}
		first := s.Old
		for old, name := range names {
			if name == s.Old {
				first = old
			}
		}
		names[first] = s.Name
	}
	maps.DeleteFunc(names, func(old, name string) bool { return old == name })
	return names
}
