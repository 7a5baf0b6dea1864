package patroni

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

func TestHasForgotten(t *testing.T) {
	const ttl = 30 * time.Second
	seen := time.Unix(1700000000, 0)
	for _, test := range []struct {
		name   string
		status status
		ttl    time.Duration
		want   bool
	}{
		{"etcd is lost for longer than the ttl",
			status{Unlocked: true, DCSLastSeen: seen.Unix(), answeredAt: seen.Add(31 * time.Second)}, ttl, true},
		{"a scope without a leader has just lost etcd",
			status{Unlocked: true, DCSLastSeen: seen.Unix(), answeredAt: seen.Add(ttl)}, ttl, false},
		{"the node has a longer ttl, and still knows the leader",
			status{DCSLastSeen: seen.Unix(), answeredAt: seen.Add(time.Minute)}, ttl, false},
		{"the node's clock is unknown", status{Unlocked: true, DCSLastSeen: seen.Unix()}, ttl, false},
		{"it does not report when it saw etcd", status{Unlocked: true, answeredAt: seen}, ttl, false},
		{"the plan has no ttl", status{Unlocked: true, DCSLastSeen: seen.Unix(), answeredAt: seen.Add(time.Hour)}, 0, false},
	} {
		if got := test.status.hasForgotten(test.ttl); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}

// A requestLog is a transport that records the URLs.
type requestLog struct {
	next http.RoundTripper
	mu   sync.Mutex
	urls []string
}

func (l *requestLog) RoundTrip(r *http.Request) (*http.Response, error) {
	l.mu.Lock()
	l.urls = append(l.urls, r.URL.String())
	l.mu.Unlock()
	return l.next.RoundTrip(r)
}

// No step asks a node that has forgotten for anything that needs etcd. The other node is still asked.
func TestForgetfulNodeIsNotAsked(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2, "4.1.4")
	remembers, forgot := l.nodes[0], l.nodes[1]
	l.do(func() {
		remembers.config = `{"ttl":30,"loop_wait":10}`
		forgot.sees, forgot.seen, forgot.extra = false, l.start.Add(-time.Hour).Unix(), `,"cluster_unlocked":true`
		forgot.failsafe = fmt.Sprintf(`{"db2":"%s/patroni"}`, forgot.server.URL)
	})
	a := l.agent(Options{})
	log := &requestLog{next: a.client.http.Transport}
	a.client.http.Transport = log

	backup := agentstest.NewBackup().Put(dir+"config", remembers.config, 0)
	base, err := a.Gate(t.Context(), agents.Known{Keys: backup.Keys})
	if err != nil {
		t.Fatal(err)
	}
	if seed, err := a.Seed(t.Context(), agents.Options{Baseline: &base}); err != nil || seed.Keys[dir+"config"] == nil {
		t.Fatalf("no settings were found: %v", err)
	}
	base.Served = true
	if _, err := a.Gate(t.Context(), agents.Known{Before: &base}); err != nil {
		t.Fatal(err)
	}

	var paths []string
	for _, url := range log.urls {
		if path, isOfNode := strings.CutPrefix(url, forgot.server.URL+"/"); isOfNode {
			paths = append(paths, path)
		}
	}
	if got := slices.Compact(slices.Sorted(slices.Values(paths))); !slices.Equal(got, []string{"failsafe", "patroni"}) {
		t.Errorf("the node was asked for %v", got)
	}
}

// Without stored settings, the ttl is unknown. A node with a long one still remembers after Patroni's default.
func TestNodeIsAskedWithoutStoredTTL(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, "4.1.4")
	l.do(func() {
		n := l.nodes[0]
		n.config = `{"ttl":120,"loop_wait":10}`
		n.sees, n.seen, n.extra = false, l.start.Add(-40*time.Second).Unix(), `,"cluster_unlocked":true`
	})
	a := l.agent(Options{})

	base, err := a.Gate(t.Context(), agents.Known{})
	if err != nil {
		t.Fatal(err)
	}
	for _, opt := range []agents.Options{{Baseline: &base}, {}} {
		if seed, err := a.Seed(t.Context(), opt); err != nil || seed.Keys[dir+"config"] == nil {
			t.Errorf("no settings were found: %v", err)
		}
	}
}
