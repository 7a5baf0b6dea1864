package service

import (
	"context"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/schedules"
	"github.com/requorum/requorum/storage/catalog"
)

// A clusterRunner runs the jobs and the watcher of one cluster, with one configuration after the other.
type clusterRunner struct {
	service *service
	name    string
	stop    chan struct{} // closed when no more runs must begin
	listNow chan struct{} // asks for the stores to be listed
	drills  sync.Map      // events for the page, by the IDs of drills
	past    pastCache     // for the timeline and the trends of the page

	checks singleflight.Group // of the API

	observeNow chan chan struct{} // asks for an observation, after which the sent channel is closed

	capturing sync.Mutex // the capture of a new configuration continues where the last one has ended
	reporting sync.Mutex // keeps the reports of states in order; locked before mu

	mu      sync.Mutex
	cluster clusterJobs
	changed chan struct{} // closed when cluster changes
	state   runnerState
	started map[Kind]time.Time // the last attempt of each kind
	seen    Observation        // the newest
	outages []Outage           // of the last days, as this replica saw them
	tried   time.Time          // when the last attempt to take a backup ended
	retired bool
	removed bool // the configuration no longer has the cluster
	running sync.WaitGroup

	failures []catalog.Run // the last failed runs of this replica; guarded by mu

	// The cluster is reported only during a term. After it another replica does so, and two reports could differ.
	terms  sync.RWMutex
	begun  int // number of terms
	active int // number of the current term, or 0
}

func newClusterRunner(s *service, c clusterJobs) *clusterRunner {
	return &clusterRunner{service: s, name: c.Name, stop: make(chan struct{}), cluster: c, changed: make(chan struct{}),
		started: map[Kind]time.Time{}, listNow: make(chan struct{}, 1), observeNow: make(chan chan struct{}),
		state: runnerState{Cluster: c.Name, Role: Follower, Next: map[Kind]time.Time{}}}
}

func (cr *clusterRunner) configuration() (clusterJobs, <-chan struct{}) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	return cr.cluster, cr.changed
}

// replace sets the configuration. If it is the same, replace does nothing.
func (cr *clusterRunner) replace(c clusterJobs) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if cr.cluster.Settings == c.Settings {
		return
	}
	cr.service.options.Log.Info("the new settings from the configuration file are in use", "cluster", cr.name)
	cr.cluster = c
	close(cr.changed)
	cr.changed = make(chan struct{})
}

// remove retires the unit because the configuration no longer has the cluster.
func (cr *clusterRunner) remove() {
	cr.mu.Lock()
	cr.removed = true
	cr.mu.Unlock()
	cr.retire()
}

// retire prevents further runs. Current runs continue.
func (cr *clusterRunner) retire() {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if !cr.retired {
		cr.retired = true
		close(cr.stop)
	}
}

// run works for the cluster until ctx ends, or until the unit is retired and its runs have ended.
func (cr *clusterRunner) run(ctx context.Context, cancel context.CancelCauseFunc) {
	cr.update(func(*runnerState) {})
	var ending sync.WaitGroup
	ending.Go(func() {
		select {
		case <-ctx.Done():
			return
		case <-cr.stop:
		}
		cr.running.Wait() // no run begins after stop is closed
		cancel(nil)
	})
	if cr.service.options.Elector == nil {
		cr.runTerm(ctx, schedules.Term{})
	} else {
		cr.service.options.Elector.Follow(ctx, cr.name, cr.runTerm)
	}
	cancel(nil)
	ending.Wait()
	cr.update(func(s *runnerState) { s.Role = "" })
}

// runTerm works for the cluster during one term, with one configuration after the other. It begins no more runs when
// ctx ends, another replica takes over, or the unit is retired. It returns when all runs have ended.
func (cr *clusterRunner) runTerm(ctx context.Context, term schedules.Term) {
	if !cr.countTerm() {
		return
	}
	defer cr.running.Done()
	number := cr.beginTerm(term)
	defer cr.endTerm(number)
	var generations sync.WaitGroup
	defer generations.Wait()
	over := false
	for !over {
		cluster, changed := cr.configuration()
		stop := make(chan struct{})
		generations.Go(func() { cr.runGeneration(ctx, stop, cluster, term.Orphan, number) })
		select {
		case <-changed:
		case <-term.Yield:
			over = true
		case <-cr.stop:
			over = true
		case <-ctx.Done():
			over = true
		}
		close(stop)
	}
	cr.endTerm(number) // another replica may work now, although runs are still ending
}

// countTerm counts a term. It returns false if the unit is retired.
func (cr *clusterRunner) countTerm() bool {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if cr.retired {
		return false
	}
	cr.running.Add(1)
	return true
}

func (cr *clusterRunner) beginTerm(term schedules.Term) (number int) {
	role := Leader
	if term.Orphan {
		role = Orphan
	}
	cr.terms.Lock()
	defer cr.terms.Unlock()
	cr.begun++
	cr.active = cr.begun
	cr.update(func(s *runnerState) { s.Role = role })
	cr.service.options.Log.Debug("working for the cluster", "cluster", cr.name, "role", string(role))
	return cr.active
}

// duringTerm calls report unless the term has ended. Term 0 means the current one.
func (cr *clusterRunner) duringTerm(term int, report func()) {
	cr.terms.RLock()
	defer cr.terms.RUnlock()
	if cr.active != 0 && (term == 0 || term == cr.active) {
		report()
	}
}

// endTerm ends a term, if no newer one has begun.
func (cr *clusterRunner) endTerm(number int) {
	cr.terms.Lock()
	defer cr.terms.Unlock()
	if cr.active != number {
		return
	}
	cr.active = 0
	cr.setObservation(Observation{})
	cr.mu.Lock()
	removed := cr.removed
	cr.mu.Unlock()
	cr.service.reportStores(cr.name, nil)
	if removed {
		cr.service.reportRemoved(cr.name)
	}
	cr.service.problems.forget(cr.name)
	cr.update(func(s *runnerState) { *s = runnerState{Cluster: cr.name, Role: Follower, Next: map[Kind]time.Time{}} })
}

// update changes the state and reports it.
func (cr *clusterRunner) update(change func(*runnerState)) {
	cr.reporting.Lock()
	defer cr.reporting.Unlock()
	cr.mu.Lock()
	change(&cr.state)
	state := cr.state
	state.Next = maps.Clone(state.Next)
	cr.mu.Unlock()
	cr.service.events().StateChanged(state)
}

func (cr *clusterRunner) current() runnerState {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	state := cr.state
	state.Next = maps.Clone(state.Next)
	return state
}

// runGeneration follows the schedules of one configuration and watches the cluster. It begins no more runs when stop is
// closed or ctx ends, and returns when its runs have ended.
func (cr *clusterRunner) runGeneration(ctx context.Context, stop <-chan struct{}, c clusterJobs, orphan bool, term int,
) {
	triggers := map[Kind]chan struct{}{}
	for kind := range c.Jobs {
		triggers[kind] = make(chan struct{}, 1)
	}
	watchTried := make(chan struct{})
	var jobs []schedules.Job
	var missing []message.Finding
	for _, kind := range kinds {
		job, ok := c.Jobs[kind]
		if !ok {
			continue
		}
		if job.Work == nil {
			missing = append(missing, message.Finding{Name: NotSupported, Severity: message.Warning,
				What: "the schedule of kind " + string(kind) + " of cluster " + c.Name +
					" is not run: this version of requorum does not do that by itself",
				Advice: "remove the schedule, or start it by other means"})
			continue
		}
		if kind == KindSnapshot && c.Capture != nil {
			job.Work = afterWatch(watchTried, job.Work)
		}
		jobs = append(jobs, cr.job(c, kind, job, orphan, term, triggers))
	}
	cr.duringTerm(term, func() {
		cr.service.problems.set(c.Name, "configuration", missing...)
		cr.update(func(s *runnerState) { s.Next = map[Kind]time.Time{} })
	})
	var group sync.WaitGroup
	group.Go(func() { cr.watch(ctx, stop, c, term) })
	group.Go(func() { cr.watchBackups(ctx, stop, c, term) })
	group.Go(func() { cr.capture(ctx, stop, c, term, watchTried) })
	scheduler := schedules.Scheduler{Gate: cr.service.gate, Log: cr.service.options.Log, Now: cr.service.options.Now}
	scheduler.Run(ctx, stop, jobs)
	group.Wait()
}
