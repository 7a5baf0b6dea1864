package service

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
)

// watch observes the cluster until stop is closed or ctx ends.
func (u *unit) watch(ctx context.Context, stop <-chan struct{}, c clusterJobs, term int) {
	if c.Watch == nil {
		return
	}
	watcher, closeWatcher := u.openWatcher(ctx, stop, c, term)
	if watcher == nil {
		return
	}
	defer closeWatcher()
	revisions := u.recordRevisions(ctx, c)
	defer revisions.writing.Wait()
	// The first observation is immediate. The time of the second one depends on the cluster, so that a replica does not
	// ask all clusters together.
	timer := time.NewTimer(c.Interval/2 + spread(c.Name, c.Interval/2))
	defer timer.Stop()
	failed := 0 // observations in a row
	var awaited chan struct{}
	for {
		limited, cancel := context.WithTimeout(ctx, c.Patience)
		o, err := watcher.Observe(limited)
		cancel()
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			failed++
			u.duringTerm(term, u.forgetMembers)
			u.s.o.Log.Warn("the cluster could not be observed", "cluster", c.Name, "error", err)
			if failed >= patience {
				u.duringTerm(term, func() { u.s.problems.set(c.Name, observationSource, notWatched(c)) })
			}
		default:
			failed = 0
			u.duringTerm(term, func() { u.accept(o) })
			revisions.add(o.Seen)
			if takesBackups := !c.Jobs[KindSnapshot].Schedule.IsZero() || c.Capture != nil; o.NeedsBackup && takesBackups {
				_, _ = u.s.demand(c.Name, forMembers) // the watcher asks again if another backup is in the way
			}
		}
		if awaited != nil {
			close(awaited)
			awaited = nil
		}
		revisions.writeIfDue(ctx)
		select {
		case <-ctx.Done():
			return
		case <-stop:
			return
		case <-timer.C:
		case awaited = <-u.observeNow:
		}
		timer.Reset(c.Interval)
	}
}

// ConfirmOutage is [service.ObserveAgain] for a cluster that is reported as down.
func (s *service) ConfirmOutage(ctx context.Context, cluster string) {
	if u, err := s.unit(cluster); err == nil && u.isDown() {
		s.ObserveAgain(ctx, cluster)
	}
}

// ObserveAgain observes a cluster now. It returns when the problems are up to date, or ctx ends.
func (s *service) ObserveAgain(ctx context.Context, cluster string) {
	u, err := s.unit(cluster)
	if err != nil {
		return
	}
	done := make(chan struct{})
	select {
	case <-ctx.Done():
	case <-u.stop:
	case u.observeNow <- done:
		select {
		case <-ctx.Done():
		case <-done:
		}
	}
}

func (u *unit) isDown() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.seen.Down
}

// The sources of the problems that watch finds.
const (
	watchSource       = "watch"        // the cluster itself
	observationSource = "observations" // observations that do not end in time
)

// openWatcher opens the watcher of a cluster, and tries again until it succeeds: a certificate, for example, may not
// exist yet. It returns nil if ctx ends or stop is closed before.
func (u *unit) openWatcher(ctx context.Context, stop <-chan struct{}, c clusterJobs, term int) (Watcher, func()) {
	for {
		watcher, closeWatcher, err := c.Watch()
		if err == nil {
			return watcher, closeWatcher
		}
		u.duringTerm(term, func() {
			u.forgetMembers()
			u.s.problems.set(c.Name, watchSource, message.Finding{Name: "access", Severity: message.UnknownSeverity,
				What: "cluster " + c.Name + " cannot be watched: " + err.Error()})
		})
		select {
		case <-ctx.Done():
			return nil, nil
		case <-stop:
			return nil, nil
		case <-time.After(c.Interval):
		case done := <-u.observeNow:
			close(done)
		}
	}
}

// notWatched is the problem that several observations in a row did not end in time.
func notWatched(c clusterJobs) message.Finding {
	return message.Finding{Name: NotWatched, Severity: message.UnknownSeverity,
		What: fmt.Sprintf("%s is not watched: its members could not be observed within %s", c.Name, c.Patience),
	}.Offering(message.Run("check", c.Name))
}

// accept records an observation and its problems. The caller is in the term.
func (u *unit) accept(o Observation) {
	if o.Changing { // before its problems can be sent
		u.reportDelays(o)
	}
	u.s.problems.set(u.name, observationSource)
	u.s.problems.update(u.name, watchSource, o.Undecided, o.Problems)
	u.setObservation(o)
	u.reportDelays(o)
	if o.NeedsListing {
		signal(u.listNow)
	}
	if o.Accepted != nil {
		o.Accepted()
	}
}

// reportDelays reports what notifications wait for.
func (u *unit) reportDelays(o Observation) {
	if was := u.current(); was.Changing != o.Changing || !slices.Equal(was.Pending, o.Pending) {
		u.update(func(s *state) { s.Changing, s.Pending = o.Changing, o.Pending })
	}
}

// setObservation sets the newest observation; the zero one means that this replica does not watch the cluster.
func (u *unit) setObservation(o Observation) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.seen = o
	u.outages = trackOutages(u.outages, o.Down, u.s.o.Now())
}

// forgetMembers makes the pages show the cluster as unknown, instead of its last answers.
func (u *unit) forgetMembers() {
	u.reportDelays(Observation{})
	u.mu.Lock()
	defer u.mu.Unlock()
	u.seen.Quorum, u.seen.Members, u.seen.Agents = decide.QuorumUnknown, nil, nil
}

// spread returns a delay below limit that depends only on the name.
func spread(name string, limit time.Duration) time.Duration {
	h := fnv.New64a()
	h.Write([]byte(name))
	return time.Duration(h.Sum64() % uint64(limit))
}
