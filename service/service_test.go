package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/schedules"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// journal is an Events that remembers.
type journal struct {
	mu      sync.Mutex
	runs    []string // kind outcome
	started int
	alerts  []string // name, or name over
	states  map[string]runnerState
}

func (j *journal) RunStarted(jobRun) { j.mu.Lock(); defer j.mu.Unlock(); j.started++ }

func (j *journal) RunEnded(r jobRun, res jobResult) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.runs = append(j.runs, string(r.Kind)+" "+string(res.Outcome))
}

func (j *journal) StateChanged(s runnerState) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.states == nil {
		j.states = map[string]runnerState{}
	}
	j.states[s.Cluster] = s
}

func (j *journal) Alerted(a Alert) {
	j.mu.Lock()
	defer j.mu.Unlock()
	text := string(a.Name)
	switch {
	case a.Unseen:
		text += " dropped"
	case a.Over:
		text += " over"
	case a.Quiet:
		text += " quietly"
	case a.Cause != "":
		text += " by " + string(a.Cause)
	}
	j.alerts = append(j.alerts, text)
}

func (*journal) Restored(string, catalog.Run) {}

func (j *journal) count(run string) (n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.runs {
		if r == run {
			n++
		}
	}
	return n
}

func (j *journal) all() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.runs)
}

func (j *journal) begun() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.started
}

func (j *journal) told() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Join(j.alerts, ", ")
}

func (j *journal) state(cluster string) runnerState {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.states[cluster]
}

var (
	errHeld  = errors.New("held")
	errStore = errors.New("store is away")
	errPart  = errors.New("one store is away")
	errOdd   = errors.New("it looks like a mistake")

	errSilent = errors.New("no member answers")
)

func daemonClassify(err error) (Outcome, failureReason) {
	switch {
	case errors.Is(err, errHeld):
		return skipped, held
	case errors.Is(err, errSilent):
		return failed, unreachable
	case errors.Is(err, errPart) && errors.Is(err, storage.ErrDenied):
		return partly, denied
	case errors.Is(err, errPart):
		return partly, storeFailed
	case errors.Is(err, errOdd):
		return failed, unusual
	}
	return failed, storeFailed
}

func memoryRepository(t testing.TB, cluster string) *repository.Repository {
	t.Helper()
	return repositoryOf(t, cluster, repository.Named{Name: "main", Store: memory.New(time.Now)})
}

func repositoryOf(t testing.TB, cluster string, stores ...repository.Named) *repository.Repository {
	t.Helper()
	r, err := repository.New(repository.Options{Cluster: cluster, Stores: stores})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func every(t testing.TB, specs ...string) schedules.Schedule {
	t.Helper()
	s, err := schedules.Parse(specs...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// recorded is work that leaves a record as the real one does.
func recorded(repo *repository.Repository, kind string, work func(ctx context.Context) (JobReport, error)) Work {
	return func(ctx context.Context, _ *slog.Logger, id string) (JobReport, error) {
		started := time.Now().UTC()
		report, err := work(ctx)
		outcome := "ok"
		if err != nil {
			outcome = "failed"
		}
		if ctx.Err() != nil {
			outcome = "cancelled"
		}
		if e := repo.Record(context.WithoutCancel(ctx), catalog.Run{ID: id, Kind: kind, Outcome: outcome,
			Cluster: repo.Cluster(), Started: started}); e != nil {
			return report, e
		}
		return report, err
	}
}

func done(context.Context) (JobReport, error) { return JobReport{}, nil }

// serve runs a service in the background; stop ends it and waits.
func serve(t *testing.T, o serviceOptions, clusters ...clusterJobs) (s *service, j *journal, stop func()) {
	t.Helper()
	j = &journal{}
	o.Events, o.Classify = j, daemonClassify
	if o.AtOnce == 0 {
		o.AtOnce = 4
	}
	s = newService(o)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.Run(ctx, clusters)
	}()
	synctest.Wait()
	return s, j, func() {
		cancel()
		<-ended
	}
}

// Retention follows each backup, and copies follow retention. After downtime one run is made up, not one for each that
// was missed.
func TestChainAndMakingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		c := clusterJobs{Name: "dcs", Repository: repo, Deadline: time.Hour, Jobs: map[Kind]job{
			KindSnapshot: {Schedule: every(t, "0 * * * *"), Record: "backup", Work: recorded(repo, "backup", done)},
			KindExpire:   {After: KindSnapshot, Record: "expire", Work: recorded(repo, "expire", done)},
			KindCopy: {After: KindExpire,
				Work: func(context.Context, *slog.Logger, string) (JobReport, error) { return JobReport{}, nil }},
			KindDrill: {Schedule: every(t, "@monthly")},
		}}
		_, j, stop := serve(t, serviceOptions{}, c)
		time.Sleep(2*time.Hour + time.Minute)
		if s, e, k := j.count("snapshot ok"), j.count("expire ok"), j.count("copy ok"); s != 3 || e != 3 || k != 3 {
			t.Errorf("%d backups, %d retentions, %d copies in two hours; want the first at once and 3 of each", s, e, k)
		}
		if j.told() != NotSupported {
			t.Errorf("alerts %q, want one about the drill", j.told())
		}
		if next := j.state("dcs").Next[KindSnapshot]; !next.Equal(time.Date(2000, 1, 1, 3, 0, 0, 0, time.UTC)) {
			t.Errorf("the next backup is announced for %s", next)
		}
		stop()
		if role := j.state("dcs").Role; role != "" {
			t.Errorf("the role after the end is %q", role)
		}
		time.Sleep(5 * time.Hour) // no one is there
		_, j, stop = serve(t, serviceOptions{}, c)
		time.Sleep(30 * time.Minute)
		if n := j.count("snapshot ok"); n != 1 {
			t.Errorf("%d backups after downtime, want one made up", n)
		}
		stop()
		_, j, stop = serve(t, serviceOptions{}, c) // at once again: nothing is missing
		time.Sleep(20 * time.Minute)
		if n := j.count("snapshot ok"); n != 0 {
			t.Errorf("%d backups after a quick restart, want none before the next hour", n)
		}
		stop()
	})
}

// stored makes a backup exist.
func stored(ctx context.Context, repo *repository.Repository) error {
	now := time.Now()
	up, err := repo.Begin(ctx, catalog.NewSnapshot("l0123456789a", now, 7, false))
	if err != nil {
		return err
	}
	if _, err := up.Data(ctx,
		func(context.Context) (io.ReadCloser, error) {
			return io.NopCloser(strings.NewReader("db")),
				nil
		}); err != nil {
		return err
	}
	_, err = up.Commit(ctx, catalog.Manifest{Revision: 7, Source: catalog.SourceLive, Version: "test",
		ClusterID: "aaaaaaaaaaaaaaaa", RaftTerm: 2})
	return err
}

func TestNextBackupIsLoggedIfItIsAhead(t *testing.T) {
	for spec, want := range map[string]int{"0 * * * *": 1, "@every 30s": 0} {
		synctest.Test(t, func(t *testing.T) {
			repo := memoryRepository(t, "dcs")
			c := clusterJobs{Name: "dcs", Repository: repo, Deadline: time.Hour, Jobs: map[Kind]job{
				KindSnapshot: {Schedule: every(t, spec), Record: "backup", Work: recorded(repo, "backup", done)}}}

			var log strings.Builder
			_, _, stop := serve(t, serviceOptions{Log: slog.New(slog.NewTextHandler(&log, nil))}, c)
			time.Sleep(10 * time.Minute)
			stop()

			if got := strings.Count(log.String(), "the next scheduled backup is in"); got != want {
				t.Errorf("%s: %d lines, want %d:\n%s", spec, got, want, &log)
			}
		})
	}
}

// Retention that looks like a mistake is reported at once, is not tried again, and does not keep copies from other
// stores.
func TestUnusualRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clusterJobs{Name: "dcs", Repository: memoryRepository(t, "dcs"), Deadline: time.Hour, Jobs: map[Kind]job{
			KindSnapshot: {Schedule: every(t, "0 * * * *"),
				Work: func(context.Context, *slog.Logger, string) (JobReport, error) { return JobReport{}, nil }},
			KindExpire: {After: KindSnapshot,
				Work: func(context.Context, *slog.Logger, string) (JobReport, error) { return JobReport{}, errOdd }},
			KindCopy: {After: KindExpire,
				Work: func(context.Context, *slog.Logger, string) (JobReport, error) { return JobReport{}, nil }},
		}}
		_, j, stop := serve(t, serviceOptions{}, c)
		defer stop()
		time.Sleep(30 * time.Minute)
		if n, copied := j.count("expire failed"), j.count("copy ok"); n != 1 || copied != 1 ||
			!strings.Contains(j.told(), "expire_failed") {
			t.Errorf("%d attempts, %d runs that copy, alerts %q; want one of each", n, copied, j.told())
		}
	})
}

// A job that reads backups waits for the first one, and after downtime for the one that is made up; but not for a
// cluster that is down, nor for backups that take longer than their interval.
func TestDrillsWaitForTheBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		var down atomic.Bool
		var takes atomic.Int64
		c := clusterJobs{Name: "dcs", Repository: repo, Jobs: map[Kind]job{
			KindDrill: {Schedule: every(t, "0 9 1 */3 *"), Record: "drill", Work: recorded(repo, "drill", done)},
			KindSnapshot: {Schedule: every(t, "*/20 * * * *"), Record: "backup",
				Work: recorded(repo, "backup", func(ctx context.Context) (JobReport, error) {
					time.Sleep(time.Duration(takes.Load()))
					if down.Load() {
						return JobReport{}, errStore
					}
					return JobReport{}, stored(ctx, repo)
				})},
		}}
		down.Store(true)
		takes.Store(int64(3 * time.Minute))
		_, j, stop := serve(t, serviceOptions{}, c)
		time.Sleep(time.Hour)
		if next := j.state("dcs").Next[KindDrill]; slices.Contains(j.all(), "drill ok") || next.Before(time.Now()) ||
			next.After(time.Now().Add(time.Minute)) {
			t.Errorf("without any backup: %q, the drill is planned for %s; want it soon", j.all(), next)
		}
		down.Store(false)
		time.Sleep(30 * time.Minute)
		if runs := j.all(); j.count("drill ok") != 1 ||
			slices.Index(runs, "drill ok") != slices.Index(runs, "snapshot ok")+1 {
			t.Errorf("%q, want a drill after the first backup", runs)
		}
		stop()

		c.Jobs[KindDrill] = job{Schedule: every(t, "@every 1h"), Record: "drill", Work: recorded(repo, "drill", done)}
		for _, test := range []struct {
			name  string
			down  bool
			takes time.Duration
			want  []string
		}{
			{"after downtime", false, 3 * time.Minute, []string{"snapshot ok", "drill ok"}},
			{"the cluster is down", true, 3 * time.Minute, []string{"snapshot failed", "drill ok"}},
			{"backups take longer than their interval", false, 25 * time.Minute, []string{"snapshot ok", "drill ok"}},
		} {
			time.Sleep(100 * time.Minute)
			down.Store(test.down)
			takes.Store(int64(test.takes))
			_, j, stop := serve(t, serviceOptions{}, c)
			time.Sleep(test.takes + time.Minute)
			if !slices.Equal(j.all(), test.want) {
				t.Errorf("%s: %q, want %q", test.name, j.all(), test.want)
			}
			stop()
		}
	})
}

// A failing run is tried again, is reported when it keeps failing, and so is its recovery. Another store's outage does
// not make it fail.
func TestFailuresAreToldAndTheirEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		var result atomic.Pointer[error]
		now := func(err error) { result.Store(&err) }
		c := clusterJobs{Name: "dcs", Repository: repo, Deadline: time.Hour, Jobs: map[Kind]job{
			KindSnapshot: {Schedule: every(t, "*/10 * * * *"), Record: "backup",
				Work: recorded(repo, "backup", func(context.Context) (JobReport, error) {
					return JobReport{}, *result.Load()
				})}}}
		now(errStore)
		_, j, stop := serve(t, serviceOptions{}, c)
		defer stop()
		time.Sleep(9 * time.Second) // two attempts
		if j.told() != "" || j.count("snapshot failed") != 2 {
			t.Errorf("after two attempts: %q, %v", j.told(), j.all())
		}
		time.Sleep(20 * time.Minute)
		if j.told() != "snapshot_failed" {
			t.Errorf("after twenty minutes: %q, want one alert however many attempts failed", j.told())
		}
		now(errPart)
		time.Sleep(10 * time.Minute)
		now(errHeld)
		time.Sleep(10 * time.Minute)
		now(nil)
		time.Sleep(10 * time.Minute)
		if want := "snapshot_failed, snapshot_failed over, snapshot_partly, snapshot_partly over"; j.told() != want {
			t.Errorf("told %q, want %q", j.told(), want)
		}
		if j.count("snapshot skipped") != 1 {
			t.Errorf("runs %v, want one that a restore held up, without a second attempt", j.all())
		}
	})
}

// A drill that missed an objective is done in every store: the alert reports what was missed, until a drill that meets
// it.
func TestAMissedObjectiveIsToldAsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		if err := stored(t.Context(), repo); err != nil {
			t.Fatal(err)
		}
		missed := fmt.Errorf("%w: RPO is 2 h", errPart)
		s, j, stop := serve(t, serviceOptions{},
			clusterJobs{Name: "dcs", Repository: repo,
				Jobs: map[Kind]job{KindDrill: {Schedule: every(t, "@every 1h"), Record: "drill",
					Work: recorded(repo, "drill",
						func(context.Context) (r JobReport, err error) { err, missed = missed, nil; return r, err })}}})
		defer stop()
		time.Sleep(time.Minute)
		if open := s.problems.list("dcs"); len(open) != 1 || open[0].Name != "drill_partly" ||
			!strings.Contains(open[0].What, "missed an objective") ||
			strings.Contains(open[0].What+open[0].Advice, "store;") {
			t.Errorf("alerts %+v", open)
		}
		time.Sleep(time.Hour)
		if j.told() != "drill_partly, drill_partly over" {
			t.Errorf("told %q", j.told())
		}
	})
}

// A backup that exists is reported as one, also when its deadline ends while copies and records are made.
func TestABackupThatExistsIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clusterJobs{Name: "dcs", Repository: memoryRepository(t, "dcs"), Deadline: time.Minute,
			Jobs: map[Kind]job{KindSnapshot: {Schedule: every(t, "@hourly"),
				Work: func(ctx context.Context, _ *slog.Logger, _ string) (JobReport, error) {
					<-ctx.Done()
					return JobReport{Backup: "b1"}, fmt.Errorf("%w: %w", errPart, ctx.Err())
				}}}}
		_, j, stop := serve(t, serviceOptions{}, c)
		defer stop()
		time.Sleep(2 * time.Minute)
		if !slices.Equal(j.all(), []string{"snapshot partly"}) || j.told() != "snapshot_partly" {
			t.Errorf("runs %v, told %q", j.all(), j.told())
		}
	})
}

// What a backup brought to light stays reported for a day, though the next one is clean, and though another replica
// leads by then.
func TestSuspiciousBackupsStayReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		reports := []JobReport{{Backup: "b1", Alerts: []string{"the key count fell by half"}}, {Backup: "b2"},
			{Backup: "b3", Alerts: []string{"the key count fell by half"}}}
		c := clusterJobs{Name: "dcs", Repository: repo,
			Jobs: map[Kind]job{KindSnapshot: {Schedule: every(t, "0 * * * *"), Record: "backup",
				Work: recorded(repo, "backup", func(context.Context) (r JobReport, err error) {
					if len(reports) > 0 {
						r, reports = reports[0], reports[1:]
					}
					return r, nil
				})}}}
		s, j, stop := serve(t, serviceOptions{}, c)
		time.Sleep(12 * time.Hour)
		if open := s.problems.list("dcs"); len(open) != 1 || open[0].Name != SuspiciousBackup ||
			!strings.Contains(open[0].What, "b1: the key count fell") || j.told() != suspiciousLine {
			t.Errorf("after twelve hours %+v is open, told %q", open, j.told())
		}
		stop()
		s, j, stop = serve(t, serviceOptions{}, c)
		defer stop()
		time.Sleep(time.Second)
		if open := s.problems.list("dcs"); len(open) != 1 || open[0].Name != SuspiciousBackup ||
			!strings.Contains(open[0].What, "b1: the key count fell") {
			t.Errorf("the next leader reports %+v", open)
		}
		time.Sleep(13 * time.Hour) // since the first, and not since the last that showed it
		if j.told() != suspiciousLine {
			t.Errorf("a day after the first: %q", j.told())
		}
		time.Sleep(3 * time.Hour)
		if j.told() != suspiciousLine+", "+SuspiciousBackup+" over" {
			t.Errorf("a day after the last: %q", j.told())
		}
	})
}

// other replicas read the record, and have other configuration files.
func TestRecordOfDoubtsLacksTheOptionsOfTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const own, portable = "see requorum -c own.yaml check dcs", "see requorum check dcs"
		repo := memoryRepository(t, "dcs")
		work := recorded(repo, "backup", func(context.Context) (JobReport, error) {
			return JobReport{Backup: "b1", Alerts: []string{own}, PortableAlerts: []string{portable}}, nil
		})
		s, _, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: repo,
			Jobs: map[Kind]job{KindSnapshot: {Schedule: every(t, "0 * * * *"), Record: "backup", Work: work}}})
		defer stop()
		time.Sleep(10 * time.Minute) // the service reads its record again

		records, err := repo.Doubts(t.Context(), time.Time{})
		if err != nil || len(records) != 1 || !strings.Contains(string(records[0].Detail), portable) {
			t.Errorf("the records are %+v, %v", records, err)
		}
		if alerts := s.problems.list("dcs"); len(alerts) != 1 || alerts[0].What != "backup b1: "+own {
			t.Errorf("the alerts are %+v", alerts)
		}
	})
}

// The report of a suspicious backup advises a restore, so it ends with that restore.
func TestRestoreEndsSuspicion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		work := recorded(repo, "backup", func(context.Context) (JobReport, error) {
			return JobReport{Backup: "b1", Alerts: []string{"the cluster was started empty"}}, nil
		})
		_, j, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: repo,
			Jobs: map[Kind]job{KindSnapshot: {Schedule: every(t, "0 * * * *"), Record: "backup", Work: work}}})
		defer stop()
		time.Sleep(3 * time.Minute)
		restore := catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: catalog.RestoreRecords, Outcome: "ok",
			Cluster: "dcs", Started: time.Now(), Ended: time.Now(), Seen: &catalog.Seen{}}
		if err := repo.Record(t.Context(), restore); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		if want := suspiciousLine + ", " + SuspiciousBackup + " over"; j.told() != want {
			t.Errorf("it has reported %q, want %q", j.told(), want)
		}
	})
}

// A backup between the two calls of restore --data-dir alerts no one, unless the second call is left out.
func TestRestoreHasTimeToBeRecorded(t *testing.T) {
	for _, isRecorded := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			repo := memoryRepository(t, "dcs")
			work := recorded(repo, "backup", func(context.Context) (JobReport, error) {
				return JobReport{Backup: "b1", Alerts: []string{message.UnrecordedRestore}}, nil
			})
			_, j, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: repo,
				Jobs: map[Kind]job{KindSnapshot: {Schedule: every(t, "0 * * * *"), Record: "backup", Work: work}}})
			defer stop()

			time.Sleep(timeToRecord - 2*time.Minute)
			if j.told() != "" {
				t.Errorf("before the time is up, it has reported %q", j.told())
			}

			want := suspiciousLine
			if isRecorded {
				want = ""
				restore := catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: catalog.RestoreRecords, Outcome: "ok",
					Cluster: "dcs", Started: time.Now(), Ended: time.Now(), Seen: &catalog.Seen{}}
				if err := repo.Record(t.Context(), restore); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(5 * time.Minute)
			if j.told() != want {
				t.Errorf("it has reported %q, want %q", j.told(), want)
			}
		})
	}
}

// Someone who acknowledges a suspicious backup ends the report within minutes, also after a new start, and until
// another backup shows the same.
func TestSuspiciousBackupIsAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		backups := 0
		c := clusterJobs{Name: "dcs", Repository: repo,
			Jobs: map[Kind]job{KindSnapshot: {Schedule: every(t, "0 * * * *"), Record: "backup",
				Work: recorded(repo, "backup", func(context.Context) (JobReport, error) {
					backups++
					r := JobReport{Backup: fmt.Sprintf("b%d", backups)}
					if backups == 1 || backups == 5 {
						r.Alerts = []string{"the key count fell by half"}
					}
					return r, nil
				})}}}
		s, j, stop := serve(t, serviceOptions{}, c)
		time.Sleep(10 * time.Minute)
		if open := s.problems.list("dcs"); len(open) != 1 ||
			!strings.HasSuffix(open[0].Advice, "requorum runs acknowledge dcs b1") {
			t.Fatalf("of the suspicious backup it reports %+v", open)
		}
		records, err := repo.Doubts(t.Context(), time.Time{})
		if err != nil || len(records) != 1 || records[0].Snapshot != "b1" {
			t.Fatalf("recorded are %+v, %v", records, err)
		}
		if err := repo.Acknowledge(t.Context(), records[0], catalog.Acknowledgement{Time: time.Now()}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		if want := suspiciousLine + ", " + SuspiciousBackup + " over"; j.told() != want {
			t.Errorf("two minutes after somebody acknowledged it told %q, want %q", j.told(), want)
		}
		stop()
		s, j, stop = serve(t, serviceOptions{}, c)
		defer stop()
		time.Sleep(time.Hour)
		if j.told() != "" {
			t.Errorf("after a new start told %q", j.told())
		}
		time.Sleep(3 * time.Hour)
		if open := s.problems.list("dcs"); len(open) != 1 || !strings.Contains(open[0].What, "b5") {
			t.Errorf("when another backup shows the same, %+v", open)
		}
	})
}

// A reload applies at once and stops no run; the run's kind is not run twice meanwhile.
func TestReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		var running, most, finished atomic.Int32
		slow := func(ctx context.Context) (JobReport, error) {
			most.Store(max(most.Load(), running.Add(1)))
			defer running.Add(-1)
			select {
			case <-ctx.Done():
				return JobReport{}, ctx.Err()
			case <-time.After(30 * time.Minute):
				finished.Add(1)
				return JobReport{}, nil
			}
		}
		with := func(settings, cron string) clusterJobs {
			return clusterJobs{Name: "dcs", Settings: settings, Repository: repo, Jobs: map[Kind]job{
				KindExpire: {Schedule: every(t, cron), Record: "expire", Work: recorded(repo, "expire", slow)}}}
		}
		s, j, stop := serve(t, serviceOptions{}, with("1", "0 */6 * * *"))
		time.Sleep(time.Minute)
		s.Apply([]clusterJobs{with("2", "0 * * * *")})
		synctest.Wait()
		if next := j.state("dcs").Next[KindExpire]; running.Load() != 1 || next.Hour() != 0 && next.Hour() != 1 {
			t.Errorf("after the reload %d runs, the next planned for %s", running.Load(), next)
		}
		time.Sleep(2*time.Hour + 10*time.Minute)
		if most.Load() != 1 || finished.Load() < 2 {
			t.Errorf("%d runs at once at most, %d finished; want the old run finished and the new schedule followed",
				most.Load(), finished.Load())
		}
		s.Apply(nil)
		before := finished.Load()
		time.Sleep(3 * time.Hour)
		if len(s.sorted()) != 0 || finished.Load() > before+1 || running.Load() != 0 {
			t.Errorf("a cluster that is gone is still served: %d runs", finished.Load()-before)
		}
		stop()
	})
}

// A cluster that a reload takes out of the configuration is reported for a day, or until it is back. Its problems are
// not called recovered.
func TestRemovedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var both []clusterJobs
		for _, name := range []string{"dcs", "lab"} {
			both = append(both, clusterJobs{Name: name, Repository: memoryRepository(t, name),
				Judge: func(time.Time, Stored) []message.Finding {
					return []message.Finding{{Name: "rpo", Severity: message.Critical, What: "there is no backup"}}
				}})
		}
		s, j, stop := serve(t, serviceOptions{}, both...)
		s.Apply(both[1:])
		time.Sleep(time.Minute)
		if open := s.problems.list(""); len(open) != 2 || open[0].Name != ClusterRemoved ||
			!strings.HasPrefix(open[0].What, "no more backups of dcs: ") || j.told() != "rpo, rpo, cluster_removed" {
			t.Errorf("after a reload without dcs %+v is open, told %q", open, j.told())
		}
		s.Apply(both)
		time.Sleep(time.Minute)
		if !strings.HasSuffix(j.told(), "cluster_removed over, rpo") {
			t.Errorf("when dcs is back, told %q", j.told())
		}
		s.Apply(both[:1])
		time.Sleep(25 * time.Hour)
		if !strings.HasSuffix(j.told(), "cluster_removed, cluster_removed dropped") {
			t.Errorf("a day after lab was removed, told %q", j.told())
		}
		before := j.told()
		stop()
		if j.told() != before {
			t.Errorf("stopping changed what was told from %q to %q", before, j.told())
		}
	})
}

// A cluster can return to the configuration while a run of before its removal has not ended. The end of this run
// removes none of the problems that were reported since.
func TestReturnedClusterKeepsProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		slow := func(context.Context) (JobReport, error) {
			time.Sleep(time.Hour)
			return JobReport{}, nil
		}
		suspicious := func(context.Context) (JobReport, error) {
			return JobReport{Backup: "b1", Alerts: []string{"the key count fell by half"}}, nil
		}
		with := func(settings string, kind Kind, record string, work func(context.Context) (JobReport,
			error)) clusterJobs {
			return clusterJobs{Name: "dcs", Settings: settings, Repository: repo, Jobs: map[Kind]job{
				kind: {Schedule: every(t, "@daily"), Record: record, Work: recorded(repo, record, work)}}}
		}
		s, j, stop := serve(t, serviceOptions{}, with("1", KindExpire, "expire", slow))
		defer stop()
		time.Sleep(time.Minute)
		s.Apply(nil)
		time.Sleep(time.Minute)
		s.Apply([]clusterJobs{with("2", KindSnapshot, "backup", suspicious)})
		time.Sleep(2 * time.Hour)
		if j.count("expire ok") != 1 {
			t.Fatalf("runs %v, want the old one to its end", j.all())
		}
		if open := s.problems.list("dcs"); len(open) != 1 || open[0].Name != SuspiciousBackup {
			t.Errorf("after the old run ended, %+v is open", open)
		}
		if want := "cluster_removed, cluster_removed over, " + suspiciousLine; j.told() != want {
			t.Errorf("reported %q, want %q", j.told(), want)
		}
	})
}

// SIGTERM: what runs may end, within the grace time, and is undone after it.
func TestStopping(t *testing.T) {
	for _, c := range []struct {
		name  string
		takes time.Duration
		after time.Duration
		want  string
		grace time.Duration // after a reload
	}{
		{"a run that ends in time is finished", 20 * time.Second, 20 * time.Second, "snapshot ok", 0},
		{"one that does not is stopped", time.Hour, 30 * time.Second, "snapshot stopped", 0},
		{"after a reload that asks for more time it is finished", time.Hour, time.Hour, "snapshot ok",
			2 * time.Hour},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				repo := memoryRepository(t, "dcs")
				s, j, stop := serve(t, serviceOptions{Grace: 30 * time.Second}, clusterJobs{Name: "dcs", Repository: repo,
					Jobs: map[Kind]job{
						KindSnapshot: {Schedule: every(t, "@hourly"),
							Work: func(ctx context.Context, _ *slog.Logger, _ string) (JobReport, error) {
								select {
								case <-ctx.Done():
									return JobReport{}, context.Cause(ctx)
								case <-time.After(c.takes):
									return JobReport{}, nil
								}
							}},
						KindExpire: {After: KindSnapshot,
							Work: func(context.Context, *slog.Logger, string) (JobReport, error) {
								return JobReport{}, nil
							}}}})
				if c.grace > 0 {
					s.Limit(4, c.grace)
				}
				start := time.Now()
				stop()
				if took := time.Since(start); took != c.after || !slices.Equal(j.all(), []string{c.want}) {
					t.Errorf("stopped after %s with %v, want %s with %s and nothing more", took, j.all(),
						c.after, c.want)
				}
				if j.told() != "" {
					t.Errorf("stopping raised %q", j.told())
				}
			})
		})
	}
}

// eye is a Watcher of what the test shows it.
type eye struct {
	mu        sync.Mutex
	revision  int64
	problems  []message.Finding
	undecided func(message.Code) bool
	down      bool
}

func (e *eye) Observe(context.Context) (Observation, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.revision++
	seen := &catalog.Seen{ClusterID: "00000000000000aa", Revision: e.revision, RaftTerm: 2, Time: time.Now().UTC()}
	return Observation{Seen: seen, Problems: e.problems, Undecided: e.undecided, Down: e.down}, nil
}

// A restore must know the highest revision that the cluster ever showed, so it is recorded each hour, once, whichever
// replica leads.
func TestWatching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		e := &eye{problems: []message.Finding{{Name: "quorum", Severity: message.Critical, What: "one more and it is gone"}}}
		var closed atomic.Int32
		c := clusterJobs{Name: "dcs", Repository: repo, Interval: 15 * time.Second, Timeout: time.Minute,
			Watch: func(Observation) (Watcher, func(), error) { return e, func() { closed.Add(1) }, nil },
			Judge: func(_ time.Time, s Stored) []message.Finding {
				if len(s.Snaps) == 0 {
					return []message.Finding{{Name: "rpo", Severity: message.Critical, What: "there is no backup"}}
				}
				return nil
			}}
		_, j, stop := serve(t, serviceOptions{}, c)
		time.Sleep(time.Hour + time.Minute)
		e.mu.Lock()
		e.problems = nil
		e.mu.Unlock()
		time.Sleep(time.Hour)
		stop()
		_, _, stop = serve(t, serviceOptions{}, c)
		time.Sleep(30 * time.Second)
		stop()
		runs, err := repo.Runs(t.Context(), time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		var revisions []int64
		for _, r := range runs {
			revisions = append(revisions, r.Seen.Revision)
		}
		// 240 looks an hour, the first of them not a whole interval before the second.
		if len(revisions) != 3 || revisions[0] != 1 || revisions[1] < 240 || revisions[1] > 242 ||
			revisions[2]-revisions[1] != 240 {
			t.Errorf("recorded revisions %v, want those of each hour, and none for a quick restart", revisions)
		}
		if told := j.told(); !strings.Contains(told, "quorum") || !strings.HasSuffix(told, "quorum over") ||
			!strings.Contains(told, "rpo") {
			t.Errorf("told %q", told)
		}
		if closed.Load() != 2 {
			t.Errorf("%d watchers were closed, want both", closed.Load())
		}
	})
}

// A cluster that cannot be watched now, since a certificate is missing, is watched when it can be.
func TestWatchingBeginsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tries atomic.Int32
		_, j, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: memoryRepository(t, "dcs"),
			Interval: 15 * time.Second, Timeout: time.Minute,
			Watch: func(Observation) (Watcher, func(), error) {
				if tries.Add(1) <= 3 {
					return nil, nil, errors.New("backup.pem is not there")
				}
				return &eye{problems: []message.Finding{{Name: "quorum", Severity: message.Critical, What: "gone"}}}, func() {}, nil
			}})
		defer stop()
		time.Sleep(time.Minute)
		if j.told() != "access, access over, quorum" || tries.Load() != 4 {
			t.Errorf("told %q after %d tries", j.told(), tries.Load())
		}
	})
}

// election is an Elector whose roles the test deals out.
type election struct {
	roles chan schedules.Term
	ctxs  chan context.Context
}

func (e *election) Run(ctx context.Context) { <-ctx.Done() }

func (e *election) Follow(ctx context.Context, _ string, work func(context.Context, schedules.Term)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case term := <-e.roles:
			under := <-e.ctxs
			both, cancel := context.WithCancelCause(ctx)
			context.AfterFunc(under, func() { cancel(context.Cause(under)) })
			wg.Go(func() { work(both, term) })
		}
	}
}

func (e *election) Stagger(string, time.Duration) time.Duration { return time.Minute }
func (e *election) Connected() (bool, int)                      { return true, 3 }

// outage is an Elector whose coordination etcd is gone while down is set.
type outage struct {
	election
	down  *atomic.Bool
	delay time.Duration
}

func (o *outage) Stagger(string, time.Duration) time.Duration { return o.delay }
func (o *outage) Connected() (bool, int)                      { return !o.down.Load(), 3 }

// Without the coordination etcd all replicas report that, and one of them notifies people; so it is at the next outage.
func TestCoordinationOutageIsOneWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		var down atomic.Bool
		var replicas []*journal
		for i := range 3 {
			s, j, stop := serve(t, serviceOptions{Elector: &outage{down: &down, delay: time.Duration(i) * 20 * time.Second}},
				clusterJobs{Name: "dcs", Repository: repo})
			defer stop()
			replicas = append(replicas, j)
			defer func() {
				if open := s.problems.list(""); len(open) != 1 || open[0].Name != Coordination ||
					open[0].Severity != message.Warning {
					t.Errorf("replica %d reports %+v", i, open)
				}
			}()
		}
		for range 2 {
			down.Store(false)
			time.Sleep(30 * time.Second)
			down.Store(true)
			time.Sleep(time.Hour)
		}
		first, others := "coordination, coordination over, coordination",
			"coordination quietly, coordination over, coordination quietly"
		if replicas[0].told() != first || replicas[1].told() != others || replicas[2].told() != others {
			t.Errorf("told %q, %q and %q", replicas[0].told(), replicas[1].told(), replicas[2].told())
		}
	})
}

// A follower does nothing; a leader whose lease is lost is stopped in the middle; an orphan leaves out what is
// recorded.
func TestRoles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		e := &election{roles: make(chan schedules.Term), ctxs: make(chan context.Context)}
		c := clusterJobs{Name: "dcs", Repository: repo,
			Jobs: map[Kind]job{KindSnapshot: {Schedule: every(t, "*/10 * * * *"), Record: "backup",
				Work: recorded(repo, "backup", func(ctx context.Context) (JobReport, error) {
					select {
					case <-ctx.Done():
						return JobReport{}, ctx.Err()
					case <-time.After(2 * time.Minute):
						return JobReport{}, nil
					}
				})}}}
		_, j, stop := serve(t, serviceOptions{Elector: e}, c)
		defer stop()
		time.Sleep(time.Hour)
		if len(j.all()) != 0 || j.state("dcs").Role != Follower {
			t.Errorf("a follower ran %v as %s", j.all(), j.state("dcs").Role)
		}
		lease, lose := context.WithCancelCause(t.Context())
		e.roles <- schedules.Term{Yield: make(chan struct{})}
		e.ctxs <- lease
		time.Sleep(time.Minute) // in the middle of the run that is made up
		if j.state("dcs").Role != Leader || j.begun() != 1 {
			t.Errorf("role %s, %d runs begun", j.state("dcs").Role, j.begun())
		}
		lose(schedules.ErrLeaseLost)
		synctest.Wait()
		if j.count("snapshot stopped") != 1 || j.state("dcs").Role != Follower {
			t.Errorf("after the lease is lost: %v as %s", j.all(), j.state("dcs").Role)
		}
		time.Sleep(8 * time.Minute)
		another := func() {
			if err := repo.Record(t.Context(), catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: "backup",
				Outcome: "ok",
				Cluster: "dcs", Started: time.Now().UTC()}); err != nil {
				t.Fatal(err)
			}
		}
		another() // 01:09
		yield := make(chan struct{})
		e.roles <- schedules.Term{Orphan: true, Yield: yield}
		e.ctxs <- t.Context()
		time.Sleep(90 * time.Second)
		another() // 01:10:30: before this one's turn at 01:11
		time.Sleep(9 * time.Minute)
		if j.begun() != 1 {
			t.Errorf("the orphan ran what another has recorded: %v", j.all())
		}
		time.Sleep(5 * time.Minute)
		if j.count("snapshot ok") != 1 {
			t.Errorf("the orphan did not run what nobody has recorded: %v", j.all())
		}
		close(yield)
		synctest.Wait()
		if j.state("dcs").Role != Follower {
			t.Errorf("role %s after yielding", j.state("dcs").Role)
		}
	})
}

// What a replica finds out too late, when another leads already, it keeps to itself: two would contradict each other.
func TestNothingIsToldAfterTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := storagetest.Break(memory.New(time.Now),
			storagetest.Faults{List: func(string, string) error { time.Sleep(10 * time.Second); return nil }})
		repo := repositoryOf(t, "dcs", repository.Named{Name: "main", Store: slow})
		e := &election{roles: make(chan schedules.Term), ctxs: make(chan context.Context)}
		_, j, stop := serve(t, serviceOptions{Elector: e}, clusterJobs{Name: "dcs", Repository: repo,
			Judge: func(time.Time, Stored) []message.Finding {
				return []message.Finding{{Name: "rpo", Severity: message.Critical, What: "there is no backup"}}
			}})
		defer stop()
		yield := make(chan struct{})
		e.roles <- schedules.Term{Yield: yield}
		e.ctxs <- t.Context()
		time.Sleep(time.Second)
		close(yield)
		time.Sleep(time.Minute)
		if s := j.state("dcs"); s.Role != Follower || s.Stored != nil || j.told() != "" {
			t.Errorf("after its term a replica tells of %+v, %q", s, j.told())
		}
	})
}

// A demanded backup runs beside no other of its cluster.
func TestDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clusterJobs{Name: "dcs", Repository: memoryRepository(t, "dcs"),
			Jobs: map[Kind]job{KindSnapshot: {Work: func(context.Context, *slog.Logger, string) (JobReport, error) {
				time.Sleep(time.Minute)
				return JobReport{}, nil
			}}}}
		s, j, stop := serve(t, serviceOptions{Grace: time.Hour}, c)
		if err := s.Demand("dcs"); err != nil {
			t.Fatal(err)
		}
		if err := s.Demand("dcs"); !errors.Is(err, errBusy) {
			t.Errorf("a second one at once: %v", err)
		}
		if err := s.Demand("other"); !errors.Is(err, errNoCluster) {
			t.Errorf("an unknown cluster: %v", err)
		}
		time.Sleep(2 * time.Minute)
		if err := s.Demand("dcs"); err != nil {
			t.Error(err)
		}
		stop()
		if got := fmt.Sprint(j.all()); got != "[snapshot ok snapshot ok]" {
			t.Errorf("runs %s", got)
		}
		if err := s.Demand("dcs"); !errors.Is(err, errStopping) && !errors.Is(err, errNoCluster) {
			t.Errorf("after the end: %v", err)
		}
	})
}

// suspiciousLine is how the journal shows a suspicious backup, with its possible cause.
const suspiciousLine = SuspiciousBackup + " by " + string(check.ProblemWentBack)
