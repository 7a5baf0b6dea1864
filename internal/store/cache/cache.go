// Package cache lets the routine work of serve reuse answers of a store, because each request costs money. Only calls
// whose context allows it get such answers. So commands, verifications and drills always ask the store.
package cache

import (
	"context"
	"time"
)

// MaxAge is how long an answer about old objects is reused. With the time between two listings, that is below a day.
const MaxAge = 23*time.Hour + 30*time.Minute

// A permission is what a context allows. The zero value allows nothing.
type permission struct {
	old         bool
	listedSince time.Time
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

// Forbid returns a context in which nothing is reused.
func Forbid(ctx context.Context) context.Context {
	return context.WithValue(ctx, permissionKey{}, permission{})
}

// IsAllowed reports whether ctx comes from [Allow] or [AllowListings].
func IsAllowed(ctx context.Context) bool { return permissionOf(ctx).old }
