package capture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	reviewTime = time.Minute // between two reviews, if nothing is suspected
	// The pause after a backup doubles while further ones are needed, so that a lasting cause does not load etcd.
	shortestPause = time.Second
	longestPause  = 5 * time.Minute
)

// access is what a member shows of its users and roles, which no watch delivers.
type access struct {
	revision uint64 // 0 if unknown
	enabled  bool   // authentication is known to be on
	seen     time.Time
}

var errUsersChanged = errors.New("users or roles have changed since the last backup")

// guard takes a backup whenever the stored changes do not follow one without a gap, whatever the cause.
func (c *capture) guard(ctx context.Context) {
	var taken time.Time
	extended := map[string]time.Time{} // by store
	for wait, pause := reviewTime, shortestPause; ; {
		select {
		case <-ctx.Done():
			return
		case <-c.review:
			wait = 0
		case <-time.After(wait):
		}
		c.extendLocks(ctx, extended)
		helps, lacks := c.reviewStores(ctx)
		quiet := min(2*wait+time.Second, reviewTime) // a new line is recorded some time after the event
		switch wait = min(pause, 10*time.Second); {
		case lacks == nil:
			wait = quiet
		case helps && time.Since(taken) >= pause && ctx.Err() == nil:
			isRepeated := time.Since(taken) < pause+reviewTime/2
			if !c.Backup(ctx) {
				break
			}
			c.Log.Info("capture has needed a backup", "reason", lacks)
			if wait, taken, pause = 0, time.Now(), min(2*pause, longestPause); !isRepeated {
				pause = shortestPause
			}
		}
	}
}

// reviewStores returns why the stream may not be restorable, or nil, and whether a backup helps now.
func (c *capture) reviewStores(ctx context.Context) (helps bool, lacks error) {
	c.mu.Lock()
	stream, start, stored, users, isWatching := c.stream, c.start, maps.Clone(c.stored), c.access, c.watchErr == nil
	c.mu.Unlock()
	if stream == nil {
		return false, nil
	}
	base, lacks := c.findBase(ctx, stream, start, users)
	if helps = lacks != nil; !helps {
		helps, lacks = c.findGap(ctx, stream, base, stored)
	}
	c.mu.Lock()
	if len(c.review) == 0 { // otherwise the result is outdated
		c.lacks = lacks
	}
	c.mu.Unlock()
	if helps {
		holds, _ := briefly(ctx, c.Repository.Holds) // the backup asks again
		helps = len(holds) == 0 && isWatching
	}
	return helps, lacks
}

// briefly gives a listing its own time, so that a store that hangs does not take that of the next one.
func briefly[T any](ctx context.Context, list func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	return list(ctx)
}

// findBase returns the newest backup that is a state of the stream and has the present users. An import does not
// count, because no restore chooses it.
func (c *capture) findBase(ctx context.Context, s *changes.Stream, start int64, users access) (
	catalog.Snapshot, error,
) {
	backups, err := briefly(ctx, c.Repository.Snapshots)
	lines, _ := briefly(ctx, c.Repository.Lines) // the same stores fail
	catalog.Mark(backups, lines)
	for i, l := range slices.Backward(lines) { // the next backup continues the cluster's last line
		if l.ClusterID == s.ClusterID && l.Source != catalog.LineImport {
			lines = lines[i:]
			break
		}
	}
	for _, b := range slices.Backward(backups) {
		if b.Failed() || b.Imported || b.Revision < start || b.Time.After(time.Now()) ||
			!(changes.Listing{Lines: lines}).MayInclude(s, b) {
			continue
		}
		if b.Time.After(users.seen) { // members can count the changes of users differently
			return b, nil
		}
		m, _ := briefly(ctx, func(ctx context.Context) (catalog.Manifest, error) { return c.Repository.Manifest(ctx, b) })
		if users.revision > 1 && users.revision != m.AuthRevision || users.enabled && !m.AuthEnabled {
			return b, errUsersChanged
		}
		return b, nil
	}
	return catalog.Snapshot{}, cmp.Or(err, errors.New("the changes follow no backup"))
}

// findGap returns an error if a store lacks revisions that it has taken, or if no store answers.
func (c *capture) findGap(ctx context.Context, s *changes.Stream, base catalog.Snapshot, stored map[string]int64) (
	helps bool, lacks error,
) {
	answered := false
	for store, last := range stored {
		listed, err := briefly(ctx, func(ctx context.Context) (*changes.Stream, error) {
			l := c.archive.In(store).List(ctx, nil, base.Revision)
			return l.Named(s.Name), l.Err
		})
		if reach := listed.Reach(catalog.Moment{Revision: base.Revision}).Revision; err == nil && reach < last {
			return true, fmt.Errorf("store %s lacks revision %d", store, reach+1)
		}
		if answered, lacks = answered || err == nil, err; answered {
			lacks = nil
		}
	}
	return false, lacks
}
