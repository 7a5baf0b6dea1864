package repair

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// ApplyOnHosts does an action on the hosts of all members at the same time.
func ApplyOnHosts(ctx context.Context, members []hostapi.Placed, action hostapi.Action) error {
	errs := make([]error, len(members))
	var acting sync.WaitGroup
	for i, m := range members {
		acting.Go(func() { errs[i] = m.On.Apply(ctx, hostapi.ApplyRequest{Action: action, Member: m.Member}) })
	}
	acting.Wait()
	return errors.Join(errs...)
}

// FindUninstalled returns the machines of a control plane that have no API server.
func FindUninstalled(ctx context.Context, machines []hostapi.Placed) (uninstalled []hostapi.Placed, _ error) {
	for _, m := range machines {
		s, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, ControlPlane: true})
		if err != nil {
			return nil, err
		}
		if s.ControlPlane == nil {
			uninstalled = append(uninstalled, m)
		}
	}
	return uninstalled, nil
}

// nodeTimeout is how long Kubernetes may take to notice that a restored Node has no kubelet.
const nodeTimeout = 5 * time.Minute

// AwaitNotReady waits until the Nodes of machines are not Ready, because kubeadm join refuses their names until then.
// readNodes returns all stored Nodes.
func AwaitNotReady(ctx context.Context, machines []hostapi.Placed,
	readNodes func(context.Context) ([]*mvccpb.KeyValue, error)) error {
	var addresses []string
	for _, m := range machines {
		for _, raw := range []string{m.Host, m.PeerURL} {
			if u, err := url.Parse(raw); err == nil && u.Hostname() != "" {
				addresses = append(addresses, u.Hostname())
			}
		}
	}
	isAwaited := func(address string) bool { return slices.Contains(addresses, address) }

	for deadline := time.Now().Add(nodeTimeout); ; {
		nodes, err := readNodes(ctx)
		if err != nil {
			return err
		}

		ready := slices.IndexFunc(nodes, func(node *mvccpb.KeyValue) bool {
			return slices.ContainsFunc(kube.ReadyAddresses(node.Value), isAwaited)
		})
		if ready < 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s is still Ready after %s: see whether the controller manager runs", nodes[ready].Key,
				nodeTimeout)
		}

		if err := timeout.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}
