package service

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
)

// A backgroundCheck repeats a slow part of check beside the observations, and keeps its last problems. One goroutine
// calls its methods.
type backgroundCheck struct {
	pause time.Duration // between two rounds

	cancel    context.CancelFunc
	running   sync.WaitGroup
	isRunning atomic.Bool
	found     atomic.Pointer[[]message.Finding]
}

// A checkRound returns the open problems, and whether it needs no repetition.
type checkRound func(context.Context) (found []message.Finding, isLast bool)

// restart ends the current rounds, and begins others. They outlast ctx, until stop is called.
func (b *backgroundCheck) restart(ctx context.Context, next checkRound) {
	b.stop()
	ctx, b.cancel = context.WithCancel(context.WithoutCancel(ctx))
	b.isRunning.Store(true)
	b.running.Go(func() {
		defer b.isRunning.Store(false)
		for {
			found, isLast := next(ctx)
			if ctx.Err() != nil {
				return
			}
			if b.found.Store(&found); isLast || timeout.Sleep(ctx, b.pause) != nil {
				return
			}
		}
	})
}

// stop ends the rounds, and waits for them.
func (b *backgroundCheck) stop() {
	if b.cancel != nil {
		b.cancel()
		b.running.Wait()
	}
}

// problems returns the result of the last round, which the caller must not change.
func (b *backgroundCheck) problems() []message.Finding {
	if found := b.found.Load(); found != nil {
		return *found
	}
	return nil
}
