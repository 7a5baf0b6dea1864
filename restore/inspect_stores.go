package restore

import (
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// freshFor is how old the newest backup may be at least without a doubt that there are newer ones.
const freshFor = 15 * time.Minute

// isNewer reports whether backup a was taken after b. Their times are whole seconds.
func isNewer(a, b catalog.Snapshot) bool {
	return a.Time.After(b.Time) || a.Time.Equal(b.Time) && a.Revision > b.Revision
}

// holdings returns what each store has. It is empty in a drill, which tests one backup and not the stores.
func (sb *storedBackups) holdings(stored *storedHistory) history.Holdings {
	if sb.isDrill() {
		return nil
	}
	return stored.Holdings()
}

// checkStores warns of stores that are empty or behind. It also returns the reasons why a newer backup may
// exist: something hides backups; a record names one, and a store does not answer; or a directory is empty, which may
// not be mounted, and the newest backup elsewhere is older than usual.
func (sb *storedBackups) checkStores(stored *storedHistory) (checks []message.Finding, doubts []string) {
	states := sb.holdings(stored)
	var best history.Holding
	for _, s := range states {
		if isNewer(s.Newest, best.Newest) {
			best = s
		}
	}
	if best.Backups == 0 {
		return nil, nil
	}
	warn := func(format string, args ...any) {
		detail := fmt.Sprintf(format, args...) + fmt.Sprintf("; %s has %s, the newest of %s",
			best.Name, catalog.Count(best.Backups, "backup"), stamp(best.Newest.Time))
		checks = append(checks, message.Finding{Name: "stores", Severity: message.Warning, What: detail})
		sb.warnIfUnseen(detail)
	}
	missing := stored.newestMissing(best.Newest.Time)
	for _, s := range states {
		switch {
		case s.State == history.StoreObscured:
			doubts = append(doubts, fmt.Sprintf("something in store %s can hide backups (%v)", s.Name, stored.Unlisted()))
		case s.State == history.StoreUnreachable: // the plan notes its error
			if missing != "" {
				doubts = append(doubts, fmt.Sprintf("store %s does not answer, and %s is in no other", s.Name, missing))
			}
		case s.State == history.StoreEmpty, s.State == history.StoreNew:
			warn("store %s is empty (is it mounted, with the right path or bucket?)", s.Name)
			if missing != "" {
				doubts = append(doubts, fmt.Sprintf("store %s is empty, and %s is in no other", s.Name, missing))
			} else if s.State == history.StoreEmpty && stored.isOverdue(best.Newest.Time, sb.Now()) {
				doubts = append(doubts, fmt.Sprintf("store %s is empty", s.Name))
			}
		case isNewer(best.Newest, s.Newest):
			warn("store %s is behind: its newest backup is %s of %s", s.Name, s.Newest.ID, stamp(s.Newest.Time))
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
	for _, s := range h.Snaps {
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
		there := slices.ContainsFunc(h.Snaps, func(s catalog.Snapshot) bool { return s.ID == id })
		if !there && at.After(after) {
			after, text = at, fmt.Sprintf("backup %s of %s", id, stamp(at))
		}
	}
	return text
}

// isOverdue reports whether the newest backup is older than backups of this cluster usually are apart. With a single
// backup nothing is usual.
func (h *storedHistory) isOverdue(newest, now time.Time) bool {
	var times []time.Time
	for _, at := range h.backupTimes() {
		times = append(times, at)
	}
	if len(times) < 2 {
		return true
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	var gaps []time.Duration
	for i := 1; i < min(len(times), usualBackups); i++ {
		gaps = append(gaps, times[i-1].Sub(times[i]))
	}
	slices.Sort(gaps)
	return now.Sub(newest) > max(2*gaps[len(gaps)/2], freshFor)
}
