package service

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// leaderlessAfter is how long an agent can be without a leader, or held by a restore, before serve reports that. An
	// ordinary failover takes less than a minute.
	leaderlessAfter = 2 * time.Minute
	// keysPerInterval is the number of keys for which the next search for leaders waits one more agentInterval. Other
	// programs can have many keys in Patroni's default namespace.
	keysPerInterval = 2000
	// leadersTimeout limits one search for leaders, and each read of the stores for it.
	leadersTimeout = 5 * time.Second
)

// leaderWatcher adds a problem to the observations of a cluster if check would have reported an agent as without a
// leader for leaderlessAfter, or if an agent has a harmful setting that a restore has left.
type leaderWatcher struct {
	Watcher

	cluster string
	live    agents.Live
	// electors returns the agents to ask. isRecalled reports that a new backup would end a finding.
	electors func(ctx context.Context, isRecalled bool) []agents.Elector
	release  func(context.Context) []message.Choice // returns the commands that end a hold
	now      func() time.Time
	reported *atomic.Pointer[[]message.Finding] // see clusterWork.leaderless

	due       time.Time              // of the next search
	isKnown   bool                   // the last search has succeeded
	states    map[string]leaderState // by the name of the agent
	leftovers leftoverWatch
}

// leaderState is an agent that had no leader in every search since a time.
type leaderState struct {
	agents.Leaderless

	since      time.Time
	isLasting  bool // for leaderlessAfter
	isByReport bool // its kind is no Elector, so repair knows nothing of it
}

func (cw clusterWork) newLeaderWatcher(w Watcher, live agents.Live) *leaderWatcher {
	recall := &recalledElectors{work: cw}
	return &leaderWatcher{Watcher: w, cluster: cw.Config.Name, live: live, electors: recall.get, now: time.Now,
		reported: cw.leaderless,
		release: func(ctx context.Context) []message.Choice {
			ctx, cancel := context.WithTimeout(ctx, leadersTimeout)
			defer cancel()
			holds, _ := cw.Repository.Holds(ctx) // a store that does not answer is a problem of its own
			return check.AdviseRelease(cw.Config.Name, holds)
		}}
}

// watchedTarget returns the cluster for a check that does not wait for elections, and takes the watcher's findings.
func (cw clusterWork) watchedTarget() check.Target {
	t := cw.Check
	if found := cw.leaderless.Load(); found != nil {
		t.Watched = func() []message.Finding { return *found }
	}
	return t
}

// Observe implements [Watcher]. An agent whose state is unknown stays reported, but begins to wait again if it
// is not reported yet.
func (w *leaderWatcher) Observe(ctx context.Context) (Observation, error) {
	o, err := w.Watcher.Observe(ctx)
	if err != nil {
		return o, err
	}
	if o.Quorum != decide.QuorumYes {
		w.isKnown, w.due = false, time.Time{}
	} else if !w.now().Before(w.due) {
		w.search(ctx, o)
	}
	if !w.isKnown {
		maps.DeleteFunc(w.states, func(_ string, s leaderState) bool { return !s.isLasting })
	}

	found := w.judge(ctx)
	w.reported.Store(&found)
	for _, p := range slices.Concat(found, w.leftovers.update(o.Agents, w.now())) {
		o.Problems = addProblem(o.Problems, p)
	}
	decided, undecided := w.isKnown && o.Agents != nil && len(w.states)+len(w.leftovers.found) == 0, o.Undecided
	o.Undecided = func(name message.Code) bool {
		return name == check.ProblemAgents && !decided || undecided != nil && undecided(name)
	}
	if w.isKnown {
		o.Agents = w.withUnconfigured(o.Agents)
	}
	return o, nil
}

// search finds the agents that have no leader now, and plans the next search.
func (w *leaderWatcher) search(ctx context.Context, o Observation) {
	isRecalled := func(s leaderState) bool { return s.IsRecalled }
	electors := w.electors(ctx, slices.ContainsFunc(slices.Collect(maps.Values(w.states)), isRecalled))
	ctx, cancel := context.WithTimeout(ctx, leadersTimeout)
	defer cancel()
	now, live := w.now(), &countingLive{Live: w.live}
	found, err := check.FindLeaderless(ctx, live, electors)
	w.due = now.Add(min(agentInterval*time.Duration(1+live.keys/keysPerInterval), detailsInterval))
	if ctx.Err() != nil { // there may be too many keys
		w.due = now.Add(leaderlessAfter)
	}
	if w.isKnown = err == nil && o.Agents != nil; !w.isKnown {
		return
	}

	if hasProblem(o.Problems, check.ProblemWentBack) { // it explains why keys are missing
		found = slices.DeleteFunc(found, func(f agents.Leaderless) bool { return f.FirstKey != "" })
	}
	byReport := map[string]bool{}
	for _, a := range o.Agents {
		if a.Leaderless { // its kind is no Elector
			found = append(found, agents.Leaderless{Name: a.Name, Why: a.Problem})
			byReport[a.Name] = true
		}
	}
	before := w.states
	w.states = map[string]leaderState{}
	for _, f := range found {
		since := now
		if s, wasFound := before[f.Name]; wasFound {
			since = s.since
		}
		w.states[f.Name] = leaderState{Leaderless: f, since: since, isLasting: now.Sub(since) >= leaderlessAfter,
			isByReport: byReport[f.Name]}
	}
}

// judge returns the problems of the agents that have had no leader for long.
func (w *leaderWatcher) judge(ctx context.Context) (found []message.Finding) {
	release := sync.OnceValue(func() []message.Choice { return w.release(ctx) })
	for _, name := range slices.Sorted(maps.Keys(w.states)) {
		if s := w.states[name]; s.isLasting && s.isByReport {
			found = append(found, check.NewFinding(message.Critical, check.ProblemAgents, name+": "+s.Why,
				"the logs of the nodes have the reason why none of them leads"))
		} else if s.isLasting {
			scope := diagnosis.LeaderlessScope{Leaderless: s.Leaderless}
			if s.IsHeld {
				scope.Release = release()
			}
			found = append(found, check.JudgeLeaderless(w.cluster, scope))
		}
	}
	return found
}

// withUnconfigured returns the agents for the page, and after them those without a leader that are not configured.
func (w *leaderWatcher) withUnconfigured(configured []AgentState) []AgentState {
	var lost []AgentState
	for _, name := range slices.Sorted(maps.Keys(w.states)) {
		state := AgentState{Name: name, Problem: "no leader", Live: true}
		if w.states[name].IsHeld {
			state.Problem = "held by a restore"
		}
		lost = append(lost, state)
	}
	return withStored(configured, lost)
}

// countingLive counts the keys that are read.
type countingLive struct {
	agents.Live

	keys int
}

// Get implements [agents.Live].
func (c *countingLive) Get(ctx context.Context, prefix string) ([]*mvccpb.KeyValue, error) {
	found, err := c.Live.Get(ctx, prefix)
	c.keys += len(found)
	return found, err
}

// recalledElectors caches the electors of a cluster, which depend on its newest backup.
type recalledElectors struct {
	work     clusterWork
	listed   time.Time // when the listing began that has named the backup
	backup   string    // whose facts were read
	electors []agents.Elector
}

// get implements leaderWatcher.electors. It lists the stores itself only while a new backup would end a finding.
func (r *recalledElectors) get(ctx context.Context, isRecalled bool) []agents.Elector {
	if r.work.Check.Electors == nil {
		return nil
	}
	if r.electors == nil {
		r.electors = r.work.Check.Electors(catalog.Facts{})
	}

	ctx, cancel := context.WithTimeout(ctx, leadersTimeout)
	defer cancel()
	h := r.work.histories.last.Load()
	if isRecalled {
		h = r.work.histories.since(ctx, time.Now().Add(-detailsAgainInterval))
	}
	if h == nil || !h.Began.After(r.listed) {
		return r.electors
	}
	r.listed = h.Began
	if newest, exists := catalog.Newest(h.Snaps); exists && newest.ID != r.backup {
		facts, err := check.ReadFacts(ctx, r.work.Repository, h, newest)
		if err == nil {
			r.electors = r.work.Check.Electors(facts)
		}
		if err == nil || !isRecalled && ctx.Err() == nil { // without the key, it would fail after each listing
			r.backup = newest.ID
		}
	}
	return r.electors
}

// addProblem adds a problem, or joins it with one of the same name, because a name has one alert.
func addProblem(all []message.Finding, p message.Finding) []message.Finding {
	i := slices.IndexFunc(all, func(other message.Finding) bool { return other.Name == p.Name })
	if i < 0 {
		return append(all, p)
	}
	all[i] = check.ByName([]message.Finding{all[i], p})[0]
	return all
}
