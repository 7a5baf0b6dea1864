package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/schedules"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// The classes of the gate. Backups have their own, so that they never wait for other runs.
const (
	classBackup = "backup"
	classOther  = "other"
)

const (
	// failuresBeforeAlert is how many attempts must fail before the failure is reported, if further ones follow.
	failuresBeforeAlert = 3
	// firstBaseTime is how long a verification or drill waits for the backup with which capture begins.
	firstBaseTime = 5 * time.Minute
	// orphanDelay is the longest time that orphans wait for each other.
	orphanDelay = 10 * time.Minute
)

func class(k Kind) string {
	if k == KindSnapshot {
		return classBackup
	}
	return classOther
}

// runKey returns the key of a kind of runs. Runs with the same key never overlap, and jitter depends on the key.
func runKey(cluster string, kind Kind) string { return cluster + "/" + string(kind) }

// job returns a job of the cluster for the scheduler.
func (cr *clusterRunner) job(
	c clusterJobs, kind Kind, job job, orphan bool, term int, triggers map[Kind]chan struct{},
) schedules.Job {
	now := cr.service.options.Now()
	var run jobRun
	var result jobResult
	sj := schedules.Job{
		Key: runKey(c.Name, kind), Class: class(kind), Schedule: job.Schedule, Trigger: triggers[kind], Shared: orphan,
		Deadline: c.Deadline, Offset: job.Schedule.Offset(runKey(c.Name, kind), c.Jitter, now),
		Run: func(ctx context.Context, a schedules.Attempt) error {
			if !cr.service.beginRun() {
				return errStopping
			}
			defer cr.service.endRun()
			run = jobRun{Cluster: c.Name, Kind: kind, Due: a.Due, Attempt: a.Number, Started: a.Started}
			cr.mu.Lock()
			cr.started[kind] = a.Started
			cr.mu.Unlock()
			result = cr.service.execute(ctx, c, run, job.Work)
			return result.Err
		},
		Retry: func(error) bool { return shouldRetry(kind, result) },
		Ended: func(a schedules.Attempt, _ error, again bool) {
			if !run.Started.Equal(a.Started) {
				return // the attempt was not started
			}
			result.Again = again
			cr.ended(run, result, term)
			// Retention that did nothing because its result would be unusual is followed by copies, too.
			if !again && (result.Outcome == ok || result.Outcome == partly || result.Reason == unusual) {
				for next, j := range c.Jobs {
					if j.After == kind && j.Work != nil {
						signal(triggers[next])
					}
				}
			}
		},
		Planned: func(at time.Time) { cr.duringTerm(term, func() { cr.notePlanned(kind, at) }) },
	}
	if kind == KindVerify || kind == KindDrill {
		sj.Early = func(since time.Time) bool { return cr.waitsForBackup(c, since) }
	}
	if job.Record != "" {
		sj.Last = func(ctx context.Context, since time.Time) (time.Time, error) {
			return cr.service.lastRecord(ctx, c, job.Record, since)
		}
	}
	if orphan && cr.service.options.Elector != nil && !job.Schedule.IsZero() {
		next := job.Schedule.Next(now)
		sj.Stagger = cr.service.options.Elector.Stagger(sj.Key, min(orphanDelay, job.Schedule.Next(next).Sub(next)/3))
	}
	return sj
}

// notePlanned records when a kind of run is due, and logs that for a backup that is a minute or more ahead.
func (cr *clusterRunner) notePlanned(kind Kind, at time.Time) {
	cr.update(func(s *runnerState) { s.Next[kind] = at })

	if wait := at.Sub(cr.service.options.Now()); kind == KindSnapshot && wait >= time.Minute {
		cr.service.options.Log.Info("the next scheduled backup is in "+catalog.Age(wait), "cluster", cr.name,
			"in", wait.Round(time.Second))
	}
}

// waitsForBackup reports whether a verification or drill that has been due since the given time must wait: there is no
// backup yet, capture has none, or one is due and has not been tried since.
func (cr *clusterRunner) waitsForBackup(c clusterJobs, since time.Time) bool {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if stored := cr.state.Stored; stored == nil || stored.SnapsErr == nil && len(stored.Snaps) == 0 {
		return true
	}
	if c.Capture != nil && cr.state.Captured.IsZero() && cr.service.options.Now().Sub(since) < firstBaseTime {
		return true
	}
	next, planned := cr.state.Next[KindSnapshot]
	return !c.Jobs[KindSnapshot].Schedule.IsZero() && cr.tried.Before(since) &&
		(!planned || !next.After(cr.service.options.Now()))
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// lastRecord returns when the newest recorded run of a kind started, or zero if there is no run since the given time.
func (s *service) lastRecord(ctx context.Context, c clusterJobs, kind string, since time.Time) (time.Time, error) {
	leave, err := s.small.Enter(ctx, "records")
	if err != nil {
		return time.Time{}, err
	}
	defer leave()
	ctx, cancel := context.WithTimeout(ctx, smallTimeout) // after an error, the run counts as missing
	defer cancel()
	runs, err := c.Repository.Recorded(ctx, since)
	last, ok := lastRun(runs, kind, s.options.Now())
	if ok && !last.Started.Before(since) {
		return last.Started, nil // a store that did not answer can only have an earlier one
	}
	return time.Time{}, err
}

// lastRun returns the newest run that counts for a schedule. runs must be sorted by time. Cancelled runs and failed
// backups do not count, so they are repeated. A failed verification counts, because it has found something. A run
// from the future does not count, because its time is unknown.
func lastRun(runs []catalog.Run, kind string, now time.Time) (last catalog.Run, ok bool) {
	for _, r := range slices.Backward(runs) {
		isRepeated := r.Outcome == "cancelled" || r.Outcome == "failed" && kind == "backup"
		if r.Kind == kind && !isRepeated && !catalog.IsFuture(r.Started, now) {
			return r, true
		}
	}
	return catalog.Run{}, false
}

// execute runs one attempt.
func (s *service) execute(ctx context.Context, c clusterJobs, run jobRun, work Work) jobResult {
	id := catalog.NewID(catalog.KindRun)
	if run.Kind == KindDrill {
		id = catalog.NewID(catalog.KindDrill)
	}
	log := s.options.Log.With("cluster", run.Cluster, "kind", string(run.Kind), "run", id)
	logStart(ctx, log, run)
	s.events().RunStarted(run)
	report, err := work(ctx, log, id)
	r := jobResult{Ended: s.options.Now(), Outcome: ok, Err: err, RunID: id, Backup: report.Backup, Time: report.Time,
		Bytes: report.Bytes, StoredBytes: report.StoredBytes,
		Keys: report.Keys, Seconds: report.Seconds, Alerts: report.Alerts, PortableAlerts: report.PortableAlerts,
		News: report.News}
	if r.PortableAlerts == nil {
		r.PortableAlerts = r.Alerts
	}
	switch cause := context.Cause(ctx); {
	case err == nil:
	case run.Kind == KindVerify && s.isDenied(err): // backups need no right to read; the problem unverified follows
		r.Outcome, r.Reason = skipped, denied
	case ctx.Err() == nil || report.Backup != "": // the backup exists, although the context has ended
		r.Outcome, r.Reason = s.options.Classify(err)
	case errors.Is(cause, context.DeadlineExceeded):
		r.Outcome, r.Reason, r.Err = failed, deadline, fmt.Errorf("%w: %w", cause, err)
	default:
		r.Outcome, r.Reason, r.Err = stopped, interrupted, fmt.Errorf("%w: %w", cause, err)
	}
	if len(r.Alerts) > 0 && r.Backup != "" {
		r.suspicions = s.recordSuspicions(ctx, log, c, r)
	}
	logEnd(ctx, log, run, r)
	return r
}

// isDenied reports whether a run has failed only because a store refuses access.
func (s *service) isDenied(err error) bool {
	_, reason := s.options.Classify(err)
	return reason == denied && errors.Is(err, storage.ErrDenied)
}

// shouldRetry reports whether another attempt can succeed.
func shouldRetry(kind Kind, r jobResult) bool {
	if r.Outcome != failed || kind == KindDefrag { // each attempt would stall the members again
		return false
	}
	if kind == KindDrill { // another drill finds the same, unless a store did not answer
		return r.Reason == storeFailed
	}
	switch r.Reason {
	case held, unusual, denied, decryption:
		return false
	case verification:
		return kind == KindSnapshot
	}
	return true
}

// ended reports an attempt, and records its problems unless the term has ended in which it began.
func (cr *clusterRunner) ended(run jobRun, r jobResult, term int) {
	cr.service.events().RunEnded(run, r)
	if run.Kind == KindSnapshot {
		cr.mu.Lock()
		cr.tried = r.Ended
		if r.Backup != "" {
			cr.state.lastBackup = r.Backup
		}
		cr.mu.Unlock()
	}
	cr.rememberFailure(run, r)
	cr.duringTerm(term, func() { cr.judge(run, r) })
	signal(cr.listNow)
}

// Errors of Demand.
var (
	errNoCluster = errors.New("there is no such cluster")
	errBusy      = errors.New("one is being taken right now")
)

// Demand begins a backup on this replica, even if another one leads, and returns immediately. The result is in the
// events, records and alerts.
func (s *service) Demand(cluster string) error {
	_, err := s.demand(cluster, onRequest)
	return err
}

// demand is Demand, and returns a channel that is closed when the backup has ended.
func (s *service) demand(cluster string, why extraReason) (<-chan struct{}, error) {
	cr, err := s.unit(cluster)
	if err != nil {
		return nil, err
	}
	c, _ := cr.configuration()
	job := c.Jobs[KindSnapshot]
	if job.Work == nil {
		return nil, fmt.Errorf("cluster %s: no backups are configured", cluster)
	}
	release, ok := s.gate.TryHold(runKey(cluster, KindSnapshot))
	if !ok {
		return nil, fmt.Errorf("a backup of %s: %w", cluster, errBusy)
	}
	if !s.beginRun() {
		release()
		return nil, errStopping
	}
	ended := make(chan struct{})
	s.group.Go(func() {
		defer close(ended)
		defer s.endRun()
		defer release()
		s.mu.Lock()
		ctx, cancel := context.WithCancel(s.parent)
		s.mu.Unlock()
		defer cancel()
		if c.Deadline > 0 {
			ctx, cancel = context.WithTimeout(ctx, c.Deadline)
			defer cancel()
		}
		due := s.options.Now()
		leave, err := s.gate.Enter(ctx, classBackup)
		if err != nil {
			return
		}
		defer leave()
		run := jobRun{Cluster: cluster, Kind: KindSnapshot, Due: due, Attempt: 1, Started: s.options.Now(), extra: why}
		cr.ended(run, s.execute(ctx, c, run, job.Work), 0)
	})
	return ended, nil
}
