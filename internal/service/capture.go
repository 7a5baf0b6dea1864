package service

import (
	"context"
	"time"

	"github.com/requorum/requorum/internal/problem"
)

// A Capturer stores the changes of a cluster until ctx ends. backup takes a backup and waits for it, or returns false
// if it cannot begin. report receives [State.Captured] and the problems of the capture.
type Capturer func(ctx context.Context, backup func(context.Context) bool, report func(time.Time, ...problem.Problem))

// captureSource is the source of the problems of the capture.
const captureSource = "capture"

// capture captures the changes until stop is closed or ctx ends.
func (u *unit) capture(ctx context.Context, stop <-chan struct{}, c Cluster, term int) {
	u.capturing.Lock()
	defer u.capturing.Unlock()
	report := func(stored time.Time, found ...problem.Problem) {
		u.duringTerm(term, func() {
			u.s.problems.set(c.Name, captureSource, found...)
			if stored.After(u.current().Captured) {
				u.update(func(s *State) { s.Captured = stored })
			}
		})
	}
	if c.Capture == nil {
		report(time.Time{})
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c.Capture(ctx, u.backupNow, report)
	}()
	select {
	case <-ctx.Done():
	case <-stop:
	}
	cancel()
	<-ended
}

func (u *unit) backupNow(ctx context.Context) bool {
	ended, err := u.s.demand(u.name)
	if err == nil {
		select {
		case <-ctx.Done():
		case <-ended:
		}
	}
	return err == nil
}
