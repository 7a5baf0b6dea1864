package backup_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/storagetest"
)

const (
	day   = 24 * time.Hour
	grace = 3 * day
)

// cautiously expires as the command does.
func (s *testStores) cautiously(t *testing.T, policy catalog.Policy,
	change ...func(*backup.ExpireOptions)) (backup.Expiry, error) {
	t.Helper()
	now := func() time.Time { return s.now }
	o := backup.ExpireOptions{Repository: s.repo, DeleteAfter: grace, Cautious: true, Now: now}
	for _, f := range change {
		f(&o)
	}
	return backup.Expire(t.Context(), policy, false, o)
}

func (s *testStores) snapshot(t *testing.T, id string) catalog.Snapshot {
	t.Helper()
	h := history.Load(t.Context(), s.repo)
	snaps, err := h.Snaps, h.SnapsErr
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(snaps, func(s catalog.Snapshot) bool { return s.ID == id })
	if i < 0 {
		t.Fatalf("backup %s is gone", id)
	}
	return snaps[i]
}

func (s *testStores) marks(t *testing.T) (keys []string) {
	t.Helper()
	for _, named := range s.stores {
		for o, err := range named.Store.List(t.Context(), "dcs/"+catalog.MarksPrefix, "") {
			if err != nil {
				t.Fatal(err)
			}
			keys = append(keys, named.Name+" "+strings.TrimPrefix(o.Key, "dcs/"+catalog.MarksPrefix))
		}
	}
	return keys
}

// A backup that no rule keeps must be there until its date, which a listing shows, and no longer.
func TestExpireMarksFirst(t *testing.T) {
	s := newTestStores(t, 4, memory.New(nil), memory.New(nil))
	policy := catalog.Policy{Last: 2}
	first, err := s.cautiously(t, policy)
	if err != nil || len(s.left(t, "main")) != 4 {
		t.Fatalf("%v, %d backups are left, want all 4", err, len(s.left(t, "main")))
	}
	due := s.now.Add(grace)
	for _, v := range first.Verdicts {
		leaves := slices.Contains(s.ids[:2], v.Snapshot.ID)
		if v.Keep == leaves || v.Deleted || leaves != v.DeleteAt.Equal(due) {
			t.Errorf("%+v", v)
		}
	}
	if got := s.snapshot(t, s.ids[0]); !got.DeleteAt.Equal(due) || got.Protected {
		t.Errorf("a listing shows %s, want %s", got.DeleteAt, due)
	}
	if got := s.snapshot(t, s.ids[3]); !got.DeleteAt.IsZero() {
		t.Errorf("a backup that is kept will be deleted at %s", got.DeleteAt)
	}
	begin := s.now
	s.now = begin.Add(grace - time.Second)
	if _, err := s.cautiously(t, policy); err != nil || len(s.left(t, "main")) != 4 || len(s.marks(t)) != 4 {
		t.Errorf("a second before the date: %v, %d backups, marks %q", err, len(s.left(t, "main")), s.marks(t))
	}
	// A rule that keeps one of them again takes its mark away, and a new date is set when it leaves again.
	if _, err := s.cautiously(t, catalog.Policy{Last: 3}); err != nil || !s.snapshot(t, s.ids[1]).DeleteAt.IsZero() {
		t.Errorf("kept again: %v, %+v", err, s.snapshot(t, s.ids[1]))
	}
	if _, err := s.cautiously(t, policy); err != nil || !s.snapshot(t, s.ids[1]).DeleteAt.Equal(s.now.Add(grace)) {
		t.Errorf("marked again: %v, %+v", err, s.snapshot(t, s.ids[1]))
	}
	s.now = begin.Add(grace)
	_, err = s.cautiously(t, policy)
	if err != nil || !slices.Equal(s.left(t, "offsite"), s.ids[1:]) || len(s.marks(t)) != 2 {
		t.Errorf("at the date: %v, %q are left of %q, marks %q", err, s.left(t, "offsite"), s.ids, s.marks(t))
	}
	_, err = s.cautiously(t, policy, func(o *backup.ExpireOptions) { o.DeleteAfter = 0 })
	if err != nil || !slices.Equal(s.left(t, "main"), s.ids[2:]) || len(s.marks(t)) != 0 {
		t.Errorf("at once: %v, %q are left of %q, marks %q", err, s.left(t, "main"), s.ids, s.marks(t))
	}
}

// A mark with a date that is too late, by a clock that was ahead, must not keep a backup for ever.
func TestExpireCorrectsDates(t *testing.T) {
	s := newTestStores(t, 3, memory.New(nil))
	late := catalog.BackupMark{Kind: catalog.MarkExpire, Backup: s.ids[0], Time: s.now.Add(365 * day)}
	if err := s.repo.PutMark(t.Context(), late, "test"); err != nil {
		t.Fatal(err)
	}
	_, err := s.cautiously(t, catalog.Policy{Last: 1})
	got := s.snapshot(t, s.ids[0])
	if err != nil || !got.DeleteAt.Equal(s.now.Add(grace)) || len(s.marks(t)) != 2 {
		t.Errorf("%v, %+v, marks %q", err, got, s.marks(t))
	}
}

// Without the right to write marks nothing may be deleted, and the message names that right.
func TestExpireWithoutTheRightToMark(t *testing.T) {
	s := newTestStores(t, 3, memory.New(nil))
	s.stores[0].Store = storagetest.Break(s.stores[0].Store, storagetest.Faults{Put: func(key string) error {
		if strings.Contains(key, "/marks/") {
			return storage.ErrDenied
		}
		return nil
	}})
	s.repo = s.open(t)
	_, err := s.cautiously(t, catalog.Policy{Last: 1})
	if !errors.Is(err, backup.ErrPartial) || len(s.left(t, "main")) != 3 ||
		!strings.Contains(err.Error(), "the right to write objects under marks/") {
		t.Errorf("%v, %d of 3 are left", err, len(s.left(t, "main")))
	}
}

// What the operator protects stays, also without a delay, and until it is released.
func TestProtect(t *testing.T) {
	s := newTestStores(t, 4, memory.New(nil), memory.New(nil))
	policy := catalog.Policy{Last: 1}
	if _, err := s.cautiously(t, policy); err != nil {
		t.Fatal(err)
	}
	if err := backup.Protect(t.Context(), s.repo, s.snapshot(t, s.ids[0]), "test"); err != nil {
		t.Fatal(err)
	}
	if got := s.snapshot(t, s.ids[0]); !got.Protected || !got.DeleteAt.IsZero() || len(s.marks(t)) != 6 {
		t.Errorf("protected %v, deleted at %s, marks %q", got.Protected, got.DeleteAt, s.marks(t))
	}
	s.now = s.now.Add(grace)
	if _, err := s.cautiously(t, policy); err != nil || !slices.Equal(s.left(t, "main"), []string{s.ids[0], s.ids[3]}) {
		t.Errorf("%v, %q are left of %q", err, s.left(t, "main"), s.ids)
	}
	if err := s.repo.Delete(t.Context(), s.snapshot(t, s.ids[0])); err == nil { // as an expiry does that began before
		t.Error("a protected backup was deleted")
	}
	if err := backup.Release(t.Context(), s.repo, s.snapshot(t, s.ids[0]), "test"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.cautiously(t, policy); err != nil || !s.snapshot(t, s.ids[0]).DeleteAt.Equal(s.now.Add(grace)) {
		t.Errorf("after the release: %v, %+v", err, s.snapshot(t, s.ids[0]))
	}
	s.now = s.now.Add(grace)
	for range 2 { // the second one finds marks without a backup
		if _, err := s.cautiously(t, policy); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(s.left(t, "main"), s.ids[3:]) || len(s.marks(t)) != 0 {
		t.Errorf("in the end %q are left of %q, marks %q", s.left(t, "main"), s.ids, s.marks(t))
	}
}

// A backup can be out of sight for a while, as a whole or in part.
func TestProtectionOutlastsAbsence(t *testing.T) {
	store := memory.New(nil)
	s := newTestStores(t, 3, store)
	kept := s.snapshot(t, s.ids[0])
	if err := backup.Protect(t.Context(), s.repo, kept, "test"); err != nil {
		t.Fatal(err)
	}
	key := "dcs/" + kept.ManifestKey()
	manifest := storagetest.Get(t, store, key, 0)
	if err := store.Delete(t.Context(), key); err != nil {
		t.Fatal(err)
	}
	_, first := s.expire(t, catalog.Policy{Last: 1}, false)
	storagetest.Put(t, store, key, manifest)
	_, second := s.expire(t, catalog.Policy{Last: 1}, false)
	if left := s.left(t, "main"); first != nil || second != nil || !slices.Equal(left, []string{s.ids[0], s.ids[2]}) {
		t.Errorf("%v, %v, %q are left of %q", first, second, left, s.ids)
	}
}

// An expiry that has looked at the marks just before deletes the backup all the same.
func TestKeepComesTooLate(t *testing.T) {
	s := newTestStores(t, 2, memory.New(nil), memory.New(nil))
	snap := s.snapshot(t, s.ids[0])
	if err := s.repo.Delete(t.Context(), snap); err != nil {
		t.Fatal(err)
	}
	if err := backup.Keep(t.Context(), s.repo, snap, "test"); err == nil || !strings.Contains(err.Error(), "is gone") {
		t.Errorf("keep of a deleted backup: %v", err)
	}
}

// A store that joins later must learn which backups are protected, so that it protects them if it is the only one left.
func TestProtectionReachesEveryStore(t *testing.T) {
	s := newTestStores(t, 3, memory.New(nil), memory.New(nil))
	keep := catalog.BackupMark{Kind: catalog.MarkKeep, Backup: s.ids[0]}
	if err := s.repo.PutMark(t.Context(), keep, "test", "main"); err != nil {
		t.Fatal(err)
	}
	_, err := s.cautiously(t, catalog.Policy{Last: 3})
	want := []string{"main keep-" + s.ids[0], "offsite keep-" + s.ids[0]}
	if err != nil || !slices.Equal(s.marks(t), want) {
		t.Errorf("%v, marks %q, want %q", err, s.marks(t), want)
	}
}

// While a store cannot list its marks, any backup may be protected there, and nothing may be deleted.
func TestExpireWithoutMarks(t *testing.T) {
	s := newTestStores(t, 3, memory.New(nil), memory.New(nil))
	s.stores[1].Store = storagetest.Break(s.stores[1].Store, storagetest.Faults{List: func(prefix, _ string) error {
		if strings.Contains(prefix, "/marks/") {
			return storagetest.ErrInjected
		}
		return nil
	}})
	s.repo = s.open(t)
	_, err := s.cautiously(t, catalog.Policy{Last: 1}, func(o *backup.ExpireOptions) { o.DeleteAfter = 0 })
	if !errors.Is(err, storagetest.ErrInjected) || len(s.left(t, "main")) != 3 {
		t.Errorf("%v, %d of 3 are left", err, len(s.left(t, "main")))
	}
	if err := s.repo.Delete(t.Context(), s.snapshot(t, s.ids[0]).In("main")); err == nil {
		t.Error("a backup was deleted that may be protected")
	}
}

// BenchmarkGracePeriod measures how many more backups delete_after stores: 400 days of hourly backups under the example
// policy of docs/reference/configuration.md. Run it with: go test ./backup -run '^$' -bench GracePeriod -benchtime 1x
func BenchmarkGracePeriod(b *testing.B) {
	policy := catalog.Policy{
		Last: 24, Within: 48 * time.Hour, Hourly: 48, Daily: 7, Weekly: 5, Monthly: 12, Yearly: 3,
		Minimum: 3, OldLines: 90 * day,
	}
	for _, after := range []time.Duration{0, day, grace, 7 * day} {
		b.Run(fmt.Sprintf("delete_after=%s", catalog.Age(after)), func(b *testing.B) {
			for b.Loop() {
				now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
				marked := map[string]time.Time{}
				var stored []catalog.Snapshot
				for hour := range int64(400 * 24) {
					now = now.Add(time.Hour)
					s := catalog.NewSnapshot("l00000000001", now, hour, false)
					s.Committed = true
					stored = append(stored, s)
					leaves := map[string]bool{}
					for _, d := range policy.Decide(now, s.Line, stored) {
						leaves[d.Snapshot.ID] = !d.Keep
					}
					stored = slices.DeleteFunc(stored, func(s catalog.Snapshot) bool {
						if leaves[s.ID] && marked[s.ID].IsZero() {
							marked[s.ID] = now
						}
						return leaves[s.ID] && now.Sub(marked[s.ID]) >= after
					})
				}
				b.ReportMetric(float64(len(stored)), "backups")
			}
		})
	}
}

// The usual advice for a full store would delete the backup that is to be protected.
func TestProtectInAFullStore(t *testing.T) {
	inner := memory.New(time.Now)
	s := newTestStores(t, 1, inner)
	s.stores[0].Store = storagetest.Refused(inner, &storage.Error{Kind: storage.ErrFull, Advice: "run expire --now"})
	snaps, _ := s.repo.Snapshots(t.Context())
	err := backup.Protect(t.Context(), s.open(t), snaps[0], "test")
	if !errors.Is(err, storage.ErrFull) || strings.Contains(err.Error(), "--now") {
		t.Errorf("%v", err)
	}
}
