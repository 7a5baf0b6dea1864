package repository

import (
	"context"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/storagetest"
)

// unmountedBeforeManifest returns a directory whose contents go away just before a manifest is written to it.
func unmountedBeforeManifest(t *testing.T) storage.Store {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "store")
	store, err := file.New(file.Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	return storagetest.Break(store, storagetest.Faults{Put: func(key string) error {
		if !catalog.IsManifest(strings.TrimPrefix(key, "dcs/")) {
			return nil
		}
		return os.Rename(dir, dir+".unmounted")
	}})
}

func TestStoreGoesDuringBackup(t *testing.T) {
	r := open(t, Options{Stores: named(unmountedBeforeManifest(t))})
	up := begin(t, r, testTime, 5)
	if _, err := up.Data(t.Context(), from(database(100, 1))); err != nil {
		t.Fatal(err)
	}
	_, err := up.Commit(t.Context(), testManifest(5))
	wantError(t, "commit", err, errVanished)
	if snaps := list(t, r); len(snaps) > 0 {
		t.Errorf("a backup without its database is listed: %v", snaps)
	}
}

func TestStoreGoesDuringCopy(t *testing.T) {
	r := open(t, Options{Stores: named(memory.New(nil), unmountedBeforeManifest(t))})
	snap, _ := take(t, r, testTime, 5, database(100, 1))
	wantError(t, "copy", r.Copy(t.Context(), snap, r.Stores()[1], nil), errVanished)
	if stores := list(t, r)[0].Stores; len(stores) != 1 {
		t.Errorf("a copy without its database is listed: %v", stores)
	}
}

// lateStore has its objects in no listing yet.
type lateStore struct{ storage.Store }

func (lateStore) List(context.Context, string, string) iter.Seq2[storage.Object, error] {
	return func(func(storage.Object, error) bool) {}
}

func TestBackupNeedsNoListing(t *testing.T) {
	denied := storagetest.Faults{List: func(string, string) error { return storage.ErrDenied }}
	for _, store := range []storage.Store{lateStore{memory.New(nil)}, storagetest.Break(memory.New(nil), denied)} {
		r := open(t, Options{Stores: named(store)})
		data := database(100, 1)
		snap, _ := take(t, r, testTime, 5, data)
		fetched(t, r, snap, data)
	}
}
