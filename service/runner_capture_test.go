package service

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// The scheduled backup at the first start is also the base of capture, whichever of the two is quicker.
func TestOneBackupAtTheFirstStart(t *testing.T) {
	for name, delay := range map[string]struct{ watch, listing time.Duration }{
		"the schedule is quicker": {watch: 3 * time.Second},
		"capture is quicker":      {listing: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slow := storagetest.Break(memory.New(time.Now), storagetest.Faults{List: func(string, string) error {
					time.Sleep(delay.listing)
					return nil
				}})
				var isWatched, hasBase atomic.Bool
				backup := func(context.Context, *slog.Logger, string) (JobReport, error) {
					hasBase.Store(isWatched.Load())
					return JobReport{}, nil
				}
				_, j, stop := serve(t, serviceOptions{}, clusterJobs{
					Name: "dcs", Repository: repositoryOf(t, "dcs", repository.Named{Name: "main", Store: slow}),
					Jobs: map[Kind]job{KindSnapshot: {Schedule: every(t, "@hourly"), Record: "backup", Work: backup}},
					Capture: func(ctx context.Context, service captureHooks) {
						time.Sleep(delay.watch)
						isWatched.Store(true)
						service.Tried()
						for !hasBase.Load() && !service.Backup(ctx) && ctx.Err() == nil {
							time.Sleep(time.Second)
						}
					}})
				defer stop()
				time.Sleep(time.Minute)
				if n := j.count("snapshot ok"); n != 1 || !hasBase.Load() {
					t.Errorf("%d backups; the last is a base: %v", n, hasBase.Load())
				}
			})
		})
	}
}

// awayUntil returns a repository whose listings fail, each after a second, until a moment.
func awayUntil(t *testing.T, back time.Time) *repository.Repository {
	store := storagetest.Break(memory.New(time.Now), storagetest.Faults{List: func(string, string) error {
		if time.Now().After(back) {
			return nil
		}
		time.Sleep(time.Second)
		return &storage.Error{Op: "list", Store: "s3://main", Kind: storage.ErrUnreachable}
	}})
	return repositoryOf(t, "dcs", repository.Named{Name: "main", Store: store})
}

func TestOutageEndsWhenTheQueueDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const outage = 30 * time.Second
		_, j, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: awayUntil(t, time.Now().Add(outage)),
			Capture: func(ctx context.Context, service captureHooks) {
				if timeout.Sleep(ctx, outage+time.Second) == nil {
					service.StoreIsBack()
				}
			}})
		defer stop()
		if time.Sleep(outage + 2*time.Second); j.told() != Stores+", "+Stores+" over" {
			t.Errorf("told %q", j.told())
		}
	})
}

func TestOutageThatEndsDuringAListingIsNoAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, j, stop := serve(t, serviceOptions{},
			clusterJobs{Name: "dcs", Repository: awayUntil(t, time.Now().Add(4*time.Second))})
		defer stop()
		if time.Sleep(time.Hour); j.told() != "" {
			t.Errorf("told %q", j.told())
		}
	})
}

// A write between the first backup and the start of the watch is a gap until capture has taken another backup.
func TestCaptureHasTimeToCloseAGap(t *testing.T) {
	now := time.Now()
	for name, test := range map[string]struct {
		first  int64
		age    time.Duration
		isKept bool
	}{
		"new, after the newest backup": {11, time.Second, false},
		"old":                          {11, time.Minute, true},
		"before the newest backup":     {5, time.Second, true},
	} {
		s := Stored{Snaps: []catalog.Snapshot{{ID: "b1", Revision: 10, Time: now}}}
		s.Changes.Ranges = catalog.Ranges{{State: catalog.RangeGap, First: test.first, From: now.Add(-test.age)}}
		if s.allowForCapture(now, time.Minute); (len(s.Changes.Ranges) > 0) != test.isKept {
			t.Errorf("%s: the ranges are %v", name, s.Changes.Ranges)
		}
	}
}
