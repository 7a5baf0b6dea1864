package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/timeout"
)

// The keys of the demo's agents, laid out as Patroni lays out a scope.
const (
	scope      = "/demo/"
	leaderKey  = scope + "leader"
	memberKeys = scope + "members/"
	orderKeys  = "/app/data/"
)

const (
	leaseSeconds = 4 // seconds, of the agents' leases
	agentPause   = 150 * time.Millisecond
	// leaderGrace is how long followers leave a free leader key to the last leader. It is longer than a few of its
	// calls that fail.
	leaderGrace = 5 * time.Second
	callTimeout = time.Second
	pollTimeout = 5 * time.Second      // for one question to the cluster
	writePause  = 2 * time.Millisecond // between two writes: load, not a benchmark
)

// An agent imitates Patroni. It keeps a member key under a lease, and takes the leader key when that is free. It
// identifies the leader by name alone: an agent that finds its own name in the leader key leads, even if it has missed
// writes.
type agent struct {
	name   string
	client *clientv3.Client

	leads   atomic.Bool // it is the leader, or was the last one that it knows of
	abstain atomic.Bool // it releases the leader key and does not take it again
	lease   clientv3.LeaseID
	free    time.Time // when the leader key was found free
}

// run works until the context ends. It tries again after errors, because etcd is unreachable for a part of the demo.
func (a *agent) run(ctx context.Context) error {
	for {
		step, cancel := context.WithTimeout(ctx, callTimeout)
		if a.step(step) != nil {
			a.free = time.Time{} // another agent may have led in the meantime
		}
		cancel()
		if timeout.Sleep(ctx, agentPause) != nil {
			return nil
		}
	}
}

func (a *agent) step(ctx context.Context) error {
	if err := a.register(ctx); err != nil {
		return err
	}
	got, err := a.client.Get(ctx, leaderKey)
	if err != nil {
		return err
	}
	if len(got.Kvs) > 0 {
		a.free = time.Time{}
		mine := string(got.Kvs[0].Value) == a.name
		a.leads.Store(mine)
		if mine && a.abstain.Load() {
			_, err = a.client.Delete(ctx, leaderKey)
			a.leads.Store(false)
		}
		return err
	}
	if a.free.IsZero() {
		a.free = time.Now()
	}
	if a.abstain.Load() || (!a.leads.Load() && time.Since(a.free) < leaderGrace+rand.N(agentPause)) {
		return nil
	}
	won, err := a.client.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(leaderKey), "=", 0)).
		Then(clientv3.OpPut(leaderKey, a.name, clientv3.WithLease(a.lease))).Commit()
	if err != nil {
		return err
	}
	a.leads.Store(won.Succeeded)
	return nil
}

// register renews the lease, or writes the member key under a new one.
func (a *agent) register(ctx context.Context) error {
	if a.lease != 0 {
		if alive, err := a.client.KeepAliveOnce(ctx, a.lease); err == nil && alive.TTL > 0 {
			return nil
		} else if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	granted, err := a.client.Grant(ctx, leaseSeconds)
	if err != nil {
		return err
	}
	if _, err := a.client.Put(ctx, memberKeys+a.name, `{"state":"running"}`,
		clientv3.WithLease(granted.ID)); err != nil {
		return err
	}
	a.lease = granted.ID
	a.free = time.Time{} // a client may wait in one call until etcd is restored, without an error
	return nil
}

// An application writes orders while the demo runs, and remembers which ones etcd acknowledged.
type application struct {
	client *clientv3.Client
	value  string

	mu    sync.Mutex
	acked []order
}

// An order is an acknowledged write.
type order struct {
	key, value string
	revision   int64
}

func (l *application) run(ctx context.Context) error {
	for i := 0; ctx.Err() == nil; i++ {
		w := order{key: fmt.Sprintf("%s%06d", orderKeys, i), value: fmt.Sprintf(`{"order":%d,%s}`, i, l.value)}
		put, cancel := context.WithTimeout(ctx, callTimeout)
		resp, err := l.client.Put(put, w.key, w.value)
		cancel()
		if err != nil { // etcd is unreachable, or the demo ends
			_ = timeout.Sleep(ctx, agentPause) // the loop ends with ctx
			continue
		}
		w.revision = resp.Header.Revision
		l.mu.Lock()
		l.acked = append(l.acked, w)
		l.mu.Unlock()
		time.Sleep(writePause)
	}
	return nil
}

// upTo returns the writes that were acknowledged at or below a revision, and how many came after it.
func (l *application) upTo(revision int64) (held []order, after int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.acked {
		if w.revision <= revision {
			held = append(held, w)
		} else {
			after++
		}
	}
	return held, after
}

func (l *application) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked)
}

// A team has all agents of the demo.
type team struct {
	client *clientv3.Client
	agents []*agent
	group  errgroup.Group
	stop   func() // ends the agents and waits for them
	run    func(a *agent)
}

func newTeam(ctx context.Context, client *clientv3.Client) *team {
	ctx, cancel := context.WithCancel(ctx)
	t := &team{client: client}
	t.run = func(a *agent) { t.group.Go(func() error { return a.run(ctx) }) }
	t.stop = func() {
		cancel()
		_ = t.group.Wait() // agents return no errors
	}
	return t
}

func (t *team) add(name string) {
	a := &agent{name: name, client: t.client}
	t.agents = append(t.agents, a)
	t.run(a)
}

// find returns the agent with a name, or nil.
func (t *team) find(name string) *agent {
	for _, a := range t.agents {
		if a.name == name {
			return a
		}
	}
	return nil
}

// leaderOf returns the name in the leader key, or "".
func leaderOf(ctx context.Context, client *clientv3.Client) (string, error) {
	got, err := client.Get(ctx, leaderKey)
	if err != nil || len(got.Kvs) == 0 {
		return "", err
	}
	return string(got.Kvs[0].Value), nil
}
