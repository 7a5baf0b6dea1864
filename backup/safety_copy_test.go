package backup_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

func TestSavedImportIsNeverLatestAndExpiresAfter30Days(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db, err := os.Create(path)
	must(t, err)
	defer db.Close()
	must(t, dbfile.New(path, map[string][]byte{"a": []byte("1")}))
	for name, policy := range map[string]catalog.Policy{
		"no retention": {}, "short": {Last: 1}, "long": {Yearly: 5, Minimum: 9, OldLines: 4 * backup.SafetyCopyKeptFor},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, start := t.Context(), time.Now()
			repo, err := repository.New(repository.Options{
				Cluster: "dcs", Stores: []repository.Named{{Name: "main", Store: memory.New(nil)}}})
			must(t, err)
			r, err := backup.StoreAnywhere(ctx, db, "data dir of m3", backup.TakeOptions{
				Cluster: "dcs", Repository: repo, Spool: backup.Spool{Dir: t.TempDir(), AllowMemory: true}})
			must(t, err)
			if s, _, err := history.Load(ctx, repo).Find("latest", start); !errors.Is(err, catalog.ErrNothingToRestore) {
				t.Errorf("latest is %s, %v", s.ID, err)
			}
			for _, day := range []time.Duration{29, 31} {
				h := history.Load(ctx, repo)
				snaps, err := h.Snaps, h.SnapsErr
				if err != nil || len(snaps) != 1 || snaps[0].ID != r.ID || snaps[0].SavedFor != "data dir of m3" {
					t.Fatalf("listed: %+v, %v", snaps, err)
				}
				now := func() time.Time { return start.Add(day * 24 * time.Hour) }
				e, err := backup.Expire(ctx, policy, false, backup.ExpireOptions{Repository: repo, Now: now})
				if err != nil || len(e.Verdicts) != 1 || e.Verdicts[0].Deleted != (day == 31) {
					t.Fatalf("day %d: %+v, %v", day, e.Verdicts, err)
				}
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestSpoolIsSweptAfter30Days(t *testing.T) {
	ctx, path := t.Context(), filepath.Join(t.TempDir(), "db")
	db, err := os.Create(path)
	must(t, err)
	defer db.Close()
	must(t, dbfile.New(path, map[string][]byte{"a": []byte("1")}))
	broken, err := file.New(file.Options{Dir: filepath.Join(path, "below", "a file")})
	must(t, err)
	p := backup.SafetyCopyPlaces{
		Stores: repository.Options{Cluster: "dcs", Stores: []repository.Named{{Name: "main", Store: broken}}},
		Take:   backup.TakeOptions{Cluster: "dcs", Spool: backup.Spool{Dir: t.TempDir(), AllowMemory: true}},
	}
	r, err := p.Store(ctx, db, "a test")
	must(t, err)
	for _, day := range []time.Duration{29, 31} {
		backup.SweepSafetyCopies(ctx, p.Take.Spool.Dir, time.Now().Add(day*24*time.Hour))
		repo, err := p.Containing(ctx, r.ID)
		must(t, err)
		if openSpoolRepository := repo.Stores()[0] != "main"; openSpoolRepository != (day == 29) {
			t.Errorf("day %d: in the spool: %v", day, openSpoolRepository)
		}
	}
}
