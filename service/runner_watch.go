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
func (cr *clusterRunner) watch(ctx context.Context, stop <-chan struct{}, c clusterJobs, term int) {
	if c.Watch == nil {
		return
	}
	watcher, closeWatcher := cr.openWatcher(ctx, stop, c, term)
	if watcher == nil {
		return
	}
	defer closeWatcher()
	revisions := cr.recordRevisions(ctx, c)
	defer revisions.writing.Wait()
	// The first observation is immediate. The time of the second one depends on the cluster, so that a replica does not
	// ask all clusters together.
	timer := time.NewTimer(c.Interval/2 + spread(c.Name, c.Interval/2))
	defer timer.Stop()
	failed := 0 // observations in a row
	var awaited chan struct{}
	for {
		limited, cancel := context.WithTimeout(ctx, c.Timeout)
		o, err := watcher.Observe(limited)
		cancel()
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			failed++
			cr.duringTerm(term, cr.forgetMembers)
			cr.service.options.Log.Warn("the cluster could not be observed", "cluster", c.Name, "error", err)
			if failed >= failuresBeforeAlert {
				cr.duringTerm(term, func() { cr.service.problems.set(c.Name, observationSource, notWatched(c)) })
			}
		default:
			failed = 0
			cr.duringTerm(term, func() { cr.accept(o) })
			revisions.add(o.Seen)
			if takesBackups := !c.Jobs[KindSnapshot].Schedule.IsZero() || c.Capture != nil; o.NeedsBackup && takesBackups {
				_, _ = cr.service.demand(c.Name, forMembers) // the watcher asks again if another backup is in the way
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
		case awaited = <-cr.observeNow:
		}
		timer.Reset(c.Interval)
	}
}

// ConfirmOutage is [service.ObserveAgain] for a cluster that is reported as down.
func (s *service) ConfirmOutage(ctx context.Context, cluster string) {
	if cr, err := s.unit(cluster); err == nil && cr.lastObservation().Down {
		s.ObserveAgain(ctx, cluster)
	}
}

// ObserveAgain observes a cluster now. It returns when the problems are up to date, or ctx ends.
func (s *service) ObserveAgain(ctx context.Context, cluster string) {
	cr, err := s.unit(cluster)
	if err != nil {
		return
	}
	done := make(chan struct{})
	select {
	case <-ctx.Done():
	case <-cr.stop:
	case cr.observeNow <- done:
		select {
		case <-ctx.Done():
		case <-done:
		}
	}
}

func (cr *clusterRunner) lastObservation() Observation {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	return cr.seen
}

// The sources of the problems that watch finds.
const (
	watchSource       = "watch"        // the cluster itself
	observationSource = "observations" // observations that do not end in time
)

// openWatcher opens the watcher of a cluster, and tries again until it succeeds: a certificate, for example, may not
// exist yet. It returns nil if ctx ends or stop is closed before.
func (cr *clusterRunner) openWatcher(ctx context.Context, stop <-chan struct{}, c clusterJobs, term int,
) (Watcher, func()) {
	for {
		watcher, closeWatcher, err := c.Watch(cr.lastObservation())
		if err == nil {
			return watcher, closeWatcher
		}
		cr.duringTerm(term, func() {
			cr.forgetMembers()
			cr.service.problems.set(c.Name, watchSource, message.Finding{Name: "access", Severity: message.UnknownSeverity,
				What: "cluster " + c.Name + " cannot be watched: " + err.Error()})
		})
		select {
		case <-ctx.Done():
			return nil, nil
		case <-stop:
			return nil, nil
		case <-time.After(c.Interval):
		case done := <-cr.observeNow:
			close(done)
		}
	}
}

// notWatched is the problem that several observations in a row did not end in time.
func notWatched(c clusterJobs) message.Finding {
	return message.Finding{Name: NotWatched, Severity: message.UnknownSeverity,
		What: fmt.Sprintf("%s is not watched: its members could not be observed within %s", c.Name, c.Timeout),
	}.Offering(message.Run("check", c.Name))
}

// accept records an observation and its problems. The caller is in the term.
func (cr *clusterRunner) accept(o Observation) {
	if o.Changing { // before its problems can be sent
		cr.reportDelays(o)
	}
	cr.service.problems.set(cr.name, observationSource)
	cr.service.problems.update(cr.name, watchSource, o.Undecided, o.Problems)
	cr.setObservation(o)
	cr.reportDelays(o)
	if o.NeedsListing {
		signal(cr.listNow)
	}
	if o.Accepted != nil {
		o.Accepted()
	}
}

// reportDelays reports what notifications wait for.
func (cr *clusterRunner) reportDelays(o Observation) {
	if was := cr.current(); was.Changing != o.Changing || !slices.Equal(was.Pending, o.Pending) {
		cr.update(func(s *runnerState) { s.Changing, s.Pending = o.Changing, o.Pending })
	}
}

// setObservation sets the newest observation; the zero one means that this replica does not watch the cluster.
func (cr *clusterRunner) setObservation(o Observation) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	cr.seen = o
	cr.outages = trackOutages(cr.outages, o.Down, cr.service.options.Now())
}

// forgetMembers makes the pages show the cluster as unknown, instead of its last answers.
func (cr *clusterRunner) forgetMembers() {
	cr.reportDelays(Observation{})
	cr.mu.Lock()
	defer cr.mu.Unlock()
	cr.seen.Quorum, cr.seen.Members, cr.seen.Agents = decide.QuorumUnknown, nil, nil
}

// spread returns a delay below limit that depends only on the name.
func spread(name string, limit time.Duration) time.Duration {
	h := fnv.New64a()
	h.Write([]byte(name))
	return time.Duration(h.Sum64() % uint64(limit))
}
