package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// A Protection is whether a store refuses to delete its newest backup.
type Protection struct {
	Text string // for a person; it follows the name of the store
	// LacksLock reports that the server knows no lock of an object that the configured lock should still protect.
	LacksLock bool
}

// ReadProtection asks the server about each object of the store's newest backup. snaps are just listed.
func (v *View) ReadProtection(ctx context.Context, snaps []catalog.Snapshot, now time.Time) Protection {
	b, _, ok := storage.LockingBucketOf(v)
	if !ok {
		return Protection{Text: "is not known to refuse deletion"}
	}

	p := Protection{Text: "has no backup yet, so its lock against deletion is not tested"}
	snaps = copiesIn(v.Name, snaps)
	if len(snaps) > 0 {
		newest := snaps[len(snaps)-1]
		lock, err := v.readLock(ctx, newest)
		p = lockFacts{rule: b.Rule(), taken: newest.Time, reported: lock, err: err}.judge(now)
	}

	if why := b.Unversioned(); why != "" {
		p.Text += "; a deleted or overwritten backup cannot be brought back, because " + why
	}
	return p
}

// lockTimeout limits a lookup of locks, which passes no decorator of a store.
const lockTimeout = 10 * time.Second

// FindUnlocked returns the names of the stores with [Protection.LacksLock]. It asks only those with a configured lock.
func (g *Guard) FindUnlocked(ctx context.Context, snaps []catalog.Snapshot, now time.Time) (stores []string) {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()

	for _, v := range g.Views {
		if v.Rule().For > 0 && v.ReadProtection(ctx, snaps, now).LacksLock {
			stores = append(stores, v.Name)
		}
	}
	return stores
}

// LockBase returns the backup in a store that the changes of a stream need from a moment on: the last one before it.
func (l Listing) LockBase(s *Stream, snaps []catalog.Snapshot, store string, from time.Time) (catalog.Snapshot, bool) {
	for _, b := range slices.Backward(copiesIn(store, snaps)) {
		if !b.Failed() && b.Time.Before(from) && l.MayInclude(s, b) {
			return b, true
		}
	}
	return catalog.Snapshot{}, false
}

// ExtensionInterval is the time between two attempts of capture to extend the locks of the [Listing.LockBase].
func (v *View) ExtensionInterval() time.Duration { return min(time.Minute, v.Rule().For/4) }

// FindUnextended returns the backup that the newest changes need, if the server reports that its lock ends before
// theirs although capture has had time to extend it. It sends at most one request.
func (v *View) FindUnextended(ctx context.Context, l Listing, snaps []catalog.Snapshot, now time.Time) (
	catalog.Snapshot, bool,
) {
	bucket, prefix, ok := storage.LockingBucketOf(v)
	if !ok || v.Rule().For == 0 || len(l.Streams) == 0 {
		return catalog.Snapshot{}, false
	}

	stream := l.Streams[len(l.Streams)-1]
	start, _ := v.Rule().Period(now)
	isOverdue := slices.ContainsFunc(stream.Objects, func(o Object) bool {
		return o.Store == v.Name && !o.Time.Before(start) && now.Sub(o.Time) > 3*v.ExtensionInterval()
	})
	base, hasBase := l.LockBase(stream, snaps, v.Name, start)
	if !isOverdue || !hasBase {
		return catalog.Snapshot{}, false
	}

	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	lock, err := bucket.Lock(ctx, prefix+base.ManifestKey(), v.oldest(base.ManifestKey()))
	return base, err == nil && lock.Until.Before(v.Rule().At(now).Until)
}

// lockFacts are the lock that a backup should have, and the answer of its server.
type lockFacts struct {
	rule     storage.LockRule
	taken    time.Time
	reported storage.Lock
	err      error // why reported is unknown
}

func (f lockFacts) judge(now time.Time) Protection {
	switch {
	case f.err != nil:
		return Protection{Text: "does not show whether it refuses deletion (s3:GetObjectRetention)"}
	case f.reported.Until.After(now):
		return Protection{Text: fmt.Sprintf("refuses to delete the newest backup until %s (%s mode)",
			f.reported.Until.UTC().Format(time.RFC3339), f.reported.Mode)}
	}

	shouldBeLocked := f.rule.For > 0 && now.Sub(f.taken) < f.rule.For
	return Protection{Text: "reports no lock against deletion of the newest backup", LacksLock: shouldBeLocked}
}
