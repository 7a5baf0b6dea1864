package service

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// detailsInterval is the time between checks of clocks and certificates. Each check opens a connection to each
	// member.
	detailsInterval = 10 * time.Minute
	// detailsAgainInterval is the time between these checks while a clock or certificate is a problem, so that the
	// alert ends soon after its cause.
	detailsAgainInterval = time.Minute
	// agentInterval is the time between two reads of the agents' keys.
	agentInterval = 30 * time.Second
	// rebootTime is how long members can be unreachable, while the cluster serves, before people are notified.
	rebootTime = 5 * time.Minute
)

// watcher observes one cluster for serve. Package check gathers and judges each round.
type watcher struct {
	name     string
	client   *etcd.Client
	observer *check.Observer
	tracker  *check.Tracker
	wentBack *atomic.Bool // see clusterWork
	accepted func(diagnosis.Survey)

	quota     int64 // configured, or 0
	agents    []agents.Configured
	reports   []AgentState // on the agents; nil: unknown
	reportsAt time.Time

	runs    runWatch
	members memberWatch
	search  *searchWatch
	losses  *lossWatch

	histories *historyCache
	log       *slog.Logger
}

// watch returns a watcher of the cluster and its agents, and the function that closes it.
func (cw clusterWork) watch(last Observation) (Watcher, func(), error) {
	name := cw.Config.Name
	client, err := cw.Check.Connect(nil)
	if err != nil {
		return nil, nil, err
	}
	log := cw.program.Log.With("cluster", name)
	configured, err := cw.Agents()
	if err != nil {
		log.Warn("the page shows no agents", "error", err) // check reports it, too
	}
	thresholds := cw.Check.Thresholds
	thresholds.Reboot = rebootTime
	search, losses := cw.newSearchWatch(client), cw.newLossWatch(configured)
	w := &watcher{name: name, client: client, tracker: check.NewTracker(name, thresholds),
		agents: configured, log: log, quota: thresholds.Quota,
		histories: cw.histories, wentBack: cw.wentBack, search: search, losses: losses,
		runs: runWatch{progress: cw.progress, cluster: name, settle: thresholds.Streak},
		accepted: func(o diagnosis.Survey) {
			cw.events.metrics.Observed(name, o)
			cw.Observed(o)
		}}
	w.tracker.Resume(last.ExposedSince)
	series := cw.series()
	series.MayRun = w.runs.needsHolds
	w.observer = check.NewObserver(cw.Check, client, series)
	return cw.newLeaderWatcher(w, client), func() {
		cw.leaderless.Store(nil)
		losses.stop()
		search.stop()
		_ = client.Close()
	}, nil
}

// series returns the stores of the cluster for package check.
func (cw clusterWork) series() check.Series {
	return check.Series{Repository: cw.Repository, Load: cw.histories.load, Since: cw.histories.since,
		Log: cw.program.Log.With("cluster", cw.Config.Name)}
}

// recordFall records that the cluster lacks revisions which capture has seen.
func (cw clusterWork) recordFall(ctx context.Context, client *etcd.Client, fall catalog.Seen) error {
	defer cw.wentBack.Store(true)
	return cw.series().RecordFall(ctx, client, fall)
}

// Observe implements [Watcher].
func (w *watcher) Observe(ctx context.Context) (Observation, error) {
	if w.wentBack.Swap(false) {
		w.observer.CompareNext()
	}
	round, err := w.observer.Gather(ctx)
	if err != nil {
		return Observation{}, err
	}
	o, now, history := round.Survey, round.Survey.Time, round.Comparison.Continuity
	w.runs.holds = round.Holds
	w.tracker.Replace(o, func(id string) (bool, error) {
		isRestored, err := w.isRestored(ctx, id)
		w.runs.isMoving = w.runs.isMoving || isRestored // the whole run can lie between two observations
		return isRestored, err
	})
	found := w.tracker.Add(round)
	searched, isSearched := w.search.update(ctx, o, history.Line)
	found = slices.Concat(w.losses.update(ctx, history), found, searched) // the only copy of lost rows may be rewound
	check.AddFirstStep(found, w.agents)
	w.observer.DetailsValid = detailsValidFor(found)
	undecided := func(name message.Code) bool {
		return !isSearched && slices.Contains(check.SearchedProblems, name) || w.tracker.Undecided(name)
	}
	out := Observation{Problems: serviceProblems(w.name, found), Undecided: undecided, Pending: w.tracker.Pending(),
		Down:        o.Serving() != decide.QuorumYes && hasProblem(found, check.ProblemQuorum),
		Quorum:      o.Serving(),
		NeedsBackup: !history.WentBack() && w.members.needsBackup(ctx, w.histories, round),
	}
	for i, p := range out.Problems {
		if out.Down && round.AreEndpointsUnproven && p.Name == check.ProblemQuorum {
			out.Problems[i].First = "check the endpoints: none has answered yet, and no backup shows that they are right"
		}
	}
	out.Present = findOutdated(out.Problems, serviceProblems(w.name, w.tracker.Present()))
	out.ExposedSince = w.tracker.ExposedSince()
	out.Accepted = func() { w.accepted(o) }
	w.runs.update(&out, now)
	if o.Answered() && len(o.ClusterIDs) == 1 { // endpoints of several clusters have no common history
		out.Seen = &catalog.Seen{ClusterID: o.ClusterIDs[0], Revision: o.Revision, RaftTerm: o.RaftTerm,
			Time: now.UTC()}
	}
	for _, m := range o.Members {
		out.Members = append(out.Members, memberState(m, w.quota))
	}
	out.Agents = w.reportAgents(ctx, o)
	slices.SortFunc(out.Members, func(a, b MemberState) int { return strings.Compare(a.Name, b.Name) })
	out.Detail, err = json.Marshal(o)
	return out, err
}

// reportAgents describes the agents for the page, by their keys in a cluster that serves. It reads them every
// agentInterval.
func (w *watcher) reportAgents(ctx context.Context, o diagnosis.Survey) []AgentState {
	if o.Healthy == 0 {
		w.reports, w.reportsAt = nil, time.Time{}
		return nil
	}
	if o.Time.Sub(w.reportsAt) < agentInterval {
		return w.reports
	}
	w.reports, w.reportsAt = nil, o.Time
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	reports, err := agents.Reports(ctx, w.agents, w.client)
	if err != nil {
		w.log.Warn("the page shows no agents", "error", err)
		return nil
	}
	w.reports = []AgentState{} // known, also without agents
	for _, r := range reports {
		w.reports = append(w.reports, agentState(r))
	}
	return w.reports
}

// agentState describes an agent of the running cluster.
func agentState(r agents.Report) AgentState {
	return AgentState{Name: r.Name, Leader: r.Leader, Problem: r.Problem, Live: true,
		Leaderless: r.Leaderless, Leftover: r.Leftover, Remedy: r.Remedy}
}

// memberState describes a member for the page. quota counts if the member reports no quota.
func memberState(m diagnosis.ObservedMember, quota int64) MemberState {
	s := MemberState{Name: m.Name, Leader: m.Leader, State: "no answer", Class: "fair",
		Version: m.Version, Size: m.DBBytes, Quota: cmp.Or(m.QuotaBytes, quota)}
	switch {
	case m.Healthy:
		s.State, s.Class = "healthy", "good"
	case m.Proves == etcd.AnswerNothingListens:
		s.State, s.Class = "stopped", "bad"
	case m.Proves == etcd.AnswerNoLeader:
		s.State, s.Class = "runs without a leader", "bad"
	case m.Learner && m.Answered: // it rejects the read that proves health
		s.State, s.Class = "answers", "quiet"
	}
	if m.Learner {
		s.State += ", learner"
	}
	return s
}

// isRestored reports whether a restore or a rollback runs, or has opened the current line for the cluster with this id.
// With an error, false means unknown.
func (w *watcher) isRestored(ctx context.Context, clusterID string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	h := w.histories.load(ctx)
	if len(h.Holds) > 0 {
		return true, nil
	}
	current, _ := h.Current()
	return current.Run != "" && current.ClusterID == clusterID, errors.Join(h.HoldsErr, h.LinesErr)
}

// detailsValidFor returns how long a check of clocks and certificates is valid after these problems were found.
func detailsValidFor(found []message.Finding) time.Duration {
	if hasProblem(found, check.ProblemCertificate) || hasProblem(found, check.ProblemClock) ||
		hasProblem(found, check.ProblemDiverged) || hasProblem(found, check.ProblemSlowDisk) {
		return detailsAgainInterval
	}
	return detailsInterval
}

// hasProblem reports whether one of the problems has that name.
func hasProblem(found []message.Finding, name message.Code) bool {
	return slices.ContainsFunc(found, func(p message.Finding) bool { return p.Name == name })
}

// causes has the problem that explains another one, by the name of that other one.
var causes = map[message.Code]message.Code{
	check.ProblemMemberDown: check.ProblemQuorum, check.ProblemRebuilt: check.ProblemWentBack,
	check.ProblemDatabase: check.ProblemNoSpace,
}

// serviceProblems returns one problem for each name among the findings.
func serviceProblems(cluster string, found []message.Finding) (all []message.Finding) {
	found = slices.Clone(found)
	for i, f := range found {
		found[i] = f.ByRepair(cluster)
	}
	for _, f := range check.ByName(found) {
		f.Cause = causes[f.Name]
		all = append(all, f)
	}
	return all
}
