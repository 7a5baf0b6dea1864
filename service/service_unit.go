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

// unit is one cluster in the service, with one configuration after the other.
type unit struct {
	s       *service
	name    string
	stop    chan struct{} // closed when no more runs must begin
	listNow chan struct{} // asks for the stores to be listed
	drills  sync.Map      // events for the page, by the IDs of drills

	checks singleflight.Group // of the API

	observeNow chan chan struct{} // asks for an observation, after which the sent channel is closed

	capturing sync.Mutex // the capture of a new configuration continues where the last one has ended
	reporting sync.Mutex // keeps the reports of states in order; locked before mu

	mu      sync.Mutex
	cluster clusterJobs
	changed chan struct{} // closed when cluster changes
	state   state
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

func newUnit(s *service, c clusterJobs) *unit {
	return &unit{s: s, name: c.Name, stop: make(chan struct{}), cluster: c, changed: make(chan struct{}),
		started: map[Kind]time.Time{}, listNow: make(chan struct{}, 1), observeNow: make(chan chan struct{}),
		state: state{Cluster: c.Name, Role: Follower, Next: map[Kind]time.Time{}}}
}

func (u *unit) configuration() (clusterJobs, <-chan struct{}) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.cluster, u.changed
}

// replace sets the configuration. If it is the same, replace does nothing.
func (u *unit) replace(c clusterJobs) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.cluster.Settings == c.Settings {
		return
	}
	u.s.o.Log.Info("the new settings from the configuration file are in use", "cluster", u.name)
	u.cluster = c
	close(u.changed)
	u.changed = make(chan struct{})
}

// remove retires the unit because the configuration no longer has the cluster.
func (u *unit) remove() {
	u.mu.Lock()
	u.removed = true
	u.mu.Unlock()
	u.retire()
}

// retire prevents further runs. Current runs continue.
func (u *unit) retire() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.retired {
		u.retired = true
		close(u.stop)
	}
}

// run works for the cluster until ctx ends, or until the unit is retired and its runs have ended.
func (u *unit) run(ctx context.Context, cancel context.CancelCauseFunc) {
	u.update(func(*state) {})
	var ending sync.WaitGroup
	ending.Go(func() {
		select {
		case <-ctx.Done():
			return
		case <-u.stop:
		}
		u.running.Wait() // no run begins after stop is closed
		cancel(nil)
	})
	if u.s.o.Elector == nil {
		u.runTerm(ctx, schedules.Term{})
	} else {
		u.s.o.Elector.Follow(ctx, u.name, u.runTerm)
	}
	cancel(nil)
	ending.Wait()
	u.update(func(s *state) { s.Role = "" })
}

// runTerm works for the cluster during one term, with one configuration after the other. It begins no more runs when
// ctx ends, another replica takes over, or the unit is retired. It returns when all runs have ended.
func (u *unit) runTerm(ctx context.Context, term schedules.Term) {
	if !u.countTerm() {
		return
	}
	defer u.running.Done()
	number := u.beginTerm(term)
	defer u.endTerm(number)
	var generations sync.WaitGroup
	defer generations.Wait()
	over := false
	for !over {
		cluster, changed := u.configuration()
		stop := make(chan struct{})
		generations.Go(func() { u.runGeneration(ctx, stop, cluster, term.Orphan, number) })
		select {
		case <-changed:
		case <-term.Yield:
			over = true
		case <-u.stop:
			over = true
		case <-ctx.Done():
			over = true
		}
		close(stop)
	}
	u.endTerm(number) // another replica may work now, although runs are still ending
}

// countTerm counts a term. It returns false if the unit is retired.
func (u *unit) countTerm() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.retired {
		return false
	}
	u.running.Add(1)
	return true
}

func (u *unit) beginTerm(term schedules.Term) (number int) {
	role := Leader
	if term.Orphan {
		role = Orphan
	}
	u.terms.Lock()
	defer u.terms.Unlock()
	u.begun++
	u.active = u.begun
	u.update(func(s *state) { s.Role = role })
	u.s.o.Log.Debug("working for the cluster", "cluster", u.name, "role", string(role))
	return u.active
}

// duringTerm calls report unless the term has ended. Term 0 means the current one.
func (u *unit) duringTerm(term int, report func()) {
	u.terms.RLock()
	defer u.terms.RUnlock()
	if u.active != 0 && (term == 0 || term == u.active) {
		report()
	}
}

// endTerm ends a term, if no newer one has begun.
func (u *unit) endTerm(number int) {
	u.terms.Lock()
	defer u.terms.Unlock()
	if u.active != number {
		return
	}
	u.active = 0
	u.setObservation(Observation{})
	u.mu.Lock()
	removed := u.removed
	u.mu.Unlock()
	u.s.reportStores(u.name, nil)
	if removed {
		u.s.reportRemoved(u.name)
	}
	u.s.problems.forget(u.name)
	u.update(func(s *state) { *s = state{Cluster: u.name, Role: Follower, Next: map[Kind]time.Time{}} })
}

// update changes the state and reports it.
func (u *unit) update(change func(*state)) {
	u.reporting.Lock()
	defer u.reporting.Unlock()
	u.mu.Lock()
	change(&u.state)
	state := u.state
	state.Next = maps.Clone(state.Next)
	u.mu.Unlock()
	u.s.events().StateChanged(state)
}

func (u *unit) current() state {
	u.mu.Lock()
	defer u.mu.Unlock()
	state := u.state
	state.Next = maps.Clone(state.Next)
	return state
}

// runGeneration follows the schedules of one configuration and watches the cluster. It begins no more runs when stop is
// closed or ctx ends, and returns when its runs have ended.
func (u *unit) runGeneration(ctx context.Context, stop <-chan struct{}, c clusterJobs, orphan bool, term int) {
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
		jobs = append(jobs, u.job(c, kind, job, orphan, term, triggers))
	}
	u.duringTerm(term, func() {
		u.s.problems.set(c.Name, "configuration", missing...)
		u.update(func(s *state) { s.Next = map[Kind]time.Time{} })
	})
	var group sync.WaitGroup
	group.Go(func() { u.watch(ctx, stop, c, term) })
	group.Go(func() { u.watchBackups(ctx, stop, c, term) })
	group.Go(func() { u.capture(ctx, stop, c, term, watchTried) })
	scheduler := schedules.Scheduler{Gate: u.s.gate, Log: u.s.o.Log, Now: u.s.o.Now}
	scheduler.Run(ctx, stop, jobs)
	group.Wait()
}
