package backup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// hourly takes count backups, one an hour, and expires after each.
func (s *testStores) hourly(t *testing.T, policy catalog.Policy, count int, keys int64) {
	t.Helper()
	for range count {
		s.now = s.now.Add(time.Hour)
		s.keys = keys
		s.add(t, s.now, int64(100+len(s.ids)))
		if _, err := s.cautiously(t, policy); err != nil {
			t.Fatal(err)
		}
	}
}

// After all keys were deleted by mistake, retention must stop before it gives up the last full backup, and keep that
// one until the operator confirms the loss.
func TestExpireKeepsTheLastBackupBeforeALoss(t *testing.T) {
	s := newTestStores(t, 0, memory.New(nil))
	policy := catalog.Policy{Last: 2}
	s.hourly(t, policy, 4, 1000)
	full := s.ids[3]
	s.hourly(t, policy, 1, 3)
	s.add(t, s.now.Add(time.Minute), 200)
	s.refused(t, policy, "more than half of the keys were lost after backup "+full)
	s.hourly(t, policy, 100, 3)
	left := s.left(t, "main")
	older := func(id string) bool { return slices.Contains(s.ids[:3], id) }
	if !slices.Contains(left, full) || slices.ContainsFunc(left, older) {
		t.Fatalf("left are %q of %q, want the last full one, %s", left, s.ids, full)
	}
	if got := s.snapshot(t, full); !got.Protected || !got.DeleteAt.IsZero() {
		t.Errorf("the last full backup: protected %v, deleted from %s", got.Protected, got.DeleteAt)
	}
	if err := backup.Release(t.Context(), s.repo, s.snapshot(t, full), "test"); err != nil {
		t.Fatal(err)
	}
	s.hourly(t, policy, 100, 3)
	if left := s.left(t, "main"); slices.Contains(left, full) {
		t.Errorf("the loss was confirmed, and %s is still there", full)
	}
}

// Leased keys must neither hide a loss of durable keys, nor count as one when they expire.
func TestOnlyDurableKeysMakeALoss(t *testing.T) {
	s := newTestStores(t, 0, memory.New(nil))
	policy := catalog.Policy{Last: 1}
	s.leased = 1000
	s.hourly(t, policy, 1, 40)
	s.leased = 100
	s.hourly(t, policy, 2, 40)

	full := s.ids[2]
	s.keys = 0
	s.add(t, s.now.Add(time.Minute), 200)
	s.refused(t, policy, "more than half of the keys were lost after backup "+full)
	if !s.snapshot(t, full).Protected {
		t.Error("the only backup with the durable keys is not protected")
	}
}

// Each answer that the refusal names must end it.
func TestAnswersToALoss(t *testing.T) {
	for name, answer := range map[string]func(context.Context, *repository.Repository, catalog.Snapshot, string) error{
		"keep": backup.Protect, "keep --release": backup.Release,
	} {
		s := newTestStores(t, 0, memory.New(nil))
		policy := catalog.Policy{Last: 2}
		s.hourly(t, policy, 3, 1000)
		s.hourly(t, policy, 1, 3)
		s.add(t, s.now.Add(time.Minute), 200)
		if _, err := s.cautiously(t, policy); !errors.Is(err, backup.ErrUnusual) {
			t.Fatalf("%s: %v, want a refusal", name, err)
		}
		if err := answer(t.Context(), s.repo, s.snapshot(t, s.ids[2]), "test"); err != nil {
			t.Fatal(err)
		}
		s.hourly(t, policy, 2, 3)
		if got := s.snapshot(t, s.ids[2]); got.Protected != (name == "keep") ||
			got.DeleteAt.IsZero() != (name == "keep") {
			t.Errorf("%s: protected %v, deleted from %s", name, got.Protected, got.DeleteAt)
		}
	}
}

// A confirmed loss must not be asked about again when an older backup is the last one before it.
func TestReleaseConfirmsTheLossForOlderBackups(t *testing.T) {
	s := newTestStores(t, 0, memory.New(nil))
	s.hourly(t, catalog.Policy{Last: 6}, 3, 1000)
	s.hourly(t, catalog.Policy{Last: 6}, 3, 3)
	last := s.snapshot(t, s.ids[2])
	err := errors.Join(backup.Release(t.Context(), s.repo, last, "test"), s.repo.Delete(t.Context(), last))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.cautiously(t, catalog.Policy{Last: 3}); err != nil || s.snapshot(t, s.ids[1]).DeleteAt.IsZero() {
		t.Errorf("%v, %+v; want a mark for deletion and no question", err, s.snapshot(t, s.ids[1]))
	}
}

// The operator who releases a backup after the loss has not confirmed the loss.
func TestReleaseOfAnotherBackupConfirmsNoLoss(t *testing.T) {
	s := newTestStores(t, 0, memory.New(nil))
	s.hourly(t, catalog.Policy{Last: 3}, 3, 1000)
	s.hourly(t, catalog.Policy{Last: 3}, 2, 3)
	after := s.snapshot(t, s.ids[4])
	err := errors.Join(backup.Protect(t.Context(), s.repo, after, "test"), backup.Release(t.Context(), s.repo,
		after, "test"))
	if err != nil {
		t.Fatal(err)
	}
	s.add(t, s.now.Add(time.Minute), 200)
	s.add(t, s.now.Add(2*time.Minute), 201)
	s.refused(t, catalog.Policy{Last: 3}, "the keys were lost after backup "+s.ids[2])
}

// Nothing may be given up while it is unknown whether keys were lost.
func TestExpireWithoutManifests(t *testing.T) {
	s := newTestStores(t, 3, memory.New(nil))
	s.stores[0].Store = storagetest.Break(s.stores[0].Store, storagetest.Faults{Get: func(key string, _ int64) error {
		if strings.HasSuffix(key, "/manifest.json") {
			return storagetest.ErrInjected
		}
		return nil
	}})
	s.repo = s.open(t)
	_, err := s.cautiously(t, catalog.Policy{Last: 1})
	if !errors.Is(err, storagetest.ErrInjected) || len(s.marks(t)) != 0 ||
		!strings.Contains(err.Error(), "whether keys were lost is unknown") {
		t.Errorf("%v, marks %q", err, s.marks(t))
	}
}

// A deletion of a third of the keys is no reason to refuse an expiry, but check names the backup before it for a day.
func TestExpireKeepsTheBackupThatCheckNames(t *testing.T) {
	s := newTestStores(t, 0, memory.New(nil))
	expireAtOnce := func() {
		t.Helper()
		atOnce := func(o *backup.ExpireOptions) { o.DeleteAfter = 0 }
		if _, err := s.cautiously(t, catalog.Policy{Last: 1}, atOnce); err != nil {
			t.Fatal(err)
		}
	}
	for i, keys := range []int64{900, 900, 600, 600} {
		s.now, s.keys = s.now.Add(time.Hour), keys
		s.add(t, s.now, int64(100+i))
	}
	findOpen := func() *decide.Deletion {
		t.Helper()
		found, err := decide.FindDeletions(t.Context(), history.LoadFinder(t.Context(), s.repo, s.now), s.repo,
			s.line.Line, nil)
		if err != nil {
			t.Fatal(err)
		}
		return found.Open()
	}

	for range 2 {
		if open := findOpen(); open == nil || open.Ref != s.ids[1] {
			t.Fatalf("the open deletion is %+v, want one after %s", open, s.ids[1])
		}
		expireAtOnce()
		if left := s.left(t, "main"); !slices.Equal(left, s.ids[1:]) {
			t.Fatalf("left are %q of %q, want the newest and those around the deletion", left, s.ids)
		}
	}

	s.now = s.now.Add(25 * time.Hour)
	expireAtOnce()
	if left := s.left(t, "main"); findOpen() != nil || !slices.Equal(left, s.ids[3:]) {
		t.Errorf("a day later, left are %q of %q", left, s.ids)
	}
}

// capture stores a revision that deletes keys.
func (s *testStores) capture(t *testing.T, stream *archive.Stream, revision, deleted int64) {
	t.Helper()
	var w archive.SegmentWriter
	w.Begin("")
	w.Revision(revision, s.now, false)
	for i := range deleted {
		row, err := proto.Marshal(&mvccpb.KeyValue{Key: fmt.Appendf(nil, "/app/%d-%d", revision, i)})
		if err != nil {
			t.Fatal(err)
		}
		w.Row(row, true)
	}
	label := archive.Label{First: revision, Last: revision, Time: s.now, Tag: stream.ClusterID}
	object, err := w.End(stream, label)
	if err == nil {
		_, err = s.repo.Changes().Stores[0].Put(t.Context(), stream.Key(label), bytes.NewReader(object))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// New keys make up for the deleted ones by the next backup, so only the captured changes show what was deleted.
func TestExpireKeepsTheChangesOfAMassDeletion(t *testing.T) {
	for _, policy := range []catalog.Policy{{Last: 1}, {Last: 10}} {
		s := newTestStores(t, 0, memory.New(nil))
		spool := backup.Spool{Dir: t.TempDir(), AllowMemory: true}
		stream := s.repo.Changes().NewStream(s.line.ClusterID, s.now)
		s.keys = 90
		s.add(t, s.now, 100)
		for i, keys := range []int64{75, 74, 73} {
			s.now = s.now.Add(time.Hour)
			s.capture(t, stream, int64(101+i), []int64{30, 1, 1}[i])
			s.now, s.keys = s.now.Add(time.Hour), keys
			s.add(t, s.now, int64(101+i))
		}
		expire := func() (deletedChanges int) {
			t.Helper()
			e, err := s.cautiously(t, policy, func(o *backup.ExpireOptions) {
				o.DeleteAfter, o.ChangesFor, o.Spool = 0, time.Minute, spool
			})
			if err != nil {
				t.Fatal(err)
			}
			return e.Changes[0].Deleted
		}

		for range 2 {
			deleted := expire()
			finder := history.LoadFinder(t.Context(), s.repo, s.now)
			finder.Create, finder.Progress = spool.Create, progress.Discard{}
			found, err := decide.FindDeletions(t.Context(), finder, s.repo, s.line.Line, nil)
			finder.Close()
			if open := found.Open(); err != nil || deleted > 0 || open == nil || open.Ref != s.ids[0] {
				t.Fatalf("last %d: %d changes were deleted, and the open deletion is %+v, %v", policy.Last, deleted, open, err)
			}
		}
		if s.now = s.now.Add(25 * time.Hour); expire() == 0 {
			t.Errorf("last %d: the changes are kept a day later", policy.Last)
		}
	}
}

// The search for a mass deletion skips a backup whose manifest it cannot read, so it has no verdict about that backup.
func TestExpireKeepsARecentBackupThatCannotBeSearched(t *testing.T) {
	failing := ""
	s := newTestStores(t, 0, storagetest.Break(memory.New(nil), storagetest.Faults{Get: func(key string, _ int64) error {
		if failing != "" && strings.Contains(key, failing) {
			return errors.New("connection reset")
		}
		return nil
	}}))
	for i, keys := range []int64{900, 900, 600, 600, 600} {
		s.now, s.keys = s.now.Add(time.Hour), keys
		s.add(t, s.now, int64(100+i))
	}

	afterAnHour := func(o *backup.ExpireOptions) { o.DeleteAfter = time.Hour }
	for _, failing = range []string{"", s.ids[1]} { // the first run marks, and the second deletes
		if _, err := s.cautiously(t, catalog.Policy{Last: 1}, afterAnHour); err != nil {
			t.Fatal(err)
		}
		s.now = s.now.Add(2 * time.Hour)
	}
	if left := s.left(t, "main"); !slices.Contains(left, s.ids[1]) || slices.Contains(left, s.ids[3]) {
		t.Errorf("left are %q of %q, want the one before the deletion, and not all after it", left, s.ids)
	}
}
