// Package locked asks a store whether it would refuse to delete an object.
package locked

import "context"

// A teller is a store that knows object locks, or a decorator that passes the question on.
type teller interface {
	// IsLocked reports whether a retention or a legal hold is known to protect the object. It changes nothing.
	IsLocked(ctx context.Context, key string) bool
}

// Is reports whether an object of the store is known to be locked. Most servers and roles cannot tell.
func Is(ctx context.Context, store any, key string) bool {
	t, ok := store.(teller)
	return ok && t.IsLocked(ctx, key)
}
