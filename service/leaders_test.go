package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// reportWatcher observes a cluster that serves, and describes its agents as serve does. If down is set, it does not
// serve.
type reportWatcher struct {
	agents []agents.Configured
	live   agents.Live
	down   bool
}

func (w *reportWatcher) Observe(ctx context.Context) (o Observation, err error) {
	if w.down {
		return o, nil
	}
	o.Quorum = decide.QuorumYes
	reports, err := agents.Reports(ctx, w.agents, w.live)
	if err == nil { // otherwise their state is unknown
		o.Agents = []AgentState{}
	}
	for _, r := range reports {
		o.Agents = append(o.Agents, agentState(r))
	}
	return o, nil
}

// watchLeaders returns a watcher of the agents of inner, by a clock that the test sets.
func watchLeaders(inner *reportWatcher, now *time.Time) (*leaderWatcher, clusterWork) {
	work := clusterWork{Config: &config.Cluster{Name: "dcs"}, histories: new(historyCache),
		leaderless: new(atomic.Pointer[[]message.Finding])}
	work.Check.Electors = func(catalog.Facts) []agents.Elector { return agents.Electors(inner.agents) }
	w := work.newLeaderWatcher(inner, inner.live)
	w.now = func() time.Time { return *now }
	w.release = func(context.Context) []message.Choice { return []message.Choice{message.Paste("the command")} }
	return w, work
}

// People are notified if a database has no leader for longer than a failover takes. An unknown state and a
// scope without a database are no problem, and an outage of etcd neither begins nor ends one.
func TestLeaderWatcher(t *testing.T) {
	const dir = "/service/main/"
	scope, err := patroni.New(patroni.Options{Scope: "main"})
	if err != nil {
		t.Fatal(err)
	}
	configured := []agents.Configured{{Name: "patroni /service/main", Kind: "patroni", Agent: scope}}
	live := agentstest.NewCluster(10)
	now := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	inner := &reportWatcher{agents: configured, live: live}
	w, _ := watchLeaders(inner, &now)
	// observe returns whether the problem exists, may exist, or does not, after observations for some time.
	observe := func(d time.Duration) string {
		t.Helper()
		for end := now.Add(max(d, agentInterval)); ; now = now.Add(15 * time.Second) {
			o, err := w.Observe(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if now.Before(end) {
				continue
			}
			isAgents := func(p message.Finding) bool {
				return p.Name == check.ProblemAgents && p.Severity == message.Critical
			}
			switch {
			case slices.ContainsFunc(o.Problems, isAgents):
				return "problem"
			case o.Undecided(check.ProblemAgents):
				return "undecided"
			}
			return "fine"
		}
	}
	expect := func(what, want string, d time.Duration) {
		t.Helper()
		if got := observe(d); got != want {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	put := func(key, value string) { live.Put(dir+key, value, 0) }

	expect("a scope without keys", "problem", 10*time.Minute)
	put("config", `{"ttl": 30}`)
	expect("a scope whose database is created", "fine", 10*time.Minute)
	put("initialize", "7000000000000000001")
	live.Put(dir+"leader", "db1", live.Grant(0, time.Hour))
	expect("with a leader", "fine", 10*time.Minute)
	live.Delete(dir + "leader")
	expect("during a failover", "undecided", time.Minute)
	put("leader", "db2")
	expect("after the failover", "fine", 0)
	put("config", `{"ttl": 30, "pause": true}`)
	expect("in pause", "fine", 10*time.Minute)
	put("config", `{"ttl": 30}`)
	live.Delete(dir + "leader")
	expect("a minute without a leader", "undecided", time.Minute)
	inner.down = true
	expect("while etcd does not serve", "undecided", 10*time.Minute)
	inner.down = false
	expect("when etcd serves again", "undecided", time.Minute)
	expect("without a leader", "problem", 2*time.Minute)
	inner.down = true
	expect("without a leader, then without etcd", "problem", 10*time.Minute)
	inner.down = false
	live.Fail(errors.New("no answer"))
	expect("without an answer about the scope", "problem", time.Minute)
	live.Fail(nil)
	put("leader", "db1")
	expect("with a new leader", "fine", 0)
	put("config", `{"ttl": 30, "pause": true, "requorum_hold": {"pauses": true}}`)
	expect("while a restore holds the scope", "undecided", time.Minute)
	expect("after the restore was killed", "problem", 2*time.Minute)
	o, err := w.Observe(t.Context())
	if err != nil || !strings.Contains(o.Problems[0].What, "a restore holds it") ||
		o.Problems[0].Advice != "the command" {
		t.Errorf("the problem of a held scope is %+v, %v", o.Problems, err)
	}
	put("config", `{"ttl": 30}`)
	expect("after the hold", "fine", 0)
}

// A scope that is not configured is on the page at once. It becomes an alert, and a problem of the API's check, later.
func TestUnconfiguredScopeWithoutLeader(t *testing.T) {
	live, now := agentstest.NewCluster(10), time.Now()
	live.Put("/service/late/members/a", `{"state":"running","role":"replica","api_url":"http://127.0.0.1:1/patroni"}`, 0)
	inner := &reportWatcher{agents: []agents.Configured{new(patroni.Config).Unconfigured(nil, nil)}, live: live}
	w, work := watchLeaders(inner, &now)
	work.Check.HasNoEndpoints = true
	work.Check.Repository = func(context.Context) (*repository.Repository, error) { return nil, errors.New("no store") }

	isLeaderless := func(f message.Finding) bool { return f.What == "patroni /service/late has no leader: a is running" }
	for _, isLasting := range []bool{false, true} {
		o, err := w.Observe(t.Context())
		if err != nil || !(card{Agents: o.Agents}).hasAgentProblem() ||
			slices.ContainsFunc(o.Problems, isLeaderless) != isLasting {
			t.Errorf("lasting %t: %+v, %v", isLasting, o, err)
		}
		c, err := check.Run(t.Context(), work.watchedTarget(), 0)
		if err != nil || slices.ContainsFunc(c.Problems, isLeaderless) != isLasting {
			t.Errorf("lasting %t: the check has %+v, %v", isLasting, c.Problems, err)
		}
		now = now.Add(leaderlessAfter)
	}
}

// Keys of other programs in Patroni's default namespace are read less often, the more they are.
func TestSearchForLeadersSlowsDown(t *testing.T) {
	live, now := agentstest.NewCluster(10), time.Now()
	for i := range 2 * keysPerInterval {
		live.Put(fmt.Sprint("/service/web/", i), "", 0)
	}
	inner := &reportWatcher{agents: []agents.Configured{new(patroni.Config).Unconfigured(nil, nil)}, live: live}
	w, _ := watchLeaders(inner, &now)
	if o, err := w.Observe(t.Context()); err != nil || len(o.Agents) > 0 || w.due.Sub(now) != 3*agentInterval {
		t.Errorf("%+v, %v; the next search is in %s", o, err, w.due.Sub(now))
	}
}

// The electors are made anew once for each backup, so that a new backup ends the finding about a scope.
func TestElectorsFollowTheNewestBackup(t *testing.T) {
	repo, err := repository.New(repository.Options{Cluster: "dcs",
		Stores: []repository.Named{{Name: "main", Store: memory.New(nil)}}})
	if err != nil {
		t.Fatal(err)
	}
	made := 0
	r := recalledElectors{work: clusterWork{Repository: repo, histories: new(historyCache)}}
	r.work.Check.Electors = func(catalog.Facts) []agents.Elector {
		made++
		return []agents.Elector{patroni.NewUnconfigured()}
	}

	for i, step := range []struct {
		backup string
		made   int
	}{{"first", 2}, {"first", 2}, {"second", 3}} {
		h := history.Load(t.Context(), factlessBackups{repo})
		h.Began, h.Snaps = h.Began.Add(time.Duration(i)), []catalog.Snapshot{{ID: step.backup}}
		r.work.histories.last.Store(h)
		if r.get(t.Context(), false); made != step.made {
			t.Errorf("listing %d: the electors were made %d times, want %d", i, made, step.made)
		}
	}
}

// factlessBackups has an empty manifest for every backup.
type factlessBackups struct{ *repository.Repository }

func (factlessBackups) Manifest(context.Context, catalog.Snapshot) (catalog.Manifest, error) {
	return catalog.Manifest{}, nil
}
