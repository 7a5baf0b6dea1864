package repository

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/storagetest"
)

// The last command counts, whichever objects the store refuses to delete.
func TestStatementsEndWithoutDeleting(t *testing.T) {
	keep := catalog.BackupMark{Kind: catalog.MarkKeep, Backup: "b0123456789a"}
	for seed := range uint64(30) {
		rnd, store, locks := rand.New(rand.NewPCG(seed, 0)), memory.New(nil), int(seed%3)
		r := open(t, Options{Stores: named(storagetest.Break(store, storagetest.Faults{Delete: func(string) error {
			return []error{storage.ErrLocked, storage.ErrDenied, storage.ErrRefused, nil, nil}[rnd.IntN(5-locks)]
		}}))})
		ctx, want := t.Context(), false
		for range 60 {
			var errs [2]error
			switch rnd.IntN(3) {
			case 0:
				want, errs[0], errs[1] = true, r.PutMark(ctx, keep, ""), r.CreateHold(ctx, catalog.Hold{Run: testRun})
			case 1:
				want, errs[0], errs[1] = false, r.RemoveMark(ctx, keep), r.ReleaseHold(ctx, testRun)
			default:
				r.removeEnded(ctx)
			}
			marks, err := r.Marks(ctx)
			if held := r.refuseHeld(ctx) != nil; errs != [2]error{} || err != nil || held != want ||
				marks.Protected(keep.Backup) != want {
				t.Fatalf("seed %d: want %t: %v, %v, %q", seed, want, errs, err, storagetest.Keys(t, store, "", ""))
			}
		}
		if open(t, Options{Stores: named(store)}).removeEnded(ctx); !want && len(objects(t, store)) > 0 {
			t.Errorf("seed %d: %q is left", seed, objects(t, store))
		}
	}
}

// A stray object with the highest number must not make keep succeed without an effect.
func TestLastTurn(t *testing.T) {
	store := memory.New(nil)
	storagetest.Put(t, store, "a.ended-999999999", nil)
	if err := putInForce(t.Context(), store, "a", []byte("x")); err == nil {
		t.Error("a statement that stays ended counts as put in force")
	}
}

// A mark that was moved and linked still protects.
func TestLinkedMark(t *testing.T) {
	dir, elsewhere := t.TempDir(), t.TempDir()
	store, err := file.New(file.Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	r := open(t, Options{Stores: named(store)})
	keep := catalog.BackupMark{Kind: catalog.MarkKeep, Backup: "b0123456789a"}
	if err := r.PutMark(t.Context(), keep, ""); err != nil {
		t.Fatal(err)
	}
	marks, _ := filepath.Glob(dir + "/*/" + keep.Key())
	if len(marks) != 1 || os.Rename(marks[0], elsewhere+"/mark") != nil || os.Symlink(elsewhere+"/mark", marks[0]) != nil {
		t.Fatalf("the mark is in %q", marks)
	}
	listed, _ := r.Marks(t.Context())
	err = r.refuseProtected(t.Context(), keep.Backup)
	if !errors.Is(err, ErrProtected) || !listed.Protected(keep.Backup) {
		t.Errorf("the backup can be deleted: %v", err)
	}
}

// A store that was away when a restore finished still has its hold.
func TestHoldOfFinishedRun(t *testing.T) {
	t.Parallel()
	ctx, stores := t.Context(), named(memory.New(nil), memory.New(nil))
	both, first := open(t, Options{Stores: stores}), open(t, Options{Stores: stores[:1]})
	if err := both.CreateHold(ctx, catalog.Hold{Run: testRun}); err != nil {
		t.Fatal(err)
	}
	for _, outcome := range []string{"stopped", "agents", "ok"} {
		run := catalog.Run{ID: testRun, Kind: catalog.RestoreRecords, Outcome: outcome, Started: testTime}
		if err := errors.Join(first.Record(ctx, run), first.ReleaseHold(ctx, testRun)); err != nil {
			t.Fatal(err)
		}
		holds, err := both.Holds(ctx)
		if held := outcome != "ok"; err != nil || len(holds) > 0 != held || (both.refuseHeld(ctx) != nil) != held {
			t.Errorf("after %s, the holds are %v: %v", outcome, holds, err)
		}
	}
}
