package service

import (
	"testing"
	"time"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// What serve counts as done is shown as done, however long ago it was, and whatever was begun since and cancelled.
func TestUpcomingOfARareSchedule(t *testing.T) {
	now := time.Date(2026, 12, 17, 12, 0, 0, 0, time.UTC)
	ran := now.AddDate(0, 0, -290)
	repo, err := repository.New(repository.Options{Cluster: "dcs",
		Stores: []repository.Named{{Name: "main", Store: memory.New(nil)}}})
	if err != nil {
		t.Fatal(err)
	}
	record := func(outcome string, at time.Time) {
		t.Helper()
		if err := repo.Record(t.Context(), catalog.Run{ID: catalog.NewID(catalog.KindDrill), Kind: catalog.DrillRecords,
			Outcome: outcome, Cluster: "dcs", Started: at}); err != nil {
			t.Fatal(err)
		}
	}
	of := &config.Cluster{Name: "dcs", Schedules: config.Schedules{Drill: config.Crons{"0 9 1 3 *"}}}
	next := time.Date(2027, 3, 1, 9, 0, 0, 0, time.UTC)
	record("ok", ran)
	rows, err := Upcoming(t.Context(), of, repo, now, 1)
	if err != nil || len(rows) != 1 || rows[0].Last == nil || !rows[0].Last.Equal(ran) || !rows[0].Next[0].Equal(next) {
		t.Errorf("%+v, %v; want the last at %s and the next at %s", rows, err, ran, next)
	}
	record("cancelled", now.Add(-time.Hour))
	if rows, err = Upcoming(t.Context(), of, repo, now, 1); err != nil || !rows[0].Next[0].Equal(next) {
		t.Errorf("after one that was cancelled: %+v, %v; want the next at %s", rows, err, next)
	}
}

func TestRunFromTheFutureHidesNoMissedRun(t *testing.T) {
	now := time.Date(2026, 12, 17, 12, 30, 0, 0, time.UTC)
	repo, err := repository.New(repository.Options{Cluster: "dcs",
		Stores: []repository.Named{{Name: "main", Store: memory.New(nil)}}})
	if err == nil {
		err = repo.Record(t.Context(), catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: "backup", Outcome: "ok",
			Cluster: "dcs", Started: now.AddDate(1, 0, 0)})
	}
	if err != nil {
		t.Fatal(err)
	}

	of := &config.Cluster{Name: "dcs", Schedules: config.Schedules{Snapshot: config.Crons{"@daily"}}}
	if rows, err := Upcoming(t.Context(), of, repo, now, 1); err != nil || !rows[0].Next[0].Equal(now) {
		t.Errorf("%+v, %v; want the next backup now", rows, err)
	}
}
