package restore

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
)

// kubelets are hosts on which a member answers its peers as soon as it may start.
type kubelets struct {
	hostapi.Host
	mu      sync.Mutex
	started []string
}

func (k *kubelets) Apply(_ context.Context, req hostapi.ApplyRequest) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.started = append(k.started, req.Member.Name)
	return nil
}

func (k *kubelets) Inspect(_ context.Context, req hostapi.InspectRequest) (hostapi.State, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if slices.Contains(k.started, req.Member.Name) {
		return hostapi.State{Turn: etcd.TurnDone}, nil
	}
	return hostapi.State{Turn: etcd.TurnStopped}, nil
}

func TestOldStaticPodsReturnInTurn(t *testing.T) {
	var r Restorer
	r.setDefaults()
	hosts := &kubelets{}
	for _, name := range []string{"a", "b", "c"} {
		r.Members = append(r.Members, hostapi.Placed{Name: name, Service: hostapi.Service{StaticPod: "etcd.yaml"}, On: hosts})
	}
	plan := &Plan{Disks: map[string]hostapi.RaftLog{"a": {Index: 1}, "b": {Index: 3}, "c": {Index: 2}}}
	x := &execution{parts: r.begin(intent{}).parts, plan: plan}
	if err := x.allowAgain(t.Context()); err != nil || !slices.Equal(hosts.started, []string{"b", "c", "a"}) {
		t.Errorf("want the best log first, got %v: %v", hosts.started, err)
	}
}
