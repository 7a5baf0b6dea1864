package schedules

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// Job is work that is repeated for one cluster.
type Job struct {
	Key      string   // such as "dcs/snapshot"; runs with the same key never overlap
	Class    string   // runs of one class share the limit of the [Gate]
	Schedule Schedule // the zero value means that only Trigger starts the job
	Trigger  <-chan struct{}

	Offset   time.Duration // delay after each due time, see [Schedule.Offset]
	Deadline time.Duration // for a run with all its attempts, from the start of the first; 0 means none

	// Last returns when the newest run since the given time started, according to the records of all replicas. It
	// returns the zero time if there is none. It is called at the beginning and, if Shared is set, before every run.
	// After an error, the run counts as missing.
	Last func(ctx context.Context, since time.Time) (time.Time, error)

	// Shared means that other replicas can do the same work without an election. Then Stagger is added to Offset, and a
	// run is skipped if another replica has recorded it.
	Shared  bool
	Stagger time.Duration

	// Early reports whether a run that has been due since the given time must wait, for example for other work that is
	// also due. It is called every few seconds until it returns false. It can be nil.
	Early func(since time.Time) bool

	// Run does the work. It must return soon after ctx ends.
	Run func(ctx context.Context, a Attempt) error
	// Retry reports whether another attempt makes sense after an error. There is none after the deadline or the next
	// due time. It can be nil, which means false.
	Retry func(error) bool
	// Ended is called after each attempt. again is true if another attempt follows, unless the scheduler is stopped
	// before. It can be nil.
	Ended func(a Attempt, err error, again bool)

	// Planned receives the next start whenever it changes, also for another attempt. It can be nil.
	Planned func(time.Time)
}

// Attempt describes one attempt of a run.
type Attempt struct {
	Due     time.Time // planned start, with offset and stagger
	Number  int       // begins at 1
	Started time.Time
}

// Scheduler runs jobs when they are due.
type Scheduler struct {
	Gate *Gate
	Log  *slog.Logger
	Now  func() time.Time // the wall clock; nil means time.Now
}

const (
	// clockInterval is the longest time until a jump of the wall clock is detected.
	clockInterval = 15 * time.Second
	// maxCorrection is how far the wall clock can be set back without counting as a jump.
	maxCorrection = time.Minute
	// earlyDelay is the time between two calls of Job.Early.
	earlyDelay = 5 * time.Second
	// The pause before the first retry, and the longest pause.
	firstBackoff = 5 * time.Second
	lastBackoff  = 5 * time.Minute
)

// Run runs the jobs until ctx ends or stop is closed, and returns when the last run has ended. If ctx ends, running
// work is cancelled. If stop is closed, running work continues to its end. stop can be nil.
//
// Runs with the same key never overlap. One run makes up for all due times that passed during another run, or since the
// last record. An error does not end the schedule.
func (s Scheduler) Run(ctx context.Context, stop <-chan struct{}, jobs []Job) {
	var wg sync.WaitGroup
	for _, job := range jobs {
		wg.Go(func() { s.runJob(ctx, stop, job) })
	}
	wg.Wait()
}

func (s Scheduler) runJob(ctx context.Context, stop <-chan struct{}, job Job) {
	last := s.lastRun(ctx, job)
	for ctx.Err() == nil && !isClosed(stop) {
		triggered, due := s.waitDue(ctx, stop, job, last)
		if due.IsZero() {
			return
		}
		release, ok := s.Gate.waitKey(ctx.Done(), stop, job.Key)
		if !ok {
			return
		}
		started := s.now()
		if job.Shared && !triggered {
			if other, err := s.recordedRun(ctx, job, started); err == nil && !other.IsZero() {
				release()
				last = other
				continue
			}
		}
		last = started
		s.runAttempts(ctx, stop, job, due)
		release()
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// lastRun returns when the job last ran, or the zero time if this is unknown.
func (s Scheduler) lastRun(ctx context.Context, job Job) time.Time {
	if job.Schedule.IsZero() {
		return time.Time{}
	}
	last, err := s.recordedRun(ctx, job, s.now())
	if err != nil && ctx.Err() == nil {
		s.Log.Warn("cannot read when the job last ran, so it can run once more than planned", "job", job.Key,
			"error", err)
	}
	return last
}

// recordedRun returns the start of the newest run since the last due time before at, or the zero time.
func (s Scheduler) recordedRun(ctx context.Context, job Job, at time.Time) (time.Time, error) {
	if job.Last == nil {
		return time.Time{}, nil
	}
	return job.Last(ctx, job.Schedule.Previous(at))
}

// waitDue waits until the job is due or triggered. It returns the zero time if the scheduler is stopped.
//
// It compares the wall clock in short intervals. If the clock jumps forward over the due time, the job is due
// immediately. If the clock is set back, the job does not wait until the old time comes again.
func (s Scheduler) waitDue(
	ctx context.Context, stop <-chan struct{}, job Job, last time.Time,
) (triggered bool, due time.Time) {
	var planned, dueSince time.Time
	plan := func(at time.Time) {
		planned = at
		if job.Planned != nil {
			job.Planned(at)
		}
	}
	for seen := last; ; {
		now := s.now()
		if now.Before(seen.Add(-maxCorrection)) { // the clock was set back
			planned, dueSince = time.Time{}, time.Time{}
			if last.After(now) {
				last = now
			}
		}
		seen = now
		if planned.IsZero() && !job.Schedule.IsZero() {
			due := job.Schedule.Due(last, now, job.Offset)
			if !due.IsZero() && job.Shared {
				due = due.Add(job.Stagger)
			}
			plan(due)
		}
		if !planned.IsZero() && !planned.After(now) && job.Early != nil {
			if dueSince.IsZero() {
				dueSince = now
			}
			if job.Early(dueSince) {
				plan(now.Add(earlyDelay))
			}
		}
		pause := clockInterval
		if !planned.IsZero() {
			left := planned.Sub(now)
			if left <= 0 {
				return false, planned
			}
			pause = min(left, clockInterval)
		}
		timer := time.NewTimer(pause)
		select {
		case <-ctx.Done():
			timer.Stop()
			return false, time.Time{}
		case <-stop:
			timer.Stop()
			return false, time.Time{}
		case <-job.Trigger:
			timer.Stop()
			return true, s.now()
		case <-timer.C:
		}
	}
}

// runAttempts runs the job, and repeats it after errors as Job.Retry describes.
func (s Scheduler) runAttempts(ctx context.Context, stop <-chan struct{}, job Job, due time.Time) {
	leave, ok := s.Gate.enter(ctx.Done(), stop, job.Class)
	if !ok {
		return
	}
	begun := s.now()
	if job.Deadline > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, job.Deadline,
			fmt.Errorf("%s took longer than its deadline of %s: %w", job.Key, job.Deadline, context.DeadlineExceeded))
		defer cancel()
	}
	for a := (Attempt{Due: due, Number: 1}); ; a.Number++ {
		a.Started = s.now()
		err := job.Run(ctx, a)
		leave()
		pause := backoff(a.Number)
		again := err != nil && ctx.Err() == nil && !isClosed(stop) &&
			job.Retry != nil && job.Retry(err) && s.canRetry(job, begun, pause)
		if job.Ended != nil {
			job.Ended(a, err, again)
		}
		if again && job.Planned != nil {
			job.Planned(s.now().Add(pause))
		}
		if !again || !sleep(ctx, stop, pause) {
			return
		}
		if leave, ok = s.Gate.enter(ctx.Done(), stop, job.Class); !ok {
			return
		}
	}
}

// backoff returns the pause after an attempt. It doubles each time.
func backoff(attempt int) time.Duration {
	return min(firstBackoff<<min(attempt-1, 10), lastBackoff)
}

// canRetry reports whether another attempt after the pause starts before the deadline and before the next run is due.
func (s Scheduler) canRetry(job Job, begun time.Time, pause time.Duration) bool {
	at := s.now().Add(pause)
	if job.Deadline > 0 && !at.Before(begun.Add(job.Deadline)) {
		return false
	}
	next := job.Schedule.Next(begun)
	return next.IsZero() || at.Before(next.Add(job.Offset))
}

// sleep waits for d. It returns false if ctx ends or stop is closed before.
func sleep(ctx context.Context, stop <-chan struct{}, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-stop:
		return false
	case <-timer.C:
		return true
	}
}

// now returns the wall clock. Comparisons would use a monotonic reading instead, and miss its jumps.
func (s Scheduler) now() time.Time {
	if s.Now != nil {
		return s.Now().Round(0)
	}
	return time.Now().Round(0)
}
