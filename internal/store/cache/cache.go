// Package cache reuses answers of a store, because each request costs time and money. Only calls whose context allows
// it get such answers: the routine work of serve gets old ones, and a check or a plan only those of its own gathering.
// Verifications, and all steps after a question, ask the store.
package cache

import (
	"context"
	"strings"
	"time"
)

// MaxAge is how long an answer about old objects is reused. With the time between two listings, that is below a day.
const MaxAge = 23*time.Hour + 30*time.Minute

// A permission is what a context allows. The zero value allows nothing.
type permission struct {
	old         bool
	listedSince time.Time
}

// objectsSince returns from when on the contents of objects are reused, or the zero time.
func (p permission) objectsSince() time.Time {
	if p.old {
		return time.Now().Add(-MaxAge)
	}
	return p.listedSince
}

// listingsSince returns from when on the listings of a folder are reused, or the zero time.
func (p permission) listingsSince(folder string) time.Time {
	if !p.old && strings.HasSuffix(folder, "/changes/") {
		return time.Time{}
	}
	return p.listedSince
}

type permissionKey struct{}

func permissionOf(ctx context.Context) permission {
	p, _ := ctx.Value(permissionKey{}).(permission)
	return p
}

// Allow returns a context in which answers about objects that do not change are reused for [MaxAge]: the contents of
// lines, manifests and records, the names of old changes, and locks.
func Allow(ctx context.Context) context.Context { return AllowListings(ctx, time.Time{}) }

// AllowListings is [Allow], and also reuses listings that began at since or later, unless this process has changed
// their folder. Holds and marks are always listed anew.
func AllowListings(ctx context.Context, since time.Time) context.Context {
	return context.WithValue(ctx, permissionKey{}, permission{true, since})
}

// GatherOnce returns a context in which lines, backups and records are listed and read once from since on. Captured
// changes are always listed anew, because the service moves them from its queue to the store when etcd fails.
func GatherOnce(ctx context.Context, since time.Time) context.Context {
	return context.WithValue(ctx, permissionKey{}, permission{listedSince: since})
}

// GatheredSince returns the time that [GatherOnce] was given, or the zero time.
func GatheredSince(ctx context.Context) time.Time { return permissionOf(ctx).listedSince }

// Forbid returns a context in which nothing is reused.
func Forbid(ctx context.Context) context.Context {
	return context.WithValue(ctx, permissionKey{}, permission{})
}

// IsAllowed reports whether ctx comes from [Allow] or [AllowListings].
func IsAllowed(ctx context.Context) bool { return permissionOf(ctx).old }
