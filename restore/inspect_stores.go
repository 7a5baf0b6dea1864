package restore

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// freshFor is how old the newest backup may be at least without a doubt that there are newer ones.
const freshFor = 15 * time.Minute

// A storeState is what one store has of a cluster's backups.
type storeState struct {
	name       string
	unanswered bool // nothing is known of it
	hides      bool // something in it hides backups
	backups    int
	newest     catalog.Snapshot
}

// isNewer reports whether backup a was taken after b. Their times are whole seconds.
func isNewer(a, b catalog.Snapshot) bool {
	return a.Time.After(b.Time) || a.Time.Equal(b.Time) && a.Revision > b.Revision
}

// storeStates returns what each store has; nil if the repository does not name its stores.
func (ar *archive) storeStates(history *storedHistory) (states []storeState) {
	repo, named := ar.backupRepository().(interface{ Stores() []string })
	if !named {
		return nil
	}
	catalog.Mark(history.snaps, history.lines)
	unanswered, hides := map[string]bool{}, map[string]bool{}
	for _, e := range repository.StoreErrors(history.err) {
		unanswered[e.Store], hides[e.Store] = true, hides[e.Store] || errors.Is(e, repository.ErrHidden)
	}
	for _, name := range repo.Stores() {
		s := storeState{name: name, unanswered: unanswered[name], hides: hides[name]}
		for _, snap := range history.snaps {
			if !slices.Contains(snap.Stores, name) || snap.SavedFor != "" {
				continue
			}
			s.backups++
			if !snap.Time.Before(s.newest.Time) { // they are sorted
				s.newest = snap
			}
		}
		states = append(states, s)
	}
	return states
}

// checkStores warns of stores that are empty or behind. It also returns the reasons why a newer backup may
// exist: something hides backups; a record names one, and a store does not answer; or a store is empty, which may not
// be mounted, and the newest backup elsewhere is older than usual.
func (ar *archive) checkStores(history *storedHistory) (checks []Check, doubts []string) {
	states := ar.storeStates(history)
	var best storeState
	for _, s := range states {
		if isNewer(s.newest, best.newest) {
			best = s
		}
	}
	if best.backups == 0 {
		return nil, nil
	}
	warn := func(format string, args ...any) {
		detail := fmt.Sprintf(format, args...) + fmt.Sprintf("; %s has %s, the newest of %s",
			best.name, catalog.Count(best.backups, "backup"), stamp(best.newest.Time))
		checks = append(checks, Check{Name: "stores", Status: CheckWarning, Detail: detail})
		ar.warnIfUnseen(detail)
	}
	missing := history.newestMissing(best.newest.Time)
	for _, s := range states {
		switch {
		case s.hides:
			doubts = append(doubts, fmt.Sprintf("something in store %s can hide backups (%v)", s.name, history.err))
		case s.unanswered: // the plan notes its error
			if missing != "" {
				doubts = append(doubts, fmt.Sprintf("store %s does not answer, and %s is in no other", s.name, missing))
			}
		case s.backups == 0:
			warn("store %s is empty (is it mounted, with the right path or bucket?)", s.name)
			if missing != "" {
				doubts = append(doubts, fmt.Sprintf("store %s is empty, and %s is in no other", s.name, missing))
			} else if history.isOverdue(best.newest.Time, ar.Now()) {
				doubts = append(doubts, fmt.Sprintf("store %s is empty", s.name))
			}
		case isNewer(best.newest, s.newest):
			warn("store %s is behind: its newest backup is %s of %s", s.name, s.newest.ID, stamp(s.newest.Time))
		}
	}
	return checks, doubts
}

// backupTimes returns when backups were taken, by their ids, as far as they or the records of their runs are found.
func (h *storedHistory) backupTimes() map[string]time.Time {
	times := map[string]time.Time{}
	for _, run := range h.runs {
		if run.Kind == backupRun && run.Snapshot != "" {
			times[run.Snapshot] = run.Started.Truncate(time.Second) // as the time of a backup
		}
	}
	imports := h.importLines()
	for _, s := range h.snaps {
		if !imports[s.Line] {
			times[s.ID] = s.Time
		}
	}
	return times
}

// newestMissing describes the newest backup that was taken after a moment and is in no store that answered; "" if no
// record names one.
func (h *storedHistory) newestMissing(after time.Time) (text string) {
	for id, at := range h.backupTimes() {
		there := slices.ContainsFunc(h.snaps, func(s catalog.Snapshot) bool { return s.ID == id })
		if !there && at.After(after) {
			after, text = at, fmt.Sprintf("backup %s of %s", id, stamp(at))
		}
	}
	return text
}

// isOverdue reports whether the newest backup is older than backups of this cluster usually are apart. With a single
// backup nothing is usual.
func (h *storedHistory) isOverdue(newest, now time.Time) bool {
	const last = 10
	var times []time.Time
	for _, at := range h.backupTimes() {
		times = append(times, at)
	}
	if len(times) < 2 {
		return true
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	var gaps []time.Duration
	for i := 1; i < min(len(times), last); i++ {
		gaps = append(gaps, times[i-1].Sub(times[i]))
	}
	slices.Sort(gaps)
	return now.Sub(newest) > max(2*gaps[len(gaps)/2], freshFor)
}
