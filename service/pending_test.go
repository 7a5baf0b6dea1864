package service

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcdtest/cloud"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// Once a defect has lasted, check and serve report it in the same words.
func TestCheckAndServeAgree(t *testing.T) {
	need.Tier(t, need.CI)
	mock := cloud.Start(t, cloud.Options{})
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(20 * time.Minute)
		ctx, s := t.Context(), load{cloud: "s3"}.newSimulation(t, mock)
		cl := s.cfg.Clusters["dcs"]
		c, err := s.open(ctx, s.cfg, cl, map[string]storage.Store{"main": mock})
		s.must(err)
		c.Check.Repository = func(context.Context) (*repository.Repository, error) { return c.Repository, nil }
		describe := func(f message.Finding) string { return string(f.Severity) + " " + string(f.Name) + " " + f.What }
		alerts := func() (all []string) {
			for _, a := range s.service.problems.list("dcs") {
				if a.Name != SuspiciousBackup { // a backup finds that, not a listing
					all = append(all, describe(a.Finding))
				}
			}
			return slices.Sorted(slices.Values(all))
		}
		agree := func(when string, count int) {
			t.Helper()
			time.Sleep(pendingTime + 2*listInterval)
			result, err := check.Run(ctx, c.Check, 0)
			s.must(err)
			var found []string
			for _, f := range check.ByName(result.Problems) {
				found = append(found, describe(f))
			}
			if slices.Sort(found); len(found) != count || !slices.Equal(found, alerts()) {
				t.Errorf("%s, want %d problems:\ncheck %q\nserve %q", when, count, found, alerts())
			}
		}
		defer s.serve()()
		agree("after the first start", 0)

		mark := catalog.BackupMark{Kind: catalog.MarkKeep, Backup: catalog.NewID(catalog.KindBackup)}
		s.must(c.Repository.PutMark(ctx, mark, "test"))
		other := catalog.Line{Format: catalog.Format, Cluster: "dcs", Line: catalog.NewID(catalog.KindLine),
			Time: time.Now().UTC().Truncate(time.Second), Source: catalog.LineLive,
			ClusterID: "00000000000000c2", Elsewhere: true}
		s.must(c.Repository.OpenLine(ctx, other))
		if time.Sleep(pendingTime - time.Second); len(alerts()) > 0 {
			t.Errorf("before they have lasted, serve reports %q", alerts())
		}
		agree("with a lost protected backup and an unconfirmed line", 2)

		s.must(c.Repository.RemoveMark(ctx, mark))
		agree("after the backup was released", 1)
	})
}

// A restored cluster without a backup is reported once that has lasted, and until it has a backup.
func TestRestoredClusterIsPending(t *testing.T) {
	need.Tier(t, need.CI)
	mock := cloud.Start(t, cloud.Options{})
	synctest.Test(t, func(t *testing.T) {
		ctx, s := t.Context(), load{cloud: "s3", isBusy: true}.newSimulation(t, mock)
		c, err := s.open(ctx, s.cfg, s.cfg.Clusters["dcs"], map[string]storage.Store{"main": mock})
		s.must(err)
		_, err = c.Take(ctx, s.log, "")
		s.must(err)
		client, err := s.member.connect(nil)
		s.must(err)
		defer client.Close()
		histories := &historyCache{backups: c.Repository}
		observer := check.NewObserver(c.Check, client, check.Series{Repository: c.Repository, Load: histories.load,
			Since: histories.since, MayRun: func(diagnosis.Survey) bool { return false }, Log: s.log})
		tracker := check.NewTracker("dcs", check.Thresholds{})
		expect := func(when string, after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			round, err := observer.Gather(ctx)
			s.must(err)
			if found := tracker.Add(round); len(found) != want {
				t.Errorf("%s, the findings are %v by %+v", when, found, round.Comparison.Relation)
			}
		}

		s.member.restores.Add(1)
		expect("at first", time.Minute, 0)
		expect("later", pendingTime, 1)
		_, err = c.Take(ctx, s.log, "")
		s.must(err)
		expect("after a backup", time.Minute, 0)
	})
}

// A missing copy leaves time for the next backup, and only a listing that shows the copy ends its alert.
func TestMissingCopyIsPending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isDown atomic.Bool
		main := repository.Named{Name: "main", Store: memory.New(time.Now)}
		other := storagetest.Break(memory.New(time.Now), storagetest.Faults{List: func(string, string) error {
			if isDown.Load() {
				return errStore
			}
			return nil
		}})
		if err := stored(t.Context(), repositoryOf(t, "dcs", main)); err != nil {
			t.Fatal(err)
		}
		repo := repositoryOf(t, "dcs", main, repository.Named{Name: "other", Store: other})
		s, _, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: repo,
			Judge: func(_ time.Time, s Stored) []message.Finding {
				return slices.DeleteFunc(s.defects.raised(), func(f message.Finding) bool { return f.Subject != "other" })
			}})
		defer stop()
		expect := func(when string, after time.Duration, want int) {
			t.Helper()
			if time.Sleep(after); len(s.problems.list("dcs")) != want {
				t.Errorf("%s, the alerts are %v", when, s.problems.list("dcs"))
			}
		}

		expect("within an hour", time.Hour+time.Minute, 0)
		expect("later", pendingTime+listInterval, 1)
		isDown.Store(true)
		expect("while the store is unreachable", 2*listInterval, 1)
		isDown.Store(false)
		newest, _ := history.Load(t.Context(), repo).Latest()
		if err := repo.Copy(t.Context(), newest, "other", nil); err != nil {
			t.Fatal(err)
		}
		expect("after the copy", 2*listInterval, 0)
	})
}

// The role of the service may lack the right to read, which check needs.
func TestDeniedLinesAreNoAlert(t *testing.T) {
	s := Stored{History: history.History{Backups: memoryRepository(t, "dcs")}}
	s.trackDefects([]message.Finding{{Name: Stores, Err: storage.ErrDenied}, {Name: Stores, Err: errStore}}, nil)
	if len(s.defects) != 1 || !errors.Is(s.defects[0].Err, errStore) {
		t.Errorf("the defects are %v", s.defects)
	}
}
