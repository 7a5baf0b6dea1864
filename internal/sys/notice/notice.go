// Package notice lets work that has no output of its own report what it meets on the way. The command decides whether
// that is shown.
package notice

import (
	"context"
	"slices"
)

// A Kind is the subject of a notice.
type Kind int

const (
	// Waiting names what the work waits for.
	Waiting Kind = iota
	// MissingMount warns that a store uses the disk beneath its mount point.
	MissingMount
)

type listenerKey struct{}

// With returns a context whose notices go to listen. Calls of listen can run at once, and can repeat a text.
func With(ctx context.Context, listen func(kind Kind, text string)) context.Context {
	return context.WithValue(ctx, listenerKey{}, listen)
}

// Without returns a context that drops the notices of some kinds.
func Without(ctx context.Context, dropped ...Kind) context.Context {
	return With(ctx, func(kind Kind, text string) {
		if !slices.Contains(dropped, kind) {
			Send(ctx, kind, text)
		}
	})
}

// Send passes a notice to the listener of ctx, if it has one.
func Send(ctx context.Context, kind Kind, text string) {
	if listen, ok := ctx.Value(listenerKey{}).(func(Kind, string)); ok {
		listen(kind, text)
	}
}
