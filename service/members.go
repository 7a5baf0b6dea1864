package service

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/storage/catalog"
)

// The pause between two backups for one change of the members doubles from the first value to the second.
const firstMemberPause, longestMemberPause = 10 * time.Second, time.Hour

// A memberWatch decides when a backup is taken for changed voters. After the loss of most disks, only a backup shows
// that another member exists, whose disk may have the newest data.
type memberWatch struct {
	voters   []string // as last observed
	isStored bool     // the newest backup has them, or no backup is needed for them
	due      time.Time
	pause    time.Duration
}

// needsBackup reports whether a backup must store the voters of a round now. It reads the stores only at the start, and
// after a change.
func (w *memberWatch) needsBackup(ctx context.Context, histories *historyCache, r check.Round) bool {
	voters, now := r.Voters(), r.Survey.Time
	if len(voters) == 0 {
		return false
	}
	if !slices.Equal(voters, w.voters) {
		*w = memberWatch{voters: voters, pause: firstMemberPause}
	}
	if w.isStored || now.Before(w.due) {
		return false
	}
	w.due, w.pause = now.Add(w.pause), min(2*w.pause, longestMemberPause)

	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	h := histories.since(ctx, now)
	newest, exists := catalog.LastTaken(h.Snaps)
	if !exists {
		w.isStored = h.SnapsErr == nil
		return false
	}
	manifest, err := h.Manifest(ctx, newest)
	w.isStored = err == nil && !r.HasOtherVotersThan(manifest)
	return err == nil && !w.isStored
}
