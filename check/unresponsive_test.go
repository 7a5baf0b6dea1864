package check_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// Each client that asks a frozen member waits for a whole timeout, and the clients of a check follow each other.
func TestOnlyTheSurveyWaitsForAFrozenEndpoint(t *testing.T) {
	need.Tier(t, need.CI)
	t.Parallel()
	member := etcdtest.StartCluster(t, etcdtest.Options{Members: 1}).Members[0]
	frozen := etcdtest.NewProxy(t, member.Addr())
	frozen.Set(etcdtest.Fault{Stall: true})
	repo, err := repository.New(repository.Options{Cluster: "dcs",
		Stores: []repository.Named{{Name: "main", Store: memory.New(nil)}}})
	if err != nil {
		t.Fatal(err)
	}

	var waiting atomic.Int64
	connect := func([]string) (*etcd.Client, error) {
		count := sync.OnceFunc(func() { waiting.Add(1) })
		return etcd.Dial(etcd.Options{Endpoints: []string{"http://" + frozen.Addr(), member.ClientURL},
			Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				if addr == frozen.Addr() {
					count()
				}
				return new(net.Dialer).DialContext(ctx, "tcp", addr)
			}})
	}
	r, err := check.Run(t.Context(), check.Target{Name: "dcs", Connect: connect,
		Members:    []history.Member{{Name: member.Name, PeerURLs: []string{member.PeerURL}}},
		Repository: func(context.Context) (*repository.Repository, error) { return repo, nil }}, 0)
	if err != nil || r.Serving != decide.QuorumYes || waiting.Load() != 1 {
		t.Errorf("%d clients have waited; the quorum is %q: %v", waiting.Load(), r.Serving, err)
	}
}
