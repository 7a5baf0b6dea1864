package archive

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"sync"
	"time"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// lockCache caches object lock lookups, for a process that keeps its repository.
type lockCache struct {
	mu      sync.Mutex
	last    lockAnswer
	retryAt map[string]time.Time // by the prefixes of the backups that a lock has kept
}

type lockAnswer struct {
	storage.Lock
	backup string // its prefix
	asked  time.Time
}

// readLock returns the lock that ends first among the objects of a backup. The store must be a
// [storage.LockingBucket].
func (v *View) readLock(ctx context.Context, b catalog.Snapshot) (weakest storage.Lock, _ error) {
	v.locks.mu.Lock()
	last := v.locks.last
	v.locks.mu.Unlock()
	if last.backup == b.Prefix && time.Since(last.asked) < time.Hour {
		return last.Lock, nil
	}

	bucket, prefix, _ := storage.LockingBucketOf(v)
	for i, key := range []string{b.ManifestKey(), b.DataKey(), b.FactsKey()} {
		l, err := bucket.Lock(ctx, prefix+key, v.oldest(key))
		if i > 0 && errors.Is(err, fs.ErrNotExist) { // facts are optional, and a missing database is reported as damage
			continue
		}
		if err != nil {
			return storage.Lock{}, err
		}
		if i == 0 || l.Until.Before(weakest.Until) {
			weakest = l
		}
		if weakest.Until.IsZero() {
			break
		}
	}

	// A missing lock is a problem, which must not last longer than a stray response.
	if isMissing := v.Rule().For > 0 && weakest.Until.IsZero(); !isMissing {
		v.locks.mu.Lock()
		defer v.locks.mu.Unlock()
		v.locks.last = lockAnswer{weakest, b.Prefix, time.Now()}
	}
	return weakest, nil
}

// NoteLocked records that a lock has kept a backup from being deleted. The next attempt is due when the configured lock
// ends. The end of any other lock is unknown: then it is due after a quarter of the backup's age, or a week.
func (v *View) NoteLocked(b catalog.Snapshot, now time.Time) {
	due := v.Rule().At(b.Time).Until
	switch late := now.Sub(due); {
	case v.Rule().For > 0 && late < 0:
	case v.Rule().For > 0 && late < time.Hour: // the clock of the store may be behind
		due = now
	default:
		due = now.Add(min(now.Sub(b.Time)/4, 7*day))
	}
	v.locks.mu.Lock()
	defer v.locks.mu.Unlock()
	if v.locks.retryAt == nil {
		v.locks.retryAt = map[string]time.Time{}
	}
	maps.DeleteFunc(v.locks.retryAt, func(_ string, at time.Time) bool { return at.Before(now) })
	v.locks.retryAt[b.Prefix] = due
}

// IsStillLocked reports whether the next attempt to delete a backup is not due yet; see [View.NoteLocked].
func (v *View) IsStillLocked(b catalog.Snapshot, now time.Time) bool {
	v.locks.mu.Lock()
	defer v.locks.mu.Unlock()
	return now.Before(v.locks.retryAt[b.Prefix])
}
