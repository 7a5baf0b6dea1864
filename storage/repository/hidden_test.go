package repository

import (
	"context"
	"iter"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/storagetest"
)

// hidingStore lists as MinIO does beside an object with the name of a directory: what begins there finds nothing.
type hidingStore struct {
	storage.Store
	dir string
}

func (s *hidingStore) List(ctx context.Context, prefix, after string) iter.Seq2[storage.Object, error] {
	if strings.HasSuffix(path.Dir(prefix+"x"), "/"+s.dir) {
		return func(func(storage.Object, error) bool) {}
	}
	return s.Store.List(ctx, prefix, after)
}

func TestHiddenBackups(t *testing.T) {
	store := &hidingStore{Store: memory.New(nil)}
	r := open(t, Options{Stores: named(memory.New(nil), store)})
	snap, _ := take(t, r, testTime, 5, database(100, 1))
	store.dir = "snapshots"
	wantError(t, "copy", r.Copy(t.Context(), snap.In(r.Stores()[0]), r.Stores()[1], nil), errUnlisted)

	up := begin(t, open(t, Options{Stores: named(store)}), testTime.Add(time.Hour), 6)
	if _, err := up.Data(t.Context(), from(database(100, 2))); err != nil {
		t.Fatal(err)
	}
	_, err := up.Commit(t.Context(), testManifest(6))
	wantError(t, "commit", err, errUnlisted)
}

// What is left of a protected backup is no leftover.
func TestProtectedBackupIsNotSwept(t *testing.T) {
	store := memory.New(nil)
	r := open(t, Options{Stores: named(store), SweepAfter: time.Nanosecond})
	for i := range int64(2) {
		snap, _ := take(t, r, testTime.Add(time.Duration(i)*time.Hour), 5+i, database(100, 1))
		err := store.Delete(t.Context(), "dcs/"+snap.ManifestKey())
		if err == nil && i == 0 {
			err = r.PutMark(t.Context(), catalog.BackupMark{Kind: catalog.MarkKeep, Backup: snap.ID}, "")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if found, err := r.Leftovers(t.Context()); err != nil || len(found) != 1 {
		t.Errorf("%v: %v", found, err)
	}
}

// An object with the name of a folder makes a listing incomplete, unless the backups below it are listed.
func TestHiddenFolders(t *testing.T) {
	for _, above := range []string{"/..", "/../.."} {
		store := memory.New(nil)
		r := open(t, Options{Stores: named(store), SweepAfter: time.Nanosecond})
		snap, _ := take(t, r, testTime, 5, database(100, 1))
		storagetest.Put(t, store, path.Clean("dcs/"+snap.ManifestKey()+above), nil)
		list(t, r)
		if err := store.Delete(t.Context(), "dcs/"+snap.ManifestKey()); err != nil {
			t.Fatal(err)
		}
		_, err := r.Snapshots(t.Context())
		if swept, _ := r.Sweep(t.Context()); err == nil || len(swept) > 0 {
			t.Errorf("%s: %v, swept %v", above, err, swept)
		}
	}
}

// Lines that are hidden stop a backup. Lines that are missing do not.
func TestHiddenLines(t *testing.T) {
	store := &hidingStore{Store: memory.New(nil), dir: "lines"}
	r := open(t, Options{Stores: named(store)})
	take(t, r, testTime, 5, database(100, 1))
	seen := catalog.Seen{ClusterID: "0123456789abcdef", Revision: 1, Time: testTime}
	_, _, _, err := r.Continue(t.Context(), seen)
	wantError(t, "hidden", err, errUnlisted, "lines/")
	store.dir = ""
	if _, opened, _, err := r.Continue(t.Context(), seen); err != nil || !opened {
		t.Errorf("missing: opened %v: %v", opened, err)
	}
}

// A hidden mark is noticed with and without the right to read it.
func TestHiddenMarks(t *testing.T) {
	for _, denied := range []string{"no key has this", "marks/"} {
		store := &hidingStore{Store: memory.New(nil)}
		limited := storagetest.Break(store, storagetest.Faults{Get: func(key string, _ int64) error {
			return refuse(denied, storage.ErrDenied)(key)
		}})
		r := open(t, Options{Stores: named(limited)})
		snap, _ := take(t, r, testTime, 5, database(100, 1))
		other, _ := take(t, r, testTime.Add(time.Hour), 6, database(100, 2))
		keep := catalog.BackupMark{Kind: catalog.MarkKeep, Backup: snap.ID}
		if err := r.PutMark(t.Context(), keep, ""); err != nil {
			t.Fatal(err)
		}
		store.dir = "marks"
		wantError(t, "delete", r.Delete(t.Context(), snap), errUnlisted)
		wantError(t, "release", r.RemoveMark(t.Context(), keep), errUnlisted)
		both := open(t, Options{Stores: named(limited, memory.New(nil))})
		wantError(t, "copy", both.Copy(t.Context(), snap, both.Stores()[1], nil), errUnlisted)
		store.dir = ""
		if err := r.Delete(t.Context(), other); err != nil || len(list(t, r)) != 1 {
			t.Errorf("after the repair: %v", err)
		}
	}
}
