package service

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// countInterval is the least time between two counts of the keys, unless five observations take less.
	countInterval = 30 * time.Second
	// compareAgainInterval is how long a comparison with missed writes is valid, and may take. It reads a whole backup.
	compareAgainInterval = time.Hour
	// compareRetryInterval is the time after which a comparison that has failed is repeated.
	compareRetryInterval = 5 * time.Minute
)

// A searchWatch decides when [check.Target.Search] runs, which is expensive: at the start, after the number of keys has
// fallen, and after the lines have changed. The search is repeated while it finds a problem, or is incomplete.
type searchWatch struct {
	backgroundCheck

	search   func(ctx context.Context, compared []history.MissedWrites) check.Searched
	count    func(ctx context.Context, endpoint string) (etcd.KeyCount, error)
	listed   func() *lineEnds // nil before the first listing
	interval time.Duration    // between two counts

	hasBegun  bool
	line      string // with ends, as at the last observation
	ends      lineEnds
	countedAt time.Time
	revision  int64 // at the last count
	peak      int64 // the most keys since the last fall
}

func (cw clusterWork) newSearchWatch(client *etcd.Client) *searchWatch {
	interval := min(countInterval, 5*cw.interval)
	return &searchWatch{pause: 2 * interval, interval: interval, count: client.CountKeysByKind, listed: cw.lineEnds.Load,
		search: func(ctx context.Context, compared []history.MissedWrites) check.Searched {
			ctx, cancel := context.WithTimeout(ctx, compareAgainInterval)
			defer cancel()
			found := cw.Check.Search(ctx, cw.Repository, compared)
			if found.Deletion != nil {
				cw.events.service.noteDeletion(cw.Config.Name, *found.Deletion)
			}
			return found
		}}
}

// update returns the open problems. line is that of the running cluster, or zero. Without isDecided, there may be more.
func (w *searchWatch) update(ctx context.Context, o diagnosis.Survey, line catalog.Line) (
	found []message.Finding, isDecided bool) {
	if o.Healthy > 0 && len(o.ClusterIDs) == 1 {
		hasFallen := !w.isRunning.Load() && w.haveKeysFallen(ctx, o) // a running search counts them itself
		if w.haveLinesChanged(line) || hasFallen || !w.hasBegun {
			w.hasBegun = true
			w.restart(ctx, w.newRound())
		}
	}
	isDecided = w.hasBegun && !w.isRunning.Load() // first, because the search can end meanwhile
	found = w.problems()
	return found, isDecided || len(found) > 0
}

// haveKeysFallen reports whether the cluster may have lost many keys since the last time that it did.
func (w *searchWatch) haveKeysFallen(ctx context.Context, o diagnosis.Survey) bool {
	var newest diagnosis.ObservedMember
	for _, m := range o.Members {
		if m.Healthy && m.Revision >= newest.Revision {
			newest = m
		}
	}
	if newest.Revision == w.revision || o.Time.Sub(w.countedAt) < w.interval {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	w.countedAt = o.Time
	keys, err := w.count(ctx, newest.Endpoint)
	if err != nil { // such as for a user who may not read all keys; check names that
		return false
	}
	w.revision, w.peak = newest.Revision, max(w.peak, keys.All)
	hasFallen := decide.MayHaveMassDeletion(w.peak, keys.All)
	if hasFallen {
		w.peak = keys.All
	}
	return hasFallen
}

// haveLinesChanged reports whether the running line or the listed ones have changed so that writes can be missed.
func (w *searchWatch) haveLinesChanged(line catalog.Line) bool {
	ends := w.listed()
	if ends == nil || line.Line == w.line && maps.Equal(*ends, w.ends) {
		return false
	}
	w.line, w.ends = line.Line, *ends
	isOther := func(at lineCopy) bool { return at.line != line.Line }
	hasMetEmpty := line.Sight != nil && len(line.Sight.Empty) > 0 // such a directory may not be mounted
	return hasMetEmpty || slices.ContainsFunc(slices.Collect(maps.Keys(*ends)), isOther)
}

// newRound returns the round of one search. An incomplete search ends no problem.
func (w *searchWatch) newRound() checkRound {
	var last check.Searched
	var comparedAt time.Time
	return func(ctx context.Context) ([]message.Finding, bool) {
		validFor := compareAgainInterval
		if slices.ContainsFunc(last.Missed, func(m history.MissedWrites) bool { return m.Unknown != "" }) {
			validFor = compareRetryInterval
		}
		if time.Since(comparedAt) >= validFor {
			last.Missed, comparedAt = nil, time.Now()
		}

		last = w.search(ctx, last.Missed)
		hasEnded := func(p message.Finding) bool { return last.IsComplete || hasProblem(last.Problems, p.Name) }
		found := slices.Concat(last.Problems, slices.DeleteFunc(slices.Clone(w.problems()), hasEnded))
		return found, last.IsComplete && len(found) == 0
	}
}

// A lineCopy is a line in one store.
type lineCopy struct{ store, line string }

// lineEnds has the revision of the last backup of each line in the stores that answer. That of the current line is 0,
// so that routine backups change nothing.
type lineEnds map[lineCopy]int64

func findLineEnds(s Stored) lineEnds {
	ends := lineEnds{}
	for _, b := range s.Snaps {
		if b.Current {
			b.Revision = 0
		}
		for _, store := range b.Stores {
			if s.StoreErr[store] == nil && !b.Imported {
				at := lineCopy{store, b.Line}
				ends[at] = max(ends[at], b.Revision)
			}
		}
	}
	return ends
}
