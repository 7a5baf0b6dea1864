package names

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/storagetest"
)

// The objects of a cluster, however many, hide neither this cluster nor the next one, and are not listed one by one.
func TestPathsAtEachLevel(t *testing.T) {
	keys := []string{"README", "a/lines/x.json", "team/b/lines/x.json", "lines/lines/x.json", "vm/snapshots/x",
		"lost/snapshots/l/x", "lost/changes/s/x"}
	for i := range 2 * maxEntries {
		keys = append(keys, fmt.Sprint("a/changes/s/", i))
	}
	inner := memory.New(nil)
	for _, key := range keys {
		storagetest.Put(t, inner, key, nil)
	}

	store, recorder := storagetest.Record(inner)
	want := []string{"a", "lines", "lost", "team/b"}
	if got, err := pathsIn(t.Context(), store); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
	if calls := recorder.Calls(); len(calls) != 8 {
		t.Errorf("want one listing of the root, of each cluster and of each other folder, got %q", calls)
	}
}

// Clusters can be behind the objects of other programs, so a search that gives up there has not found all of them.
func TestPathsBehindManyForeignObjects(t *testing.T) {
	for name, pattern := range map[string]string{"objects": "logs/%d", "folders": "logs/%d/x"} {
		store := memory.New(nil)
		storagetest.Put(t, store, "prod/lines/x.json", nil)
		for i := range max(maxEntries, maxFolders) + 1 {
			storagetest.Put(t, store, fmt.Sprintf(pattern, i), nil)
		}

		if got, err := pathsIn(t.Context(), store); !errors.Is(err, ErrLargeStore) || !slices.Equal(got, []string{"prod"}) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
