package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// This file applies a [hostapi.NodeChange].

// nodeTimeout is how long Kubernetes may take to register a new kubelet, or to notice a dead one.
const nodeTimeout = 3 * time.Minute

// What kubeadm gives a Node of the control plane.
const (
	controlPlaneRole = "node-role.kubernetes.io/control-plane"
	excludeFromLBs   = "node.kubernetes.io/exclude-from-external-load-balancers"
	socketAnnotation = "kubeadm.alpha.kubernetes.io/cri-socket" // older versions of kubeadm upgrade need it
)

// changeNodes applies a change on the machine of a member.
func changeNodes(ctx context.Context, m hostapi.Member, change hostapi.NodeChange) error {
	api, err := connectOwnAPIServer(m)
	if err == nil {
		err = retry(ctx, func() error { return applyNodeChange(ctx, api, change) })
	}
	if err != nil && ctx.Err() == nil {
		return &hostapi.HostError{Code: hostapi.HostCommand, Member: m.Name, What: err.Error(),
			Advice: "see kubectl get nodes on this machine"}
	}
	return err
}

// connectOwnAPIServer avoids the endpoint of the control plane, which can lead to a lost machine.
func connectOwnAPIServer(m hostapi.Member) (*kubeapi.Client, error) {
	dir := manifestDir(m.Service)
	login := kubeapi.Login{Kubeconfig: filepath.Join(filepath.Dir(dir), "admin.conf")}
	pod, err := machine.ReadStaticPod(filepath.Join(dir, "kube-apiserver.yaml"))
	if h := machine.ReadControlPlane(dir); err == nil && h != nil && h.Server.Address != "" {
		login.Server = "https://" + net.JoinHostPort(h.Server.Address, pod.Port())
	}
	return login.Connect()
}

// retry calls f until it succeeds. After nodeTimeout, it returns the last error.
func retry(ctx context.Context, f func() error) error {
	for deadline := time.Now().Add(nodeTimeout); ; {
		err := f()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		if err := timeout.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// applyNodeChange deletes last, so that the pods of a lost Node meet the taints of all new ones.
func applyNodeChange(ctx context.Context, api *kubeapi.Client, change hostapi.NodeChange) error {
	if err := moveEndpoint(ctx, api, change.Endpoint); err != nil {
		return err
	}
	for old, name := range change.Successors {
		if err := passRole(ctx, api, old, name); err != nil {
			return fmt.Errorf("give Node %s the role of %s: %w", name, old, err)
		}
	}

	successors := slices.Collect(maps.Values(change.Successors))
	for _, name := range slices.Concat(change.Gone, slices.Collect(maps.Keys(change.Successors))) {
		node, err := api.Get(ctx, nodePath(name))
		switch {
		case err != nil, node == nil, slices.Contains(successors, name):
		case slices.Contains(change.Gone, name) && node.Is("Ready"):
			err = errors.New("it is Ready, so its machine runs, or no controller manager does")
		default: // a restored Node is Ready without its machine
			err = api.Delete(ctx, nodePath(name), node.UID())
		}
		if err != nil {
			return fmt.Errorf("delete Node %s: %w", name, err)
		}
	}
	return nil
}

func nodePath(name string) string { return kubeapi.Path("v1", "nodes", "", name) }

// passRole does for a new Node what kubeadm's phase mark-control-plane does. It takes the taints from the old Node,
// because a control plane without them runs workloads. Other labels can describe the old machine, such as its zone.
func passRole(ctx context.Context, api *kubeapi.Client, oldName, name string) error {
	node, err := api.Get(ctx, nodePath(name))
	if node == nil {
		return cmp.Or(err, errors.New("its kubelet has not registered it"))
	}
	if node.Field("metadata", "labels", controlPlaneRole) != nil {
		return nil
	}
	old, err := api.Get(ctx, nodePath(oldName))
	if err != nil {
		return err
	}
	if old == nil { // the state is from before that machine
		old = kubeapi.Object{}.Set("", "metadata", "labels", excludeFromLBs).
			Set([]any{map[string]any{"key": controlPlaneRole, "effect": "NoSchedule"}}, "spec", "taints")
	}

	patch := kubeapi.Object{}.Set(node.Text("metadata", "resourceVersion"), "metadata", "resourceVersion").
		Set("", "metadata", "labels", controlPlaneRole)
	for key, value := range old.Part("metadata", "labels") {
		if key == excludeFromLBs || strings.HasPrefix(key, "node-role.kubernetes.io/") {
			patch.Set(value, "metadata", "labels", key)
		}
	}
	if socket := old.Annotations().Text(socketAnnotation); socket != "" {
		patch.Set(socket, "metadata", "annotations", socketAnnotation)
	}

	taints := node.Parts("spec", "taints")
	for _, taint := range old.Parts("spec", "taints") {
		key := taint.Text("key")
		isCondition := strings.HasPrefix(key, "node.kubernetes.io/") || strings.HasPrefix(key, "node.cloudprovider.")
		isSame := func(t kubeapi.Object) bool { return t.Text("key") == key && t.Text("effect") == taint.Text("effect") }
		if !isCondition && !slices.ContainsFunc(taints, isSame) {
			taints = append(taints, taint)
		}
	}
	_, err = api.Patch(ctx, nodePath(name), patch.Set(taints, "spec", "taints"))
	return err
}

// moveEndpoint corrects the ConfigMaps in which kubeadm has written the endpoint.
func moveEndpoint(ctx context.Context, api *kubeapi.Client, endpoint kube.Endpoint) error {
	if endpoint.New == "" {
		return nil
	}
	for _, at := range []struct{ namespace, name, entry string }{
		{"kube-system", "kubeadm-config", "ClusterConfiguration"},
		{"kube-system", "kube-proxy", "kubeconfig.conf"},
		{"kube-public", "cluster-info", "kubeconfig"},
	} {
		path := kubeapi.Path("v1", "configmaps", at.namespace, at.name)
		found, err := api.Get(ctx, path)
		if text := found.Text("data", at.entry); endpoint.Rewrite(text) != text {
			_, err = api.Patch(ctx, path, kubeapi.Object{}.Set(endpoint.Rewrite(text), "data", at.entry))
		}
		if err != nil {
			return fmt.Errorf("write the new endpoint into ConfigMap %s: %w", at.name, err)
		}
	}
	return nil
}
