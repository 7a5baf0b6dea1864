package check

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// The only backup is of an empty restart. That is critical until the disk with the data has returned.
func TestEmptyLineIsDecidedByALaterOne(t *testing.T) {
	repo, err := repository.New(repository.Options{Cluster: "dcs",
		Stores: []repository.Named{{Name: "one", Store: memory.New(time.Now)}}})
	if err != nil {
		t.Fatal(err)
	}
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	lines := []catalog.Line{{Line: "full", Time: at}, {Line: "empty", Time: at.Add(time.Hour), Empty: true},
		{Line: "returned", Time: at.Add(2 * time.Hour)}}
	snaps := []catalog.Snapshot{{Line: "empty"}}
	for known, want := range map[int]int{2: 1, 3: 0} {
		h := &history.History{Backups: repo, Lines: lines[:known], Snaps: snaps}
		if got := missingBackups(t.Context(), h, "dcs", snaps[0]); len(got) != want {
			t.Errorf("with %d lines, the problems are %v", known, got)
		}
	}
}

func TestJudgeLines(t *testing.T) {
	failure, snaps := errors.New("no answer"), []catalog.Snapshot{{Line: "own"}}
	for name, c := range map[string]struct {
		h    history.History
		want string
	}{
		"healthy":                {history.History{Snaps: snaps, Lines: []catalog.Line{{Line: "own"}}}, ""},
		"an empty store":         {history.History{}, ""},
		"lines are deleted":      {history.History{Snaps: snaps}, "the stores list backups, but nothing"},
		"lines are unreadable":   {history.History{Snaps: snaps, LinesErr: failure}, "a line cannot be read"},
		"a store is unreachable": {history.History{Snaps: snaps, LinesErr: failure, SnapsErr: failure}, ""},
		"another cluster":        {history.History{Lines: []catalog.Line{{Elsewhere: true}}}, "two clusters"},
	} {
		got := judgeLines(&c.h, "dcs")
		if len(got) != min(1, len(c.want)) || len(got) > 0 && !strings.Contains(got[0].What, c.want) {
			t.Errorf("%s: the problems are %v, want %q", name, got, c.want)
		}
	}
}

// A stray directory must not count as the newest backup, whether it has the last time or the highest revision.
func TestStrayDirectoriesAreNotTheNewestBackup(t *testing.T) {
	store, line := memory.New(time.Now), catalog.NewID(catalog.KindLine)
	repo, err := repository.New(repository.Options{Cluster: "dcs",
		Stores: []repository.Named{{Name: "one", Store: store}}})
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	upload, err := repo.Begin(t.Context(), catalog.NewSnapshot(line, now.Add(-time.Hour), 100, false))
	if err != nil {
		t.Fatal(err)
	}
	_, dataErr := upload.Data(t.Context(), func(context.Context) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader("data")), nil
	})
	good, err := upload.Commit(t.Context(),
		catalog.Manifest{Revision: 100, Source: catalog.SourceLive, ClusterID: "00000000000000c1"})
	if err = errors.Join(dataErr, err); err != nil {
		t.Fatal(err)
	}
	for revision, at := range map[int64]time.Time{50: now, 900: now.Add(-2 * time.Hour)} {
		stray := catalog.NewSnapshot(line, at, revision, false).At(revision)
		storagetest.Put(t, store, "dcs/"+stray.DataKey(), []byte("x"))
		storagetest.Put(t, store, "dcs/"+stray.ManifestKey(), []byte("x"))
	}

	snaps := history.Load(t.Context(), repo).Snaps
	catalog.Mark(snaps, []catalog.Line{{Line: line, Source: catalog.LineLive}})
	repo.FailUnreadable(t.Context(), snaps)
	newest, _ := catalog.Newest(snaps)
	if last, _ := catalog.LastTaken(snaps); newest.ID != good.ID || last.ID != good.ID {
		t.Errorf("the newest is %s and the last %s, want %s", newest.ID, last.ID, good.ID)
	}
}
