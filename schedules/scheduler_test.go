package schedules

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func silentLogger() *slog.Logger { return slog.New(slog.DiscardHandler) }

func mustParse(t *testing.T, specs ...string) Schedule {
	t.Helper()
	s, err := Parse(specs...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// lastRun returns a function for Job.Last that always returns last.
func lastRun(last time.Time) func(context.Context, time.Time) (time.Time, error) {
	return func(context.Context, time.Time) (time.Time, error) { return last, nil }
}

// runJobs runs jobs for the duration d, in the fake time of synctest, and waits for their end.
func runJobs(t *testing.T, s Scheduler, d time.Duration, jobs ...Job) {
	t.Helper()
	if s.Gate == nil {
		s.Gate = NewGate(4)
	}
	s.Log = silentLogger()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	s.Run(ctx, nil, jobs)
}

// One run, which starts immediately, makes up for all missed runs.
func TestMissedRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var runs []time.Duration
		runJobs(t, Scheduler{}, 2*time.Hour+time.Minute, Job{
			Key: "dcs/snapshot", Schedule: mustParse(t, "@every 1h"),
			Last: lastRun(start.Add(-5*time.Hour - time.Minute)),
			Run:  func(context.Context, Attempt) error { runs = append(runs, time.Since(start)); return nil },
		})
		if !slices.Equal(runs, []time.Duration{0, time.Hour, 2 * time.Hour}) {
			t.Errorf("runs after %v, want one immediately and then one each hour", runs)
		}
	})
}

// Runs that are longer than the interval do not overlap. Neither an error nor a deadline ends the schedule.
func TestLongRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running, runs atomic.Int32
		var errs []error
		job := Job{
			Key: "dcs/verify", Schedule: mustParse(t, "@every 1m"), Last: lastRun(time.Now()),
			Deadline: 150 * time.Second,
			Run: func(ctx context.Context, _ Attempt) error {
				if running.Add(1) > 1 {
					t.Error("two runs of one job at the same time")
				}
				defer running.Add(-1)
				runs.Add(1)
				<-ctx.Done()
				return context.Cause(ctx)
			},
			Ended: func(_ Attempt, err error, _ bool) { errs = append(errs, err) },
		}
		runJobs(t, Scheduler{}, 10*time.Minute, job)
		if n := runs.Load(); n != 4 {
			t.Errorf("%d runs of 150 s in nine minutes, want 4 without a pause", n)
		}
		const want = "dcs/verify took longer than its deadline of 2m30s"
		if len(errs) != 4 || !errors.Is(errs[0], context.DeadlineExceeded) || !strings.Contains(errs[0].Error(), want) {
			t.Errorf("the runs ended with %v, want %q", errs, want)
		}
	})
}

// Runs with the same key do not overlap if two schedulers share a Gate, as after a reload of the configuration.
func TestSharedGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running, runs atomic.Int32
		job := Job{
			Key: "dcs/snapshot", Schedule: mustParse(t, "@every 1m"),
			Run: func(context.Context, Attempt) error {
				if running.Add(1) > 1 {
					t.Error("two runs with the same key at the same time")
				}
				defer running.Add(-1)
				runs.Add(1)
				time.Sleep(40 * time.Second)
				return nil
			},
		}
		s := Scheduler{Gate: NewGate(4)}
		var wg sync.WaitGroup
		for range 2 {
			wg.Go(func() { runJobs(t, s, 10*time.Minute, job) })
		}
		wg.Wait()
		if runs.Load() < 10 { // so that both schedulers had some
			t.Errorf("%d runs, want at least 10", runs.Load())
		}
	})
}

// The number of simultaneous runs is limited for each class. Otherwise, backups could fill the disk and the network.
func TestClassLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running, highest, runs, others atomic.Int32
		backup := func(context.Context, Attempt) error {
			n := running.Add(1)
			defer running.Add(-1)
			for m := highest.Load(); n > m && !highest.CompareAndSwap(m, n); m = highest.Load() {
			}
			runs.Add(1)
			time.Sleep(time.Minute)
			return nil
		}
		var jobs []Job
		for name := range strings.SplitSeq("abcdefghij", "") {
			jobs = append(jobs, Job{Key: name, Class: "backup", Schedule: mustParse(t, "@every 1h"), Run: backup})
		}
		verify := func(context.Context, Attempt) error {
			time.Sleep(30 * time.Second)
			if running.Load() > 0 {
				others.Add(1)
			}
			return nil
		}
		jobs = append(jobs, Job{Key: "v", Class: "verify", Schedule: mustParse(t, "@every 1h"), Run: verify})
		runJobs(t, Scheduler{Gate: NewGate(3)}, 30*time.Minute, jobs...)
		if highest.Load() != 3 || runs.Load() != 10 || others.Load() != 1 {
			t.Errorf("%d backups, %d at the same time, and %d verifications during backups; want 10, 3, 1",
				runs.Load(), highest.Load(), others.Load())
		}
	})
}

// Limit can change while runs wait. Every waiting run starts later, or gives up without occupying a place.
func TestLimitChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(1)
		var inside, highest, entered atomic.Int32
		enter := func(timeout time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			leave, err := g.Enter(ctx, "backup")
			if err != nil {
				return
			}
			defer leave()
			entered.Add(1)
			highest.Store(max(highest.Load(), inside.Add(1)))
			time.Sleep(time.Minute)
			inside.Add(-1)
		}
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() { enter(time.Hour) })
		}
		for range 5 {
			wg.Go(func() { enter(30 * time.Second) }) // the first run takes longer
		}
		synctest.Wait()
		if inside.Load() > 1 {
			t.Errorf("%d runs, want one", inside.Load())
		}
		time.Sleep(45 * time.Second)
		g.Limit(3)
		synctest.Wait()
		if inside.Load() != 3 {
			t.Errorf("%d runs after the limit was raised to 3", inside.Load())
		}
		g.Limit(1)
		time.Sleep(65 * time.Second)
		highest.Store(0)
		wg.Wait()
		if highest.Load() != 1 || entered.Load() < 8 || inside.Load() != 0 {
			t.Errorf("%d runs started, %d still run, after the limit was lowered at most %d at the same time; "+
				"want at least 8, 0, 1", entered.Load(), inside.Load(), highest.Load())
		}
	})
}

// A failed run is repeated after growing pauses, until the deadline or the next due time.
func TestRetries(t *testing.T) {
	for _, c := range []struct {
		name     string
		every    string
		deadline time.Duration
		fails    int // number of failing attempts
		retry    bool
		want     []time.Duration // starts of the attempts
	}{
		{"until it succeeds", "@every 1h", 0, 3, true,
			[]time.Duration{0, 5 * time.Second, 15 * time.Second, 35 * time.Second}},
		{"until the deadline", "@every 1h", 20 * time.Second, 9, true,
			[]time.Duration{0, 5 * time.Second, 15 * time.Second}},
		{"until the next due time", "@every 30s", 0, 3, true,
			[]time.Duration{0, 5 * time.Second, 15 * time.Second, 30 * time.Second}},
		{"not if Retry returns false", "@every 1h", 0, 9, false, []time.Duration{0}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				var starts []time.Duration
				var again []bool
				var planned time.Time
				runJobs(t, Scheduler{}, 50*time.Second, Job{
					Key: "k", Schedule: mustParse(t, c.every), Deadline: c.deadline,
					Planned: func(at time.Time) { planned = at },
					Run: func(_ context.Context, a Attempt) error {
						starts = append(starts, time.Since(start))
						if a.Number > 1 && !planned.Equal(a.Started) {
							t.Errorf("attempt %d started at %s, but was planned for %s", a.Number, a.Started, planned)
						}
						if len(starts) <= c.fails {
							return errors.New("failed")
						}
						return nil
					},
					Retry: func(error) bool { return c.retry },
					Ended: func(_ Attempt, err error, more bool) { again = append(again, more) },
				})
				if !slices.Equal(starts, c.want) {
					t.Errorf("attempts at %v, want %v", starts, c.want)
				}
				if len(again) != len(starts) || again[0] != (c.retry && c.fails > 0) || again[len(again)-1] {
					t.Errorf("Ended was called with again = %v", again)
				}
			})
		})
	}
}

// If Shared is set, a run is skipped if another replica has recorded it.
func TestSharedJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var records []time.Time
		last := func(_ context.Context, since time.Time) (time.Time, error) {
			mu.Lock()
			defer mu.Unlock()
			if n := len(records); n > 0 && !records[n-1].Before(since) {
				return records[n-1], nil
			}
			return time.Time{}, nil
		}
		var wg sync.WaitGroup
		for i := range 3 {
			wg.Go(func() {
				runJobs(t, Scheduler{}, 61*time.Minute, Job{
					Key: "dcs/verify", Schedule: mustParse(t, "*/10 * * * *"), Last: last,
					Shared: true, Stagger: time.Duration(i*20) * time.Second,
					Run: func(context.Context, Attempt) error {
						mu.Lock()
						records = append(records, time.Now())
						mu.Unlock()
						return nil
					},
				})
			})
		}
		wg.Wait()
		if len(records) != 7 {
			t.Errorf("three replicas ran %d times, want one run for each of 7 due times: %v", len(records), records)
		}
	})
}

// After stop is closed, no run starts, but a running one continues to its end.
func TestStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop, done := make(chan struct{}), make(chan struct{})
		finished := 0
		go func() {
			defer close(done)
			job := Job{Key: "k", Schedule: mustParse(t, "@every 1m"), Run: func(ctx context.Context, _ Attempt) error {
				time.Sleep(10 * time.Minute)
				if ctx.Err() == nil {
					finished++
				}
				return nil
			}}
			Scheduler{Gate: NewGate(1), Log: silentLogger()}.Run(t.Context(), stop, []Job{job})
		}()
		time.Sleep(time.Second)
		close(stop)
		<-done
		if finished != 1 {
			t.Errorf("%d runs finished, want 1", finished)
		}
	})
}

// A trigger starts a job immediately, also without a schedule.
func TestTrigger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trigger := make(chan struct{}, 1)
		runs := 0
		go func() {
			time.Sleep(time.Minute)
			trigger <- struct{}{}
		}()
		job := Job{Key: "k", Trigger: trigger, Run: func(context.Context, Attempt) error { runs++; return nil }}
		runJobs(t, Scheduler{}, time.Hour, job)
		if runs != 1 {
			t.Errorf("%d runs, want 1", runs)
		}
	})
}

// If the wall clock jumps forward, the job becomes due within clockInterval. If the clock is set back, the job does not
// wait until the old time comes again.
func TestClockJumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var jump atomic.Int64
		now := func() time.Time { return time.Now().Add(time.Duration(jump.Load())) }
		var runs atomic.Int32
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			job := Job{
				Key: "dcs/snapshot", Schedule: mustParse(t, "@every 6h"), Last: lastRun(now()),
				Run: func(context.Context, Attempt) error { runs.Add(1); return nil },
			}
			Scheduler{Gate: NewGate(1), Log: silentLogger(), Now: now}.Run(ctx, nil, []Job{job})
		}()
		time.Sleep(time.Minute)
		jump.Store(int64(7 * time.Hour))
		time.Sleep(clockInterval + time.Second)
		if runs.Load() != 1 {
			t.Errorf("%d runs after the clock jumped over the due time, want 1", runs.Load())
		}
		jump.Store(0)
		time.Sleep(6*time.Hour + time.Minute)
		if runs.Load() != 2 {
			t.Errorf("%d runs six hours after the clock was set back, want 2", runs.Load())
		}
		jump.Store(int64(-2 * time.Second)) // a small correction, which must not start a run
		time.Sleep(time.Hour)
		if runs.Load() != 2 {
			t.Errorf("%d runs after a small correction, want 2", runs.Load())
		}
		cancel()
		<-done
	})
}

// When clocks change, no run is skipped: a missing time moves to the change, and a repeated time is due twice.
func TestDaylightSaving(t *testing.T) {
	const halfPastTwo = "CRON_TZ=Europe/Berlin 30 2 * * *"
	for _, c := range []struct {
		name, from, spec string
		want             []string // within two days
	}{
		{"spring", "2026-03-28T12:00:00Z", halfPastTwo, []string{
			"2026-03-29T01:00:00Z", "2026-03-30T00:30:00Z",
		}},
		{"autumn", "2026-10-24T12:00:00Z", halfPastTwo, []string{
			"2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z", "2026-10-26T01:30:00Z",
		}},
		{"UTC", "2026-03-28T12:00:00Z", "30 2 * * *", []string{
			"2026-03-29T02:30:00Z", "2026-03-30T02:30:00Z",
		}},
		{"another zone without a change", "2026-10-24T18:00:00Z", "CRON_TZ=America/New_York 0 */12 * * *", []string{
			"2026-10-25T04:00:00Z", "2026-10-25T16:00:00Z", "2026-10-26T04:00:00Z", "2026-10-26T16:00:00Z",
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ahead := time.Until(at(t, c.from))
				now := func() time.Time { return time.Now().Add(ahead) }
				var runs []string
				runJobs(t, Scheduler{Now: now}, 48*time.Hour-time.Second, Job{
					Key: "dcs/snapshot", Schedule: mustParse(t, c.spec), Last: lastRun(now()),
					Run: func(context.Context, Attempt) error {
						runs = append(runs, now().UTC().Format(time.RFC3339))
						return nil
					},
				})
				if !slices.Equal(runs, c.want) {
					t.Errorf("runs at %v, want %v", runs, c.want)
				}
			})
		})
	}
}

// A job that was put off while the clock was ahead does not wait until that time comes again.
func TestEarlyJobAfterTheClockIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var jump atomic.Int64
		var runs atomic.Int32
		now := func() time.Time { return time.Now().Add(time.Duration(jump.Load())) }
		job := Job{
			Key: "dcs/verify", Schedule: mustParse(t, "@every 6h"), Last: lastRun(now()),
			Early: func(time.Time) bool { return jump.Load() > 0 },
			Run:   func(context.Context, Attempt) error { runs.Add(1); return nil },
		}
		go Scheduler{Gate: NewGate(1), Log: silentLogger(), Now: now}.Run(t.Context(), nil, []Job{job})

		time.Sleep(time.Minute)
		jump.Store(int64(365 * 24 * time.Hour))
		time.Sleep(time.Minute)
		jump.Store(0)
		time.Sleep(6 * time.Hour)
		if runs.Load() != 1 {
			t.Errorf("%d runs in six hours, want 1", runs.Load())
		}
	})
}
