package storage

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"
)

// Unfinished is an upload that has not become an object: it is running, or its program was killed.
type Unfinished struct {
	// the key it was meant for; with a slash at its end, a directory in which nothing was stored yet
	Key     string
	Size    int64         // bytes stored so far; 0 if the store does not tell
	ID      string        // distinguishes several uploads of one key
	Started time.Time     // by the store's clock; for a directory, when the last byte was written
	Age     time.Duration // since Started, by the store's clock
}

// Sweeper is an optional interface of stores that can contain unfinished uploads. A store cannot distinguish a dead
// upload from a slow one. So the caller aborts only those that are older than any upload can be, by the store's own
// clock. Unfinished and Abort return [ErrSweepDenied] if the credentials lack an optional right.
type Sweeper interface {
	// Unfinished yields the unfinished uploads of keys that begin with prefix, in no particular order. An
	// error is yielded once, as the last pair.
	Unfinished(ctx context.Context, prefix string) iter.Seq2[Unfinished, error]

	// Abort removes what an unfinished upload has stored; its Put, if it still runs, fails. One
	// that is gone already, or has become an object, is no error, and the object stays.
	Abort(ctx context.Context, u Unfinished) error

	// Now returns the time of the store's own clock, for comparisons with Object.Modified and Unfinished.Started.
	Now(ctx context.Context) (time.Time, error)
}

// AsSweeper returns s as a Sweeper. If s is none, the result has no unfinished uploads, and its Now returns
// errors.ErrUnsupported.
func AsSweeper(s Store) Sweeper {
	if sw, ok := s.(Sweeper); ok {
		return sw
	}
	return noSweeper{}
}

type noSweeper struct{}

func (noSweeper) Unfinished(context.Context, string) iter.Seq2[Unfinished, error] {
	return func(func(Unfinished, error) bool) {}
}

func (noSweeper) Abort(context.Context, Unfinished) error { return nil }

func (noSweeper) Now(context.Context) (time.Time, error) {
	return time.Time{}, fmt.Errorf("the store's clock: %w", errors.ErrUnsupported)
}
