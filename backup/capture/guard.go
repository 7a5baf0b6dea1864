package capture

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// The time between two reviews grows after each event, up to one of these limits.
	reviewTime = 11 * time.Minute // all stores are complete; Options.Listed comes earlier
	repairTime = time.Minute      // one is not
	urgentTime = 5 * time.Second  // none is, or a backup is needed

	sharedFor = time.Minute // the age up to which a history of Options.Listed is used

	// The pause after a backup doubles while further ones are needed, so that a lasting cause does not load etcd.
	shortestPause = time.Second
	longestPause  = 5 * time.Minute
)

// guard reviews the stores, and takes a backup if that is the only way to complete one, whatever the cause.
func (c *capture) guard(ctx context.Context) {
	var taken time.Time
	for wait, pause := reviewTime, shortestPause; ; {
		var shared *history.History
		select {
		case <-ctx.Done():
			return
		case <-c.review:
			wait = 0
		case shared = <-c.Listed:
		case <-time.After(wait):
		}
		limit, reason := c.reviewStores(ctx, shared)
		wait = min(2*wait+time.Second, limit) // a new line is recorded some time after the event
		if reason == nil || time.Since(taken) < pause {
			continue
		}
		isRepeated := time.Since(taken) < pause+repairTime/2
		if c.isHeld(ctx) || ctx.Err() != nil || !c.Backup(ctx) {
			wait = retryTime
			continue
		}
		c.Log.Debug("capture has needed a backup", "reason", reason)
		if wait, taken, pause = 0, time.Now(), min(2*pause, longestPause); !isRepeated {
			pause = shortestPause
		}
	}
}

// reviewStores completes the stores. It returns the longest time until the next review, and why a backup is needed now.
// shared can be nil. It is older than the review, so it counts only if it shows that nothing needs to be done.
func (c *capture) reviewStores(ctx context.Context, shared *history.History) (limit time.Duration, backupReason error) {
	c.mu.Lock()
	r := storeReview{repo: c.Repository, stream: c.stream, start: c.start, users: c.access}
	var taken []int64
	for _, d := range c.destinations {
		taken = append(taken, d.taken.Revision)
	}
	c.mu.Unlock()
	if r.stream == nil {
		return reviewTime, nil
	}
	if r.shared = shared; !r.isCompleteInShared(ctx, c.destinations, taken) {
		r.shared = nil
		r.findBases(c.load(ctx))
	}
	c.followEncryption(ctx, r.newest)
	if r.isLeft || catalog.IsFuture(r.stream.Began, time.Now()) { // it can include no new backup
		c.left.Store(r.stream)
		return urgentTime, nil
	}

	complete := 0
	for i, d := range c.destinations {
		found := r.complete(ctx, d.Name, taken[i])
		if found.lacks == nil {
			complete++
		}
		if c.noteGap(d, found) {
			backupReason = found.lacks
		}
	}
	switch {
	case complete == len(c.destinations):
		return reviewTime, nil
	case complete > 0 && backupReason == nil:
		return repairTime, nil
	}
	return urgentTime, backupReason
}

// noteGap records the result of a review, and reports whether a backup would help the store now.
func (c *capture) noteGap(d *destination, found storeGap) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if isOutdated := len(c.review) > 0; !isOutdated {
		d.lacks = found.lacks
	}
	return found.needsBackup && c.watchErr == nil
}

// isHeld reports whether a restore runs that has not proven its cluster yet.
func (c *capture) isHeld(ctx context.Context) bool {
	if holds, _ := withListTimeout(ctx, c.Repository.Holds); len(holds) == 0 { // the backup asks again
		return false
	}
	h := c.load(ctx)
	return slices.ContainsFunc(h.Holds, func(hold catalog.Hold) bool { return history.PausesBackups(hold, h.Lines) })
}

func (c *capture) load(ctx context.Context) *history.History {
	ctx, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	return history.Load(ctx, c.Repository)
}

// withListTimeout gives a listing its own time, so that a store that hangs does not take that of the next one.
func withListTimeout[T any](ctx context.Context, list func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	return list(ctx)
}
