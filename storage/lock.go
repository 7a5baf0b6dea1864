package storage

import (
	"context"
	"slices"
	"strings"
	"time"
)

// This file reaches the object locks and versions of a store, through all its decorators.

// A decorator is a store that adds a prefix, which can be empty, to the keys of another one.
type decorator interface {
	Unwrap() (store any, prefix string)
}

// find returns the store below all decorators, if it is a T, and the prefix that keys have there.
func find[T any](store any) (layer T, prefix string, ok bool) {
	if d, wraps := store.(decorator); wraps {
		inner, own := d.Unwrap()
		layer, prefix, ok = find[T](inner)
		return layer, prefix + own, ok
	}
	layer, ok = store.(T)
	return layer, "", ok
}

// IsLocked reports whether a retention or a legal hold is known to protect an object. Most servers and roles cannot
// tell.
func IsLocked(ctx context.Context, store any, key string) bool {
	t, prefix, ok := find[interface {
		IsLocked(ctx context.Context, key string) bool
	}](store)
	return ok && t.IsLocked(ctx, prefix+key)
}

// DeleteMany deletes objects of one folder with few requests, if the store can, and returns the keys of which nothing
// is left. The caller deletes the others one by one, which also shows why that fails.
func DeleteMany(ctx context.Context, store any, keys []string) map[string]bool {
	deleter, prefix, ok := find[interface {
		DeleteMany(ctx context.Context, sorted []string) (deleted []string)
	}](store)
	if !ok {
		return nil
	}
	var whole []string
	for _, key := range slices.Sorted(slices.Values(keys)) {
		whole = append(whole, prefix+key)
	}
	deleted := map[string]bool{}
	for _, key := range deleter.DeleteMany(ctx, whole) {
		deleted[strings.TrimPrefix(key, prefix)] = true
	}
	return deleted
}

// A Lock forbids the deletion of a version. The zero value is no lock.
type Lock struct {
	Until time.Time
	Mode  string // governance or compliance
}

// A LockRule is how a store locks new objects. The zero value locks nothing.
type LockRule struct {
	For  time.Duration
	Mode string
}

// Period returns the day of a moment, or less for a shorter lock.
func (r LockRule) Period(t time.Time) (start, end time.Time) {
	length := min(r.For, 24*time.Hour)
	return t.Truncate(length), t.Truncate(length).Add(length)
}

// At returns the lock of an object that is written at a moment. All locks of a period end together, so that a backup
// and the changes after it seldom need an extension.
func (r LockRule) At(t time.Time) Lock {
	_, end := r.Period(t)
	return Lock{end.Add(r.For), r.Mode}
}

// A LockingBucket is a store that can have locks and versions. Calls can run at once. An empty version is
// the present one.
type LockingBucket interface {
	// Rule returns the configured lock.
	Rule() LockRule
	// Lock returns the lock that the server reports for an object. It can have ended. A missing key is fs.ErrNotExist.
	Lock(ctx context.Context, key, version string) (Lock, error)
	// SetLock replaces the lock of an object. Servers refuse a weaker one.
	SetLock(ctx context.Context, key, version string, l Lock) error
	// Unversioned returns why the last listing with [WithHistory] had no versions, or "".
	Unversioned() string
}

// LockingBucketOf returns the bucket below a store, and the prefix that the store's keys have in it.
func LockingBucketOf(store any) (b LockingBucket, prefix string, ok bool) {
	return find[LockingBucket](store)
}

// ExtendLock locks an object for at least as long as one that is written now. A lock in force keeps its mode.
func ExtendLock(ctx context.Context, b LockingBucket, key, version string, now time.Time) error {
	want := b.Rule().At(now)
	has, _ := b.Lock(ctx, key, version) // SetLock does not need the right to read it
	if !has.Until.Before(want.Until) {
		return nil
	}
	if has.Until.After(now) {
		want.Mode = has.Mode
	}
	return b.SetLock(ctx, key, version, want)
}

// A Version is one content that a key has had.
type Version struct {
	ID, ETag string
	Size     int64
	Modified time.Time
}

// A KeyHistory describes a key that has more than one version or delete marker.
type KeyHistory struct {
	Versions []Version // the oldest first; never empty
	Hidden   bool      // by a delete marker
}
