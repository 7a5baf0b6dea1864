// Package urgent marks uploads that cannot be repeated later, so that a store is asked although it has just failed.
package urgent

import "context"

type key struct{}

// Mark returns a context whose uploads and listings pass an open circuit breaker.
func Mark(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Is reports whether ctx is marked.
func Is(ctx context.Context) bool { return ctx.Value(key{}) != nil }
