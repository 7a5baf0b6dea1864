package daemon

import (
	"context"
	"time"

	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/storage/repository"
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

// readChanges finds how far the captured changes continue the newest backup.
func (s *Stored) readChanges(ctx context.Context, repo *repository.Repository) {
	newest := s.newestGood()
	if newest == nil {
		return
	}
	lines, _ := repo.Lines(ctx) // the same stores fail as for the backups
	listed := repo.Changes().In(newest.Stores...).List(ctx, lines, newest.Revision)
	if s.Captured = listed.Reach(*newest).Time; len(listed.Streams) > 0 {
		s.CaptureBegan = listed.Streams[0].Began
	}
}

// StoredUntil returns the last moment at which everything was known to be stored, by the listing or by the capture of
// this replica. It is zero without capture, and without a backup.
func (s State) StoredUntil() time.Time {
	switch {
	case s.Stored == nil || s.Stored.Captured.IsZero():
		return time.Time{}
	case s.Captured.After(s.Stored.Captured):
		return s.Captured.UTC()
	}
	return s.Stored.Captured
}

// judgeWithCapture returns a [Cluster.Judge] that also knows what capture has stored since the listing.
func (u *unit) judgeWithCapture(c Cluster) func(time.Time, Stored) []problem.Problem {
	began := u.s.o.Now()
	return func(now time.Time, s Stored) []problem.Problem {
		state := u.current()
		if s.Captured = state.StoredUntil(); state.Captured.IsZero() {
			s.Starting = began
		}
		return c.Judge(now, s)
	}
}
