package schedules

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// replica is an Elector with the names that it works for.
type replica struct {
	*Elector
	proxy *etcdtest.Proxy
	leave func() // stops following all names and revokes the lease

	mu      sync.Mutex
	leads   map[string]bool
	orphans map[string]bool
}

func (r *replica) leading() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.leads))
}

func (r *replica) orphaned() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.orphans)
}

func startReplica(
	t *testing.T, c *etcdtest.Cluster, id string, lease time.Duration, names []string, options ...grpc.DialOption,
) *replica {
	t.Helper()
	r := &replica{
		proxy: etcdtest.NewProxy(t, strings.TrimPrefix(c.Endpoints()[0], "http://")),
		leads: map[string]bool{}, orphans: map[string]bool{},
	}
	connect := func(context.Context) (*clientv3.Client, error) {
		return clientv3.New(clientv3.Config{
			Endpoints: []string{"http://" + r.proxy.Addr()},
			// The client gives up a lease if the response to the first renewal takes longer than DialTimeout plus a
			// second.
			DialTimeout:       min(lease/4, time.Minute),
			DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: time.Second, DialOptions: options,
		})
	}
	r.Elector = NewElector(ElectorOptions{
		Connect: connect, Prefix: "/requorum/test", ID: id, Lease: lease, Log: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(t.Context())
	session, end := context.WithCancel(t.Context())
	var following, running sync.WaitGroup
	running.Go(func() { r.Run(session) })
	for _, name := range names {
		following.Go(func() {
			r.Follow(ctx, name, func(ctx context.Context, term Term) {
				set := r.leads
				if term.Orphan {
					set = r.orphans
				}
				r.mu.Lock()
				set[name] = true
				r.mu.Unlock()
				select {
				case <-ctx.Done():
				case <-term.Yield:
				}
				r.mu.Lock()
				delete(set, name)
				r.mu.Unlock()
			})
		})
	}
	r.leave = sync.OnceFunc(func() {
		cancel()
		following.Wait()
		end()
		running.Wait()
	})
	t.Cleanup(r.leave)
	return r
}

// patience is long, because the tests check that something happens, not how fast.
const patience = 3 * time.Minute

func eventually(t *testing.T, within time.Duration, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(within)
	for !ok() {
		if time.Now().After(deadline) {
			t.Fatalf("after %s, still false: %s", within, what)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// eachLedOnce reports whether each name is led by exactly one of the replicas.
func eachLedOnce(names []string, replicas ...*replica) bool {
	var all []string
	for _, r := range replicas {
		all = append(all, r.leading()...)
	}
	slices.Sort(all)
	return slices.Equal(all, names)
}

// ownShare returns the names that the replica must lead. known is false if it does not know all replicas yet.
func (r *replica) ownShare(names []string, replicas int) (own []string, known bool) {
	now, _ := r.current()
	for _, name := range names {
		if now.isFavourite(name) {
			own = append(own, name)
		}
	}
	return own, len(now.replicas) == replicas
}

// isStable reports whether each replica knows all others and leads exactly its share. Then no name moves any more.
func isStable(names []string, replicas ...*replica) bool {
	return eachLedOnce(names, replicas...) && !slices.ContainsFunc(replicas, func(r *replica) bool {
		own, known := r.ownShare(names, len(replicas))
		return !known || !slices.Equal(own, r.leading())
	})
}

// Replicas share the names evenly. If one leaves, the others immediately take over its names, and no other name moves.
func TestReplicasShareNames(t *testing.T) {
	need.Tier(t, need.Test)
	const lease = 10 * time.Minute // so long that a slow machine cannot lose it
	c := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	names := manyNames()
	a := startReplica(t, c, "a", lease, names)
	eventually(t, patience, "one replica leads all", func() bool { return eachLedOnce(names, a) })
	b, d := startReplica(t, c, "b", lease, names), startReplica(t, c, "d", lease, names)
	eventually(t, patience, "three replicas share all", func() bool {
		return isStable(names, a, b, d) && min(len(a.leading()), len(b.leading()), len(d.leading())) > 5
	})
	keptByB, keptByD := b.leading(), d.leading()
	a.leave()
	eventually(t, patience, "the others lead the names of the replica that left", func() bool {
		return eachLedOnce(names, b, d)
	})
	for _, name := range keptByB {
		if !slices.Contains(b.leading(), name) {
			t.Errorf("%s moved although b, its leader, stayed", name)
		}
	}
	for _, name := range keptByD {
		if !slices.Contains(d.leading(), name) {
			t.Errorf("%s moved although d, its leader, stayed", name)
		}
	}
}

func manyNames() (names []string) {
	for i := range 100 { // enough for every replica to get a share
		names = append(names, fmt.Sprintf("cluster%02d", i))
	}
	return names
}

// If a replica is cut off, the other takes over, and returns the share later. Without the coordination etcd, all
// replicas work as orphans.
func TestLostConnections(t *testing.T) {
	need.Tier(t, need.Test)
	const lease = 4 * time.Second
	c := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	names := manyNames()
	b, d := startReplica(t, c, "b", lease, names), startReplica(t, c, "d", lease, names)
	eventually(t, patience, "two replicas share all", func() bool {
		return eachLedOnce(names, b, d) && min(len(b.leading()), len(d.leading())) > 5
	})

	b.proxy.Set(etcdtest.Fault{Stall: true})
	eventually(t, patience, "the other replica leads all", func() bool { return eachLedOnce(names, d) })
	eventually(t, patience, "the replica without a connection leads nothing", func() bool {
		return len(b.leading()) == 0
	})
	eventually(t, patience, "and works as an orphan", func() bool { return b.orphaned() == len(names) })
	b.proxy.Set(etcdtest.Fault{})
	eventually(t, patience, "it gets its share back", func() bool {
		return eachLedOnce(names, b, d) && len(b.leading()) > 5 && b.orphaned() == 0
	})

	c.Kill(t)
	eventually(t, patience, "all work as orphans", func() bool {
		return b.orphaned() == len(names) && d.orphaned() == len(names) && eachLedOnce(nil, b, d)
	})
	if b.Stagger("cluster00", time.Minute) == d.Stagger("cluster00", time.Minute) {
		t.Error("both orphans work at the same time")
	}
	c.Start(t)
	c.WaitHealthy(t)
	eventually(t, patience, "they share the names again", func() bool {
		return eachLedOnce(names, b, d) && b.orphaned()+d.orphaned() == 0
	})
}

// If the requests of a replica are slow or fail, it must still give up names that other replicas shall lead: a campaign
// key that stays would prevent their election.
func TestSlowRequests(t *testing.T) {
	need.Tier(t, need.Test)
	const lease = 10 * time.Minute
	c := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	names := manyNames()
	a := startReplica(t, c, "a", lease, names)
	eventually(t, patience, "one replica leads all", func() bool { return eachLedOnce(names, a) })

	// Half of b's campaign keys are written late, even after b has given up. For the others, only the response is late.
	late := make(chan struct{})
	var asked, refused atomic.Int64
	b := startReplica(t, c, "b", lease, names, grpc.WithUnaryInterceptor(
		func(
			ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
			invoke grpc.UnaryInvoker, options ...grpc.CallOption,
		) error {
			switch {
			case method == "/etcdserverpb.KV/Txn":
				answered := make(chan error, 1)
				writeLate := asked.Add(1)%2 != 0
				go func() {
					if writeLate {
						<-late
					}
					err := invoke(context.WithoutCancel(ctx), method, req, reply, conn, options...)
					<-late
					answered <- err
				}()
				select {
				case err := <-answered:
					return err
				case <-ctx.Done():
					return status.FromContextError(ctx.Err()).Err()
				}
			case method == "/etcdserverpb.KV/DeleteRange" && refused.Add(1) <= 5:
				return status.Error(codes.DeadlineExceeded, "etcdserver: request timed out")
			}
			return invoke(ctx, method, req, reply, conn, options...)
		}))
	eventually(t, patience, "b campaigns for its share", func() bool {
		own, known := b.ownShare(names, 2)
		return known && asked.Load() >= int64(len(own))
	})
	d := startReplica(t, c, "d", lease, names)
	eventually(t, patience, "d leads names that only a had", func() bool { return len(d.leading()) > 2 })
	close(late)
	eventually(t, patience, "b deletes keys of d's share", func() bool { return refused.Load() > 0 })
	eventually(t, patience, "all share", func() bool {
		return isStable(names, a, b, d) && min(len(a.leading()), len(b.leading()), len(d.leading())) > 5
	})
	// They can also give up all names that they lead.
	d.leave()
	eventually(t, patience, "two replicas share the names of the third", func() bool {
		return eachLedOnce(names, a, b)
	})
}
