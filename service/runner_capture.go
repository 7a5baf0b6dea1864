package service

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/backup/capture"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// A capturer stores the changes of a cluster until ctx ends.
type capturer func(context.Context, captureHooks)

// captureHooks connect a [capturer] with the service.
type captureHooks struct {
	// Backup takes a backup and waits for it. It returns false if it cannot begin, or if another one may be enough.
	Backup func(context.Context) bool
	// Report receives [state.Captured] and the problems of the capture.
	Report func(time.Time, ...message.Finding)
	// Tried signals that a watch has begun, or has failed. Scheduled backups wait for the first call.
	Tried func()
	// StoreIsBack has the stores listed, so that the problem of an outage ends with the outage.
	StoreIsBack func()
	// Stores receives the state of each store, as often as Report.
	Stores func([]capture.StoreStatus)
}

const (
	// startTime is how long capture and the schedule of backups wait for each other at their start.
	startTime = 10 * time.Second
	// justEnded is the age up to which capture may not have seen a backup when it asks for one.
	justEnded = time.Second
)

// afterWatch delays backups until tried is closed. Changes continue only a backup that is taken after their watch has
// begun, so capture would need a second one.
func afterWatch(tried <-chan struct{}, backup Work) Work {
	return func(ctx context.Context, log *slog.Logger, run string) (JobReport, error) {
		select {
		case <-tried:
		case <-ctx.Done():
		case <-time.After(startTime):
		}
		return backup(ctx, log, run)
	}
}

// captureSource is the source of the problems of the capture.
const captureSource = "capture"

// capture captures the changes until stop is closed or ctx ends. It closes tried; see [captureHooks].
func (cr *clusterRunner) capture(ctx context.Context, stop <-chan struct{}, c clusterJobs, term int,
	tried chan<- struct{}) {
	began := cr.service.options.Now()
	cr.capturing.Lock()
	defer cr.capturing.Unlock()
	report := func(stored time.Time, found ...message.Finding) {
		cr.duringTerm(term, func() {
			cr.service.problems.set(c.Name, captureSource, found...)
			if stored.After(cr.current().Captured) {
				cr.update(func(s *runnerState) { s.Captured = stored })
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
		c.Capture(ctx, captureHooks{
			Backup:      func(ctx context.Context) bool { return !cr.hasOtherBackup(c, began) && cr.backupNow(ctx) },
			Report:      report,
			Tried:       sync.OnceFunc(func() { close(tried) }),
			StoreIsBack: func() { signal(cr.listNow) },
			Stores:      func(all []capture.StoreStatus) { cr.duringTerm(term, func() { cr.noteUnreachable(all) }) },
		})
	}()
	select {
	case <-ctx.Done():
	case <-stop:
	}
	cancel()
	<-ended
}

// hasOtherBackup reports whether a backup has just ended, is due, or may be due by a schedule that has just begun.
func (cr *clusterRunner) hasOtherBackup(c clusterJobs, began time.Time) bool {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	now := cr.service.options.Now()
	if now.Sub(cr.tried).Abs() < justEnded {
		return true
	}
	if next := cr.state.Next[KindSnapshot]; !next.IsZero() {
		return !next.After(now)
	}
	return !c.Jobs[KindSnapshot].Schedule.IsZero() && now.Sub(began).Abs() < startTime
}

func (cr *clusterRunner) backupNow(ctx context.Context) bool {
	ended, err := cr.service.demand(cr.name, forCapture)
	if err == nil {
		select {
		case <-ctx.Done():
		case <-ended:
		}
	}
	return err == nil
}

// readChanges finds how far the captured changes continue the newest backup.
func (s *Stored) readChanges(ctx context.Context) {
	newest, ok := catalog.Newest(s.Snaps)
	if !ok {
		return
	}
	listed := s.StoredChanges(ctx, newest.Revision, newest.Stores...)
	if s.Changes.Stored = listed.Reach(newest).Time; len(listed.Streams) > 0 {
		s.Changes.Began = listed.Streams[0].Began
	}
}

// StoredUntil returns the last moment at which everything was known to be stored, by the listing or by the capture of
// this replica. It is zero without capture, and without a backup.
func (s runnerState) StoredUntil() time.Time {
	switch {
	case s.Stored == nil || s.Stored.Changes.Stored.IsZero():
		return time.Time{}
	case s.Captured.After(s.Stored.Changes.Stored) && !s.Stored.isOwnUnconfirmed:
		return s.Captured.UTC()
	}
	return s.Stored.Changes.Stored
}

// allowForCapture leaves out what capture needs some time for: its start in an idle cluster, and a new gap after the
// newest backup. Capture takes a backup for that gap, which closes it unless etcd has compacted its revisions.
func (s *Stored) allowForCapture(now time.Time, limit time.Duration) {
	if now.Sub(s.Starting) < limit {
		s.Changes.Stored = now
	}
	newest, _ := catalog.Newest(s.Snaps)
	s.Changes.Ranges = slices.DeleteFunc(slices.Clone(s.Changes.Ranges), func(r catalog.Range) bool {
		return r.State == catalog.RangeGap && r.First > newest.Revision && now.Sub(r.From) < limit
	})
}

// judgeWithCapture returns a [clusterJobs.Judge] that also knows what capture has stored since the listing.
func (cr *clusterRunner) judgeWithCapture(c clusterJobs) func(time.Time, Stored) []message.Finding {
	began := cr.service.options.Now()
	return func(now time.Time, s Stored) []message.Finding {
		state := cr.current()
		if s.Changes.Stored = state.StoredUntil(); state.Captured.IsZero() {
			s.Starting = began
		}
		return c.Judge(now, s)
	}
}
