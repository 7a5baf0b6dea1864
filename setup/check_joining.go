package setup

import (
	"context"
	"errors"
	"slices"

	"github.com/requorum/requorum/backup/capture"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// manyUnjoined is a number of objects that shows that several rounds of a [capture.Joiner] have joined nothing.
const manyUnjoined = 5 * capture.JoinAfter

// A joinObstacle is why the changes in a store are not joined.
type joinObstacle string

const (
	lockedChanges      joinObstacle = "it locks them"
	unreadableChanges  joinObstacle = "these credentials may not read them"
	undeletableChanges joinObstacle = "these credentials may not delete them"
	piledUpChanges     joinObstacle = "it locks them, or serve may not read and delete them"
)

// describeJoining names the stores in which the captured changes are not joined. It changes nothing there.
func (c clusterProbe) describeJoining(ctx context.Context, h *history.History, say func(string, ...any)) {
	if c.settings.Capture == 0 {
		return
	}
	newest, _ := catalog.Newest(h.Snaps)
	listed := h.StoredChanges(ctx, max(0, newest.Revision-1))
	for _, store := range c.settings.Stores {
		if why := findJoinObstacle(ctx, listed, newest, store); why != "" {
			say("%s: captured changes cannot be joined in store %s, because %s; a restore reads one object for each %s "+
				"since the last backup, so take backups often", c.Name, store, why, c.settings.Capture)
		}
	}
}

// findJoinObstacle returns why the changes in a store are not joined, or "" if nothing shows that.
func findJoinObstacle(ctx context.Context, listed archive.Listing, newest catalog.Snapshot, store string) joinObstacle {
	// Before the first change, the database of a backup has the same lock, and needs the same right to be read.
	read, replaced, unjoined := "", archive.ChangesPrefix+storage.ProbeKey, 0
	if slices.Contains(newest.Stores, store) {
		read = newest.DataKey()
	}
	for _, s := range listed.Streams {
		s = s.In(store)
		unjoined += s.CountJoinable()
		if i := slices.IndexFunc(s.Objects, func(o archive.Object) bool { return !o.Failed }); i >= 0 {
			read = s.Key(s.Objects[i].Label)
			replaced = read
		}
	}

	a := listed.Archive
	if a.HasLockSetting(store) {
		return lockedChanges
	}
	if read != "" && errors.Is(a.ProbeRead(ctx, store, read), storage.ErrDenied) {
		return unreadableChanges
	}
	switch err := a.ProbeReplace(ctx, store, replaced); {
	case errors.Is(err, storage.ErrLocked), read != "" && storage.IsLocked(ctx, a.In(store).Stores[0].Store, read):
		return lockedChanges
	case errors.Is(err, storage.ErrDenied):
		return undeletableChanges
	case unjoined >= manyUnjoined:
		return piledUpChanges
	}
	return ""
}
