package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// aged judges as the real one does: a backup older than ten minutes is a problem, and an unknown age is not.
func aged(now time.Time, s Stored) []message.Finding {
	var all []message.Finding
	good := slices.DeleteFunc(slices.Clone(s.Snaps), catalog.Snapshot.Failed)
	if n := len(good); n == 0 && s.Complete || n > 0 && now.Sub(good[n-1].Time) > 10*time.Minute {
		all = append(all, message.Finding{Name: "rpo", Severity: message.Critical, What: "too old"})
	}
	if s.Drill == nil && s.LastDrillErr == nil {
		all = append(all, message.Finding{Name: "drill_age", Severity: message.Warning, What: "none"})
	}
	if len(s.Holds) > 0 {
		all = append(all, message.Finding{Name: "held", Severity: message.Warning, What: "a restore"})
	}
	return all
}

// An objective that is missed is reported though no run ends, since a store hangs; an open problem is not closed when
// the store cannot be read.
func TestObjectivesWhileAStoreIsAway(t *testing.T) {
	for _, tc := range []struct {
		name string
		away func() error
		want string
	}{
		{"it hangs", func() error { time.Sleep(time.Hour); return errStore }, "drill_age, rpo"},
		{"it refuses", func() error { return errStore }, "drill_age, stores, rpo"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var broken atomic.Bool
				inner := memory.New(time.Now)
				store := storagetest.Break(inner, storagetest.Faults{List: func(string, string) error {
					if broken.Load() {
						return tc.away()
					}
					return nil
				}})
				repo := repositoryOf(t, "dcs", repository.Named{Name: "main", Store: store},
					repository.Named{Name: "other", Store: memory.New(time.Now)})
				if err := stored(t.Context(), repo); err != nil {
					t.Fatal(err)
				}
				snap, _, err := history.Load(t.Context(), repo).Find("latest", time.Now())
				if err != nil {
					t.Fatal(err)
				}
				c := clusterJobs{Name: "dcs", Repository: repo, Judge: aged,
					Drilled: func(context.Context) (*LastDrill, error) {
						if broken.Load() {
							return nil, errors.Join(errStore, tc.away())
						}
						return nil, nil
					}}
				s, j, stop := serve(t, serviceOptions{}, c)
				defer stop()
				time.Sleep(time.Minute)
				if j.told() != "drill_age" {
					t.Fatalf("in peace told %q", j.told())
				}
				broken.Store(true)
				time.Sleep(13 * time.Minute)
				if j.told() != tc.want {
					t.Errorf("thirteen minutes after the last backup, while the store is away, told %q", j.told())
				}
				time.Sleep(time.Hour)
				if j.told() != tc.want {
					t.Errorf("an hour later told %q", j.told())
				}
				if now := s.states()[0]; now.Backups == nil || *now.Backups != 1 || now.Newest != snap.ID {
					t.Errorf("of the backups that were seen it shows %+v", now)
				}
			})
		})
	}
}

// That there is no backup is no problem while the first one is under way, but as soon as that has failed.
func TestFirstBackupIsAwaited(t *testing.T) {
	for _, fails := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			repo := memoryRepository(t, "dcs")
			work := func(ctx context.Context, _ *slog.Logger, _ string) (JobReport, error) {
				if time.Sleep(2 * firstBaseTime); fails {
					return JobReport{}, errOdd
				}
				return JobReport{Backup: "b1"}, stored(ctx, repo)
			}
			_, j, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: repo, Judge: aged,
				Jobs: map[Kind]job{KindSnapshot: {Schedule: every(t, "@daily"), Work: work}}})
			defer stop()

			time.Sleep(2*firstBaseTime - time.Second)
			if strings.Contains(j.told(), "rpo") {
				t.Errorf("during the first backup, it reported %q", j.told())
			}
			time.Sleep(time.Minute)
			if strings.Contains(j.told(), "rpo") != fails {
				t.Errorf("after the first backup (failed: %t), it reported %q", fails, j.told())
			}
		})
	}
}

// A stray directory with the name of a new backup does not hide that the backups are too old.
func TestStrayDirectoryIsNoBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New(time.Now)
		repo := repositoryOf(t, "dcs", repository.Named{Name: "main", Store: store})
		if err := stored(t.Context(), repo); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		snap := catalog.NewSnapshot("l0123456789a", time.Now(), 9, false)
		if _, err := store.Put(t.Context(), "dcs/"+snap.ManifestKey(), strings.NewReader("{}")); err != nil {
			t.Fatal(err)
		}
		_, j, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: repo, Judge: aged})
		defer stop()
		time.Sleep(time.Minute)
		if !strings.Contains(j.told(), "rpo") {
			t.Errorf("an hour after the last backup, it reported %q", j.told())
		}
	})
}

// A backup that another replica, or a person, has taken since the last listing counts.
func TestBackupsOfOthersCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repo := memoryRepository(t, "dcs")
		if err := stored(t.Context(), repo); err != nil {
			t.Fatal(err)
		}
		judge := func(now time.Time, s Stored) []message.Finding {
			return slices.DeleteFunc(aged(now, s), func(p message.Finding) bool { return p.Name != "rpo" })
		}
		time.Sleep(5 * time.Minute)
		_, j, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: repo, Judge: judge})
		defer stop()
		time.Sleep(3 * time.Minute)
		if err := stored(t.Context(), repo); err != nil {
			t.Fatal(err)
		}
		time.Sleep(9 * time.Minute)
		if j.told() != "" {
			t.Errorf("with a backup that is nine minutes old, told %q", j.told())
		}
		time.Sleep(3 * time.Minute)
		if j.told() != "rpo" {
			t.Errorf("without another one, told %q", j.told())
		}
		if err := stored(t.Context(), repo); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		if j.told() != "rpo, rpo over" {
			t.Errorf("two minutes after a person took one, told %q", j.told())
		}
	})
}

// A run that is due and gets no place is reported, and one that is under way for as long is not.
func TestRunsThatWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := func(takes time.Duration) map[Kind]job {
			return map[Kind]job{KindSnapshot: {Schedule: every(t, "@daily"),
				Work: func(context.Context, *slog.Logger, string) (JobReport, error) {
					time.Sleep(takes)
					return JobReport{}, nil
				}}}
		}
		s, j, stop := serve(t, serviceOptions{AtOnce: 1}, clusterJobs{Name: "slow", Repository: memoryRepository(t, "slow"),
			Jobs: job(time.Hour)})
		defer stop()
		s.Apply([]clusterJobs{{Name: "slow", Repository: memoryRepository(t, "slow"), Jobs: job(time.Hour)},
			{Name: "waits", Repository: memoryRepository(t, "waits"), Jobs: job(time.Second)}})
		time.Sleep(10 * time.Minute)
		if j.told() != "" {
			t.Errorf("after ten minutes told %q", j.told())
		}
		time.Sleep(10 * time.Minute)
		if open := s.problems.list(""); len(open) != 1 || open[0].Cluster != "waits" || open[0].Name != RunMissed ||
			!strings.Contains(open[0].What, "snapshot of waits has been due since 2000-01-01T00:00:00Z") {
			t.Errorf("after twenty minutes %+v", open)
		}
		time.Sleep(45 * time.Minute)
		if j.told() != RunMissed+", "+RunMissed+" over" {
			t.Errorf("when it has run, told %q", j.told())
		}
	})
}

// stuck is a Watcher that comes to no end.
type stuck struct{}

func (stuck) Observe(ctx context.Context) (Observation, error) {
	<-ctx.Done()
	return Observation{}, ctx.Err()
}

// An observation may take longer than its interval, and one that never ends is reported.
func TestLooksThatTakeLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := &eye{problems: []message.Finding{{Name: "quorum", Severity: message.Critical, What: "two of three hang"}}}
		watch := func(w Watcher) clusterJobs {
			return clusterJobs{Name: "dcs", Repository: memoryRepository(t, "dcs"), Interval: 5 * time.Second,
				Timeout: 20 * time.Second, Watch: func(Observation) (Watcher, func(), error) { return w, func() {}, nil }}
		}
		_, j, stop := serve(t, serviceOptions{}, watch(delayed{slow}))
		time.Sleep(15 * time.Second)
		if j.told() != "quorum" {
			t.Errorf("of members that take 12 s to judge it told %q", j.told())
		}
		stop()
		_, j, stop = serve(t, serviceOptions{}, watch(stuck{}))
		defer stop()
		time.Sleep(2 * time.Minute)
		if j.told() != NotWatched {
			t.Errorf("of looks that come to no end it told %q", j.told())
		}
	})
}

// delayed takes longer than an interval.
type delayed struct{ Watcher }

func (d delayed) Observe(ctx context.Context) (Observation, error) {
	select {
	case <-ctx.Done():
		return Observation{}, ctx.Err()
	case <-time.After(12 * time.Second):
		return d.Watcher.Observe(ctx)
	}
}

// A store that is unreachable is reported once, however many clusters and runs do without it. A run that could not
// reach a store which answers by its listing is a fault of its own.
func TestOneStoreIsOneProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken, halting atomic.Bool
		away := &storage.Error{Op: "list", Store: "s3://main", Kind: storage.ErrUnreachable,
			Err: errors.New("connection refused")}
		main := storagetest.Break(memory.New(time.Now), storagetest.Faults{List: func(string, string) error {
			if broken.Load() {
				return away
			}
			return nil
		}})
		other := memory.New(time.Now)
		var clusters []clusterJobs
		for _, name := range []string{"a", "b", "c"} {
			repo := repositoryOf(t, name, repository.Named{Name: "main", Store: main},
				repository.Named{Name: "other", Store: other})
			clusters = append(clusters,
				clusterJobs{Name: name, Repository: repo,
					Jobs: map[Kind]job{KindSnapshot: {Schedule: every(t, "0 * * * *"),
						Work: func(context.Context, *slog.Logger, string) (JobReport, error) {
							if broken.Load() || halting.Load() {
								return JobReport{Backup: "b1"},
									fmt.Errorf("%w: %w", errPart, &repository.StoreError{Store: "main", Err: away})
							}
							return JobReport{Backup: "b1"}, nil
						}}}})
		}
		s, j, stop := serve(t, serviceOptions{}, clusters...)
		defer stop()
		time.Sleep(time.Minute)
		broken.Store(true)
		time.Sleep(3 * time.Hour)
		if open := s.problems.list(""); len(open) != 1 || open[0].Cluster != "" ||
			open[0].What != "store main cannot be listed: the store cannot be reached: connection refused" ||
			open[0].Severity != message.Warning || j.told() != Stores {
			t.Errorf("three hours without a store: %+v, told %q", open, j.told())
		}
		broken.Store(false)
		time.Sleep(2 * time.Minute)
		if j.told() != Stores+", "+Stores+" over" {
			t.Errorf("when it is back, told %q", j.told())
		}
		halting.Store(true)
		time.Sleep(time.Hour)
		if open := s.problems.list(""); len(open) != 3 || open[0].Name != "snapshot_partly" {
			t.Errorf("of a store that takes nothing and can be listed %+v", open)
		}
	})
}

// A service that stops while a store is unreachable does not report that the store has recovered, nor does a reload
// that takes the store away.
func TestOutageThatNobodySawEnd(t *testing.T) {
	for name, end := range map[string]func(s *service, without clusterJobs, stop func()){
		"the service stops": func(_ *service, _ clusterJobs, stop func()) { stop() },
		"the store is removed": func(s *service, without clusterJobs, _ func()) {
			s.Apply([]clusterJobs{without})
			time.Sleep(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				other := repository.Named{Name: "other", Store: memory.New(time.Now)}
				away := repository.Named{Name: "main",
					Store: storagetest.Break(memory.New(time.Now),
						storagetest.Faults{List: func(string, string) error { return errStore }})}
				with := func(settings string, stores ...repository.Named) clusterJobs {
					repo := repositoryOf(t, "dcs", stores...)
					return clusterJobs{Name: "dcs", Settings: settings, Repository: repo}
				}
				s, j, stop := serve(t, serviceOptions{}, with("1", away, other))
				defer stop()
				time.Sleep(time.Minute)
				if j.told() != Stores {
					t.Fatalf("without a store, told %q", j.told())
				}
				end(s, with("2", other), stop)
				if j.told() != Stores+", "+Stores+" dropped" {
					t.Errorf("told %q, want no recovery", j.told())
				}
			})
		})
	}
}

// A reload opens a new watcher, which has to look several times before it reports a problem. Until then the problem
// has not recovered.
func TestReloadKeepsProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := message.Finding{Name: "quorum", Severity: message.Critical, What: "one more and it is gone"}
		with := func(settings string, w Watcher) clusterJobs {
			return clusterJobs{Name: "dcs", Settings: settings, Repository: memoryRepository(t, "dcs"),
				Interval: 15 * time.Second, Timeout: time.Minute,
				Watch: func(Observation) (Watcher, func(), error) { return w, func() {}, nil }}
		}
		s, j, stop := serve(t, serviceOptions{}, with("1", &eye{problems: []message.Finding{down}}))
		defer stop()
		time.Sleep(time.Minute)
		undecided := &eye{undecided: func(name message.Code) bool { return name == "quorum" }}
		s.Apply([]clusterJobs{with("2", undecided)})
		time.Sleep(time.Minute)
		if j.told() != "quorum" {
			t.Errorf("after the reload told %q", j.told())
		}
		undecided.mu.Lock()
		undecided.undecided = nil
		undecided.mu.Unlock()
		time.Sleep(time.Minute)
		if j.told() != "quorum, quorum over" {
			t.Errorf("when the watcher is sure, told %q", j.told())
		}
	})
}

// A key of a store that has expired makes every kind of run fail. That is one problem: the store.
func TestDeniedStoreIsOneProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var expired atomic.Bool
		denied := &storage.Error{Op: "list", Store: "s3://offsite", Kind: storage.ErrDenied}
		offsite := storagetest.Break(memory.New(time.Now), storagetest.Faults{List: func(string, string) error {
			if expired.Load() {
				return denied
			}
			return nil
		}})
		repo := repositoryOf(t, "dcs", repository.Named{Name: "main", Store: memory.New(time.Now)},
			repository.Named{Name: "offsite", Store: offsite})
		work := func(context.Context, *slog.Logger, string) (JobReport, error) {
			if expired.Load() {
				return JobReport{}, fmt.Errorf("%w: %w", errPart, &repository.StoreError{Store: "offsite", Err: denied})
			}
			return JobReport{}, nil
		}
		s, j, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: repo, Jobs: map[Kind]job{
			KindSnapshot: {Schedule: every(t, "*/10 * * * *"), Work: work}, KindExpire: {After: KindSnapshot, Work: work},
			KindCopy: {After: KindExpire, Work: work}}})
		defer stop()
		time.Sleep(time.Minute)
		expired.Store(true)
		time.Sleep(time.Hour)
		if open := s.problems.list(""); len(open) != 1 || j.told() != Stores {
			t.Errorf("an hour without the key: %+v, told %q", open, j.told())
		}
	})
}

// A store that fails in the middle of a listing is one problem, although that listing has found its backups.
func TestOutageBeginsDuringAListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var backedUp, down atomic.Bool
		away := &storage.Error{Op: "list", Store: "s3://offsite", Kind: storage.ErrDenied}
		offsite := storagetest.Break(memory.New(time.Now), storagetest.Faults{List: func(prefix, _ string) error {
			if backedUp.Load() && strings.Contains(prefix, "runs") && !down.Swap(true) {
				time.Sleep(3 * time.Second) // the expiry ends meanwhile
			}
			if down.Load() {
				time.Sleep(time.Millisecond)
				return away
			}
			return nil
		}})
		repo := repositoryOf(t, "dcs", repository.Named{Name: "main", Store: memory.New(time.Now)},
			repository.Named{Name: "offsite", Store: offsite})
		work := func(context.Context, *slog.Logger, string) (JobReport, error) {
			if time.Sleep(time.Second); down.Load() {
				return JobReport{}, fmt.Errorf("%w: %w", errPart, &repository.StoreError{Store: "offsite", Err: away})
			}
			backedUp.Store(true)
			return JobReport{}, nil
		}
		s, j, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: repo, Jobs: map[Kind]job{
			KindSnapshot: {Schedule: every(t, "*/10 * * * *"), Work: work}, KindExpire: {After: KindSnapshot, Work: work}}})
		defer stop()
		time.Sleep(time.Hour)
		if open := s.problems.list(""); len(open) != 1 || j.told() != Stores {
			t.Errorf("after an hour: %+v, told %q", open, j.told())
		}
	})
}

// Backups that fail because the cluster is down are no further problem, and are one if the cluster serves.
func TestBackupsOfAClusterThatIsDown(t *testing.T) {
	for _, tc := range []struct {
		name string
		down bool
		want string
	}{{"down", true, "quorum"}, {"only out of reach for backups", false, "quorum, snapshot_failed"}} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &eye{}
				_, j, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: memoryRepository(t, "dcs"),
					Interval: 15 * time.Second, Timeout: time.Minute,
					Watch: func(Observation) (Watcher, func(), error) { return w, func() {}, nil },
					Jobs: map[Kind]job{KindSnapshot: {Schedule: every(t, "*/10 * * * *"),
						Work: func(context.Context, *slog.Logger, string) (JobReport, error) {
							return JobReport{}, errSilent
						}}}})
				defer stop()
				time.Sleep(time.Minute) // backups fail before the watcher is sure
				w.mu.Lock()
				w.problems, w.down = []message.Finding{{Name: "quorum", Severity: message.Critical, What: "quorum lost"}}, tc.down
				w.mu.Unlock()
				time.Sleep(time.Hour)
				if j.told() != tc.want {
					t.Errorf("told %q, want %q", j.told(), tc.want)
				}
			})
		})
	}
}

// watcherFunc is a [Watcher] that never fails.
type watcherFunc func() Observation

func (f watcherFunc) Observe(context.Context) (Observation, error) { return f(), nil }

func TestReloadContinuesTheHourWithoutRedundancy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		exposed, resumed := time.Now(), make(chan time.Time, 2)
		with := func(settings string) clusterJobs {
			return clusterJobs{Name: "dcs", Settings: settings, Repository: memoryRepository(t, "dcs"),
				Interval: 15 * time.Second, Timeout: time.Minute,
				Watch: func(last Observation) (Watcher, func(), error) {
					resumed <- last.ExposedSince
					return watcherFunc(func() Observation { return Observation{ExposedSince: exposed} }), func() {}, nil
				}}
		}
		s, _, stop := serve(t, serviceOptions{}, with("1"))
		defer stop()
		time.Sleep(time.Minute)
		s.Apply([]clusterJobs{with("2")})
		if first, second := <-resumed, <-resumed; !first.IsZero() || !second.Equal(exposed) {
			t.Errorf("the watchers count from %v and %v, want zero and %v", first, second, exposed)
		}
	})
}
