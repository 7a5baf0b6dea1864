package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

const (
	// listInterval is the time between two listings of the stores if nothing runs. retryInterval is the time while a
	// store does not answer.
	listInterval  = 10 * time.Minute
	retryInterval = time.Minute
	// judgeInterval is the time between two judgements of the backups without a new listing, because backups become
	// too old without any event.
	judgeInterval = time.Minute
	// lateAfter is how long a run can be due, and wait for others, before that is reported.
	lateAfter = 15 * time.Minute
	// smallTimeout limits small requests to stores.
	smallTimeout = time.Minute
)

// backupSource is the source of the problems of stored backups.
const backupSource = "stored"

// watchBackups lists the stores regularly. It judges the backups after each listing, and each minute, also while a
// store hangs.
func (cr *clusterRunner) watchBackups(ctx context.Context, stop <-chan struct{}, c clusterJobs, term int) {
	if c.Capture != nil && c.Judge != nil {
		c.Judge = cr.judgeWithCapture(c)
	}
	listed := make(chan struct{}, 1)
	var listing sync.WaitGroup
	defer listing.Wait()
	listing.Go(func() { cr.listRegularly(ctx, stop, c, term, listed) })
	tick := time.NewTicker(judgeInterval)
	defer tick.Stop()
	began := cr.service.options.Now()
	var unsure time.Time // since when a listing is awaited, or zero
	for {
		select {
		case <-ctx.Done():
			return
		case <-stop:
			return
		case <-listed:
		case <-tick.C:
		}
		cr.duringTerm(term, func() { unsure = cr.judgeBackups(c, began, unsure) })
	}
}

// judgeBackups reports the problems of backups and runs. If a problem may only be due to an old listing, judgeBackups
// requests a new one, and reports the problem when that has not ended in time. unsure and the result are since when
// such a listing is awaited, or zero. began is the start of the generation.
func (cr *clusterRunner) judgeBackups(c clusterJobs, began, unsure time.Time) time.Time {
	state, now := cr.current(), cr.service.options.Now()
	if c.Judge != nil && state.Stored != nil {
		found, outdated := judgeStored(c, *state.Stored, now)
		switch {
		case len(outdated) == 0:
			unsure = time.Time{}
		case unsure.IsZero():
			unsure = now
			signal(cr.listNow)
		case now.Sub(unsure) >= smallTimeout: // a store hangs
			found = append(found, outdated...)
		}
		isEarly := cr.awaitsFirstBackup(c, *state.Stored, began)
		undecided := func(name message.Code) bool { return isEarly && name == check.ProblemRPO }
		found = slices.DeleteFunc(found, func(p message.Finding) bool { return undecided(p.Name) })
		cr.service.problems.update(c.Name, backupSource, undecided, cr.addCause(found))
	}
	cr.reportRuns(c, state.Stored, now)
	cr.service.problems.set(c.Name, "due", cr.missedRuns(state.Next, now)...)
	return unsure
}

// awaitsFirstBackup reports whether a listing has no good backup, and the first one of this service is about to begin,
// is under way, or is newer than the listing. began is the start of the generation.
func (cr *clusterRunner) awaitsFirstBackup(c clusterJobs, stored Stored, began time.Time) bool {
	if _, exists := catalog.Newest(stored.Snaps); exists {
		return false
	}
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if !cr.tried.IsZero() {
		return cr.state.lastBackup != "" && !stored.begun.After(cr.tried)
	}
	limit := began.Add(firstBaseTime)
	isPlanned := c.Capture != nil || !c.Jobs[KindSnapshot].Schedule.IsZero() && cr.state.Next[KindSnapshot].Before(limit)
	return !cr.started[KindSnapshot].IsZero() || isPlanned && cr.service.options.Now().Before(limit)
}

// judgeStored returns the problems of the backups. outdated are the problems that only the time since the last
// listing has made: another replica, or a person, may have taken a backup meanwhile.
func judgeStored(c clusterJobs, stored Stored, now time.Time) (found, outdated []message.Finding) {
	found = c.Judge(now, stored)
	if now.Sub(stored.At) < judgeInterval {
		return found, nil
	}
	then := c.Judge(stored.At, stored)
	found = slices.DeleteFunc(found, func(p message.Finding) bool {
		if slices.ContainsFunc(then, func(t message.Finding) bool { return t.Name == p.Name }) {
			return false
		}
		outdated = append(outdated, p)
		return true
	})
	return found, outdated
}

// addCause sets the cause of a missed RPO if the cluster is down, so that no backup can be taken.
func (cr *clusterRunner) addCause(problems []message.Finding) []message.Finding {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	for i, p := range problems {
		if cr.seen.Down && p.Name == check.ProblemRPO {
			problems[i].Cause = check.ProblemQuorum
		}
	}
	return problems
}

// missedRuns returns the problem that runs are due but have not begun, or nothing.
func (cr *clusterRunner) missedRuns(next map[Kind]time.Time, now time.Time) []message.Finding {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	var waiting []string
	for _, kind := range kinds {
		if at := next[kind]; !at.IsZero() && now.Sub(at) > lateAfter && cr.started[kind].Before(at) {
			waiting = append(waiting, fmt.Sprintf("%s of %s has been due since %s and has not begun", kind, cr.name,
				at.UTC().Format(time.RFC3339)))
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	return []message.Finding{{Name: RunMissed, Severity: message.Warning, What: strings.Join(waiting, "; "),
		Advice: "see what other runs are under way: they may hold all places, which serve.runs_at_once counts"}}
}

// listRegularly lists the stores now, on request, and in intervals. It sends a signal to listed after each listing.
func (cr *clusterRunner) listRegularly(ctx context.Context, stop <-chan struct{}, c clusterJobs, term int,
	listed chan<- struct{}) {
	recalled := false
	for {
		if !recalled || len(cr.suspicionRecords()) > 0 { // a person can have acknowledged them
			recalled = cr.recall(ctx, c, term)
		}
		next := listInterval
		if !cr.listStores(ctx, stop, c, term) {
			next = retryInterval
		}
		signal(listed)
		if !cr.waitListing(ctx, stop, c, next) {
			return
		}
	}
}

// waitListing waits until the stores must be listed again: after the duration next, or on request. It waits for at most
// a minute if the backups have a critical problem or the readiness has failed, which a person or another replica may
// solve, while a restore runs, or if a person has acknowledged a restore or a suspicious backup. It returns false if
// stop is closed or ctx ends.
func (cr *clusterRunner) waitListing(ctx context.Context, stop <-chan struct{}, c clusterJobs, next time.Duration,
) bool {
	due := time.After(next)
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-stop:
			return false
		case <-cr.listNow:
			return true
		case <-due:
			return true
		case <-tick.C:
			stored := cr.current().Stored
			mayEnd := stored != nil && (stored.Readiness.HasFailed() || len(stored.Holds) > 0)
			// See timeToRecord.
			mayBegin := len(cr.suspicionRecords()) > 0 && !cr.service.problems.critical(c.Name, suspicionSource)
			if mayEnd || mayBegin || cr.service.problems.critical(c.Name, backupSource) || cr.acknowledged(ctx, c) {
				return true
			}
		}
	}
}

// acknowledged reports whether a restore or a suspicious backup that is reported has been acknowledged or repaired
// since the last listing.
func (cr *clusterRunner) acknowledged(ctx context.Context, c clusterJobs) bool {
	open := cr.suspicionRecords()
	if stored := cr.current().Stored; stored != nil && c.Unproven != nil {
		for _, r := range stored.Restores {
			if r.Acknowledged == nil && c.Unproven(r) {
				open = append(open, r)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, smallTimeout)
	defer cancel()
	return len(findRepaired(ctx, c, cr.suspicionRecords())) > 0 ||
		slices.ContainsFunc(open, func(r catalog.Run) bool { return c.Repository.Acknowledged(ctx, r) })
}

// listStores lists the stores once, and reports whether all of them answered. It ignores the result if stop was closed
// meanwhile, because another configuration can have other stores.
func (cr *clusterRunner) listStores(ctx context.Context, stop <-chan struct{}, c clusterJobs, term int) bool {
	leave, err := cr.service.small.Enter(ctx, "listings")
	if err != nil {
		return false
	}
	defer leave()
	stored, listed, isOutdated := cr.readStores(ctx, c)
	if isOutdated {
		stored, listed, _ = cr.readStores(ctx, c)
	}
	select {
	case <-ctx.Done():
		return false
	case <-stop:
		return false
	default:
	}
	stored.At, stored.Complete = cr.service.options.Now(), stored.SnapsErr == nil
	for _, name := range c.Repository.Stores() {
		stored.StoreErr[name] = nil
	}
	for _, e := range repository.StoreErrors(errors.Join(stored.SnapsErr, stored.HoldsErr)) {
		stored.StoreErr[e.Store] = e.Err
	}
	cr.duringTerm(term, func() {
		var restored []catalog.Run
		cr.update(func(s *runnerState) {
			if s.Stored != nil {
				stored.addEarlier(*s.Stored)
				restored = stored.restoredSince(*s.Stored)
			}
			stored.isOwnUnconfirmed = slices.ContainsFunc(stored.Snaps,
				func(b catalog.Snapshot) bool { return b.ID == s.lastBackup && b.Unconfirmed })
			s.Stored, s.Held = stored, len(stored.Holds) > 0
		})
		cr.service.reportStores(c.Name, stored.StoreErr)
		for _, r := range restored {
			cr.service.events().Restored(c.Name, r)
		}
	})
	if c.Listed != nil {
		c.Listed(listed)
	}
	return stored.SnapsErr == nil && stored.HoldsErr == nil
}

// readStores reads the stores once, and also returns the unchanged listing. With its retries that takes long in an
// outage, so isOutdated reports whether a store that was unreachable at the beginning answers at the end.
func (cr *clusterRunner) readStores(ctx context.Context, c clusterJobs,
) (_ *Stored, _ *history.History, isOutdated bool) {
	list, cancel := context.WithTimeout(ctx, smallTimeout)
	defer cancel()
	stored := &Stored{begun: cr.service.options.Now(), StoreErr: map[string]error{}}
	old := cr.current().Stored
	h := history.Load(list, c.Repository)
	h.Warn(cr.service.options.Log.With("cluster", c.Name))
	stored.History = *check.Readable(list, c.Repository, h)
	since := cr.service.options.Now().Add(-week)
	records := h.Records(list, since)
	runs := records.Runs()
	stored.hasRecords = records.Covers(since)
	stored.readRestores(list, c, runs, old)
	for _, r := range runs {
		if isFailure(r) {
			stored.failures = append(stored.failures, r)
		}
	}
	stored.readAgents(list, c.Repository, old)
	if c.Drilled != nil {
		stored.Drill, stored.LastDrillErr = c.Drilled(list)
	}
	stored.readRanges(list) // first, because its listing of the changes serves the others
	if c.Capture != nil {
		stored.readChanges(list)
	}
	var earlier pendingFindings
	if old != nil {
		earlier = old.defects
	}
	stored.trackDefects(stored.Inspect(list, c.Repository, c.Name), earlier)
	stored.readProtection(list)
	stored.readReadiness(list, c, old)
	if !errors.Is(errors.Join(stored.SnapsErr, stored.HoldsErr), storage.ErrUnreachable) {
		return stored, h, false
	}
	_, err := c.Repository.Holds(list)
	return stored, h, err == nil
}

// restoresReading is when, and with which results, the records of restores were last read.
type restoresReading struct {
	at       time.Time
	settings string
	recent   []string // the keys of the records of the last days
}

// readRestores reads the records of restores. That takes a listing of all records, so the last result counts for a day,
// unless the recent records show a change, or a restore waits for its acknowledgement. old can be nil.
func (s *Stored) readRestores(ctx context.Context, c clusterJobs, recent []catalog.Run, old *Stored) {
	s.restores = restoresReading{at: s.begun, settings: c.Settings}
	for _, r := range recent {
		if r.Kind == catalog.RestoreRecords || r.Kind == catalog.RollbackRecords || r.Kind == catalog.ReplaceRecords {
			s.restores.recent = append(s.restores.recent, catalog.RunKey(r))
		}
	}
	if old != nil && old.VerdictsErr == nil && s.hasRecords {
		isOpen := func(r catalog.Run) bool { return r.Acknowledged == nil && c.Unproven != nil && c.Unproven(r) }
		isSame := old.restores.settings == c.Settings && slices.Equal(old.restores.recent, s.restores.recent)
		if isSame && s.begun.Sub(old.restores.at) < archive.MaxCacheAge && !slices.ContainsFunc(old.Restores, isOpen) {
			s.Restores, s.restores = old.Restores, old.restores
			return
		}
	}
	s.Restores, s.VerdictsErr = c.Repository.Restores(ctx)
}

// restoredSince returns the restores and rollbacks that have ended since an earlier listing. A store that returns can
// show older ones for the first time, so only those of the last day count.
func (s *Stored) restoredSince(old Stored) []catalog.Run {
	hasEnded := func(r catalog.Run) bool { return r.Kind != catalog.ReplaceRecords && r.Outcome != "stopped" }
	return slices.DeleteFunc(slices.Clone(s.Restores), func(r catalog.Run) bool {
		isSame := func(o catalog.Run) bool { return o.ID == r.ID && o.Kind == r.Kind && hasEnded(o) }
		return !hasEnded(r) || slices.ContainsFunc(old.Restores, isSame) || s.At.Sub(r.Ended) > 24*time.Hour
	})
}

// readReadiness reads the last result of readiness. If a store does not answer, the earlier one stays. old can be nil.
func (s *Stored) readReadiness(ctx context.Context, c clusterJobs, old *Stored) {
	if c.Readiness == nil {
		return
	}
	var err error
	s.Readiness, err = c.Readiness(ctx, &s.History)
	if old != nil && (err != nil || s.SnapsErr != nil && len(s.Snaps) == 0) {
		s.Readiness = old.Readiness
	}
}
