package restore

import (
	"context"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// changeListings is a store that counts the listings of captured changes.
type changeListings struct {
	storage.Store
	count atomic.Int32
}

func (s *changeListings) List(ctx context.Context, prefix, after string) iter.Seq2[storage.Object, error] {
	if strings.Contains(prefix, "changes/") {
		s.count.Add(1)
	}
	return s.Store.List(ctx, prefix, after)
}

// A finder lists the captured changes again only for earlier revisions, or after a handover.
func TestFindersShareTheListing(t *testing.T) {
	store := &changeListings{Store: memory.New(time.Now)}
	repo, err := repository.New(repository.Options{Cluster: "dcs", Stores: []repository.Named{{Name: "a", Store: store}}})
	if err != nil {
		t.Fatal(err)
	}
	r, h := restorationOf(&Options{Repository: repo}), &storedHistory{History: *history.Load(t.Context(), repo)}
	h.Snaps = []catalog.Snapshot{{Revision: 100}}
	h.listCaptured(t.Context())
	listsAgain := func(after int64) bool {
		store.count.Store(0)
		r.archive.newFinder(h, "").Captured(t.Context(), after)
		return store.count.Load() > 0
	}

	if listsAgain(100) || listsAgain(101) {
		t.Error("the listing is not shared")
	}
	if !listsAgain(99) {
		t.Error("a listing is used for earlier revisions than it has")
	}
	if h.ForgetChanges(); !listsAgain(100) {
		t.Error("a listing is used after it was forgotten")
	}
}
