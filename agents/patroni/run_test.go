package patroni

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

func (l *lab) value(rel string) string {
	kvs, err := l.etcd.Get(context.Background(), dir+rel)
	if err != nil || len(kvs) == 0 {
		return ""
	}
	return string(kvs[0].Value)
}

// waitLimit is how long anything may take, on a machine that does much else.
const waitLimit = 3 * time.Minute

func (l *lab) until(what string, f func() bool) {
	l.t.Helper()
	for end := time.Now().Add(waitLimit); !f(); {
		if time.Now().After(end) {
			l.t.Fatalf("waited %s for %s; config %s, sync %s", waitLimit, what, l.value("config"), l.value("sync"))
		}
		time.Sleep(5 * time.Millisecond)
	}
}

type ended struct {
	agents.Verdict
	err error
}

// run is a Verify in the background. The test decides when its deadline is reached.
type run struct {
	*lab
	result chan ended
	expire func()
	looks  atomic.Int64 // so far
	last   atomic.Pointer[agents.Verdict]
}

// deadline is a context whose deadline comes when passed is closed.
type deadline struct {
	context.Context
	passed chan struct{}
}

func (d deadline) Done() <-chan struct{} { return d.passed }

func (d deadline) Err() error {
	select {
	case <-d.passed:
		return context.DeadlineExceeded
	default:
		return nil
	}
}

func (l *lab) verify(base agents.Baseline, done agents.Restored) *run {
	ctx := deadline{context.Background(), make(chan struct{})}
	r := &run{lab: l, result: make(chan ended, 1), expire: sync.OnceFunc(func() { close(ctx.passed) })}
	tell := done.Tell
	done.Tell = func(v agents.Verdict) {
		if tell != nil {
			tell(v)
		}
		r.last.Store(&v)
		r.looks.Add(1)
	}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		v, err := l.agent(Options{}).Verify(ctx, base, done)
		r.result <- ended{v, err}
	}()
	l.t.Cleanup(func() { r.expire(); <-stopped })
	return r
}

// lookOn waits until everything has been looked at a few times more, or until Verify has ended.
func (r *run) lookOn() {
	r.t.Helper()
	want := r.looks.Load() + 4 // one may have begun before
	r.until("more looks", func() bool { return r.looks.Load() >= want || len(r.result) > 0 })
}

// end lets the deadline pass.
func (r *run) end() ended {
	r.expire()
	return <-r.result
}

// Without rest the agents are those of the backup, at both gates and in the proof.
func TestAgentsFromTheBackup(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2, "4.1.4")
	kv := agentstest.NewBackup()
	for _, n := range l.nodes {
		kv.Put(dir+"members/"+n.name, `{"conn_url":"postgres://h/","api_url":"`+n.server.URL+
			`/patroni","state":"running"}`, 1)
	}
	a := newScopeAgent(t, Options{Poll: 50 * time.Millisecond})
	first, err := a.Gate(t.Context(), agents.Known{Keys: kv.Keys})
	if err != nil || len(first.Missing) > 0 {
		t.Fatalf("%+v, %v", first, err)
	}
	again, err := a.Gate(t.Context(), agents.Known{Before: &first})
	if known, _ := parseBaseline(again); err != nil || len(known.Agents) != 2 || !known.Complete {
		t.Fatalf("%+v, %v", again, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	v, err := a.Verify(ctx, again, l.restored())
	if err != nil || v.Verdict != agents.NoLoss {
		t.Errorf("%+v, %v", v, err)
	}
}
