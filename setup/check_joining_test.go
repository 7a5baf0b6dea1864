package setup

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/storagetest"
)

type lockedStore struct{ storage.Store }

func (lockedStore) IsLocked(context.Context, string) bool { return true }

func TestFindJoinObstacle(t *testing.T) {
	with := func(f storagetest.Faults) storage.Store { return storagetest.Break(memory.New(nil), f) }
	refuseReads := func(err error) storage.Store {
		return with(storagetest.Faults{Get: func(string, int64) error { return err }})
	}
	for name, c := range map[string]struct {
		store   storage.Store
		objects int64
		want    joinObstacle
	}{
		"a new store":               {memory.New(nil), 0, ""},
		"between two rounds":        {memory.New(nil), 50, ""},
		"no response":               {refuseReads(storage.ErrUnreachable), 3, ""},
		"locked":                    {lockedStore{memory.New(nil)}, 3, lockedChanges},
		"locked, before any change": {lockedStore{memory.New(nil)}, 0, lockedChanges},
		"write only":                {refuseReads(storage.ErrDenied), 3, unreadableChanges},
		"write only, and new":       {refuseReads(storage.ErrDenied), 0, unreadableChanges},
		"a refusal that is hidden":  {memory.New(nil), 200, piledUpChanges},
		"no deletion": {with(storagetest.Faults{Delete: func(string) error { return storage.ErrDenied }}), 3,
			undeletableChanges},
	} {
		a, now := &archive.Archive{Stores: []archive.Store{{Name: "main", Store: c.store}}}, time.Now()
		stream, backup := a.NewStream(strings.Repeat("0", 16), now), catalog.NewSnapshot("l1", now, 1, false)
		backup.Stores = []string{"main"}
		for i := range c.objects {
			label := archive.Label{First: i + 2, Last: i + 2, Time: now, Tag: stream.ClusterID}
			storagetest.Put(t, c.store, stream.Key(label), []byte("x"))
		}

		if got := findJoinObstacle(t.Context(), a.List(t.Context(), nil, 0), backup, "main"); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
