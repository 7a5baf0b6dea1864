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
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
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
	// historyAgainInterval is the time between two comparisons with the backups while the cluster lacks their data.
	historyAgainInterval = 10 * time.Second
	// rebootTime is how long members can be unreachable, while the cluster serves, before people are notified.
	rebootTime = 5 * time.Minute
)

// watcher observes one cluster for serve. It applies the rules of check to a series of observations.
type watcher struct {
	client       *etcd.Client
	tracker      *check.Tracker
	details      diagnosis.Details
	detailsValid time.Duration     // how long details is valid
	names        map[string]string // of the configured members, by their client URLs
	voters       int               // in the last member list
	quota        int64             // configured, or 0
	agents       []agents.Configured
	reports      []AgentState // on the agents; nil: unknown
	reportsAt    time.Time
	accepted     func(diagnosis.Survey)

	name       string
	previous   diagnosis.Survey // the last one with a healthy member
	difference etcd.Difference  // between the members, when their hashes were last compared
	history    history.Continuity
	last       catalog.Seen // of a cluster with a healthy member
	fall       catalog.Seen // a lower revision than before, until it is compared with the backups
	wentBack   *atomic.Bool // see clusterWork
	historyDue time.Time    // when the cluster is compared with its backups again; zero: only after a sign

	unsettled pendingFindings // as of the last comparison with the backups
	endpoints endpointWatch
	runs      runWatch
	members   memberWatch
	search    *searchWatch
	losses    *lossWatch

	repo      *repository.Repository
	histories *historyCache
	readAt    time.Time      // when readStores was last called
	restores  []catalog.Hold // that run, while members are missing
	log       *slog.Logger
}

// watch returns a watcher of the cluster and its agents, and the function that closes it.
func (cw clusterWork) watch() (Watcher, func(), error) {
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
		names: cw.Check.MemberNames, agents: configured, repo: cw.Repository, log: log, quota: thresholds.Quota,
		histories: cw.histories, wentBack: cw.wentBack, search: search, losses: losses,
		endpoints: endpointWatch{repo: cw.Repository, typed: client.Endpoints()},
		runs:      runWatch{progress: cw.progress, cluster: name, settle: thresholds.Streak},
		accepted: func(o diagnosis.Survey) {
			cw.events.metrics.Observed(name, o)
			cw.Observed(o)
		}}
	return cw.newLeaderWatcher(w, client), func() {
		cw.leaderless.Store(nil)
		losses.stop()
		search.stop()
		_ = client.Close()
	}, nil
}

// Observe implements [Watcher].
func (w *watcher) Observe(ctx context.Context) (Observation, error) {
	now := time.Now()
	if now.Sub(w.details.At) >= w.detailsValid || len(w.details.Peeks) != len(w.client.Endpoints()) {
		w.details = diagnosis.ReadDetails(ctx, w.client, now)
	}
	o, err := diagnosis.Observe(ctx, w.client, w.details, now)
	if err != nil {
		return Observation{}, err
	}
	o.Rename(w.names)
	o.Recall(w.voters)
	w.voters = o.Voters
	isComplete := o.Healthy+o.Unasked >= o.Voters
	if w.runs.needsHolds(o) || !isComplete && now.Sub(w.readAt) >= time.Minute {
		w.readAt = now
		w.readStores(ctx, now)
	}
	if w.restores = w.runs.holds; isComplete {
		w.restores = nil
	}
	w.compare(ctx, &o)
	w.tracker.Replace(o, func(id string) (bool, error) {
		isRestored, err := w.isRestored(ctx, id)
		w.runs.isMoving = w.runs.isMoving || isRestored // the whole run can lie between two observations
		return isRestored, err
	})
	d := diagnosis.Find(w.gatherFacts(ctx, o))
	found := slices.Concat(check.JudgeHistory(d), w.tracker.Add(o, d), w.unsettled.raised())
	if w.history.Fork != nil {
		found = append(found, check.DescribeFork(w.name, w.history.Fork))
	}
	searched, isSearched := w.search.update(ctx, o, w.history.Line)
	found = slices.Concat(w.losses.update(ctx, w.history), found, searched) // the only copy of lost rows may be rewound
	check.AddFirstStep(found, w.agents)
	w.detailsValid = detailsValidFor(found)
	undecided := func(name message.Code) bool {
		return !isSearched && slices.Contains(check.SearchedProblems, name) || w.tracker.Undecided(name)
	}
	out := Observation{Problems: serviceProblems(w.name, found), Undecided: undecided, Pending: w.tracker.Pending(),
		Down:        o.Serving() != decide.QuorumYes && hasProblem(found, check.ProblemQuorum),
		Quorum:      o.Serving(),
		NeedsBackup: !w.history.WentBack() && w.members.needsBackup(ctx, w.repo, o),
	}
	w.endpoints.update(ctx, &out, o)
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

// gatherFacts returns the facts for the diagnosis. The service has no login on the hosts, and reads the stores only if
// they must tell two clusters apart.
func (w *watcher) gatherFacts(ctx context.Context, o diagnosis.Survey) diagnosis.Facts {
	facts := o.Facts(w.name)
	facts.Hold = check.HoldFact(w.restores)
	if len(w.restores) == 0 || o.Healthy > 0 {
		facts.WentBack = check.WentBackFact(w.name, w.history)
	}
	if len(o.ClusterIDs) > 1 {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		finder := history.Finder{History: w.histories.since(ctx, o.Time.Add(-time.Minute)), Now: o.Time}
		facts.Stores = finder.Summarize(ctx)
	}
	return facts
}

// compare compares the members with each other, and the cluster with its backups. Hashes and listings are expensive, so
// they are read with the details, and after every sign that members were restarted or replaced.
func (w *watcher) compare(ctx context.Context, o *diagnosis.Survey) {
	if o.Healthy == 0 {
		w.previous = diagnosis.Survey{}
		return
	}
	was := w.previous
	w.previous = *o
	hasSign := o.Healthy != was.Healthy || o.Revision < was.Revision ||
		raftIndex(*o) < raftIndex(was) || o.RaftTerm != was.RaftTerm ||
		!slices.Equal(o.ClusterIDs, was.ClusterIDs) || !slices.Equal(o.Alarms, was.Alarms)
	due := hasSign || w.details.At.Equal(o.Time)
	if due {
		w.difference = w.client.CompareData(ctx, o.Statuses)
	}
	if o.Difference = w.difference; !due && o.Difference.What == "" {
		o.Difference = w.client.CompareRevisions(ctx, o.Statuses)
	}
	if len(o.ClusterIDs) == 1 {
		seen := catalog.Seen{ClusterID: o.ClusterIDs[0], Revision: o.Revision, Time: o.Time}
		if history.RelateByNumbers(history.CopyOfSeen(seen), history.CopyOfSeen(w.last)).WentBack() {
			w.fall = seen
		}
		w.last = seen
	}
	isRepeated := !w.historyDue.IsZero() && !o.Time.Before(w.historyDue)
	if w.wentBack.Swap(false) || hasSign || !w.fall.Time.IsZero() || isRepeated || due && !w.continuesListed(ctx, o) {
		w.compareHistory(ctx, o)
	}
}

// continuesListed reports whether the cluster still continues its backups as they were last listed.
func (w *watcher) continuesListed(ctx context.Context, o *diagnosis.Survey) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	listed := w.histories.since(ctx, o.Time.Add(-detailsInterval))
	h := listed.RelateRunning(ctx, history.Running{Client: w.client, Statuses: o.Statuses}, o.Time)
	return !h.Unknown && !h.New && !h.WentBack() && h.Fork == nil && h.Line.Line == w.history.Line.Line
}

// findForkAgain returns the evidence of the known second writer, or nil if the stores show that this has ended.
func (w *watcher) findForkAgain(ctx context.Context, now time.Time) *archive.Fork {
	finder := history.LoadFinder(ctx, w.repo, now)
	fork := finder.Writers(ctx, history.WriterSearch{}).Fork
	isUnknown := finder.Unlisted() != nil || ctx.Err() != nil
	if fork == nil && isUnknown {
		return w.history.Fork
	}
	return fork
}

// raftIndex returns the highest one of the members.
func raftIndex(o diagnosis.Survey) (index uint64) {
	for _, s := range o.Statuses {
		index = max(index, s.RaftIndex)
	}
	return index
}

// compareHistory compares the cluster with its backups. It stores the line of a cluster that went back or has returned,
// because writes and a compaction can remove every sign of that before the next backup.
func (w *watcher) compareHistory(ctx context.Context, o *diagnosis.Survey) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var stored *history.History
	compare := func() history.Continuity {
		cluster := history.Running{Client: w.client, Statuses: o.Statuses, Fall: w.fall}
		stored = w.histories.load(ctx)
		return stored.RelateRunning(ctx, cluster, o.Time)
	}
	isNews := func(h history.Continuity) bool { return h.New && (h.WentBack() || h.Evidence == history.Returned) }
	h := compare()
	if h.Unknown { // what was known remains valid
		w.historyDue = o.Time.Add(detailsAgainInterval)
		return
	}
	if h.Fork == nil && w.history.Fork != nil { // a new backup hides it from the comparison
		h.Fork = w.findForkAgain(ctx, o.Time)
	}
	if w.history, w.historyDue = h, (time.Time{}); h.WentBack() {
		w.historyDue = o.Time.Add(historyAgainInterval)
	} else if h.Fork != nil {
		w.historyDue = o.Time.Add(detailsAgainInterval)
	}
	var unsettled pendingFindings
	for _, f := range check.JudgeUnsettled(w.name, h) {
		if len(stored.Holds) == 0 {
			unsettled.add(f, w.unsettled, o.Time, pendingTime)
		}
	}
	w.unsettled = unsettled

	// A restore or a rollback opens its own line before it ends its hold, which every store that answers has.
	if isNews(h) {
		if holds, _ := w.repo.Holds(ctx); len(holds) == 0 {
			if h = compare(); isNews(h) && !w.record(ctx, h.Line) {
				return
			}
		}
	}
	w.fall = catalog.Seen{}
}

// recordFall records that the cluster lacks revisions which capture has seen.
func (cw clusterWork) recordFall(ctx context.Context, client *etcd.Client, fall catalog.Seen) error {
	statuses, err := client.Status(ctx)
	w := watcher{client: client, repo: cw.Repository, histories: cw.histories, fall: fall,
		log: cw.program.Log.With("cluster", cw.Config.Name)}
	if w.compareHistory(ctx, &diagnosis.Survey{Statuses: statuses, Time: fall.Time}); !w.fall.Time.IsZero() {
		if h := cw.histories.load(ctx); len(h.Snaps) > 0 || h.SnapsErr != nil {
			err = errors.New("that is not recorded in a store yet")
		}
	}
	cw.wentBack.Store(true)
	return err
}

// record stores a line, and reports whether a store has taken it.
func (w *watcher) record(ctx context.Context, line catalog.Line) bool {
	line.Cluster = w.repo.Cluster()
	err := w.repo.OpenLine(ctx, line)
	if err != nil {
		w.log.Warn("not every store has the record that the cluster went back", "error", err)
	}
	return !errors.Is(err, repository.ErrNoStore)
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

// readStores reads why members may be down on purpose: announced maintenance, or a restore. What was known before
// remains valid if the stores do not answer.
func (w *watcher) readStores(ctx context.Context, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	until, err := maintenanceEnd(ctx, w.repo, now)
	if err != nil {
		w.log.Warn("whether maintenance was announced is unknown", "error", err)
	}
	if err == nil || !until.IsZero() {
		w.tracker.Maintain(until)
	}
	restores, err := w.repo.Holds(ctx)
	if err != nil {
		w.log.Warn("whether a restore runs is unknown", "error", err)
	}
	if err == nil || len(restores) > 0 {
		w.runs.holds = restores
	}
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
