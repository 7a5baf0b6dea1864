package identity

import (
	"slices"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// A gap is the time between two backups that were compared with each other.
type gap = [2]time.Time

const (
	maxGaps  = 24 // of each kind
	blindFor = 30 * 24 * time.Hour
)

func isIn(g gap, t time.Time) bool { return t.After(g[0]) && t.Before(g[1]) }

// AllUnseen returns the backups that were out of sight when m, or one before it, was taken: the last good one of each
// gap, the newest first. Until they are compared, m may be of another history.
func AllUnseen(lines []catalog.Line, snaps []catalog.Snapshot, m catalog.Manifest) (unseen []catalog.Snapshot) {
	gaps, snaps := slices.Concat(m.Gaps, m.BlindGaps), slices.Clone(snaps)
	catalog.Mark(snaps, lines)
	slices.SortStableFunc(snaps, func(a, b catalog.Snapshot) int { return b.Time.Compare(a.Time) })
	for _, s := range snaps {
		hides := func(g gap) bool { return isIn(g, s.Time) && (s.Line == m.Line || g[0].IsZero() && !s.Imported) }
		if s.ID != m.ID && !s.Failed() && slices.ContainsFunc(gaps, hides) {
			unseen, gaps = append(unseen, s), slices.DeleteFunc(gaps, hides)
		}
	}
	return unseen
}

// Unseen returns the first of [AllUnseen]. ok is false if there is none.
func Unseen(lines []catalog.Line, snaps []catalog.Snapshot, m catalog.Manifest) (last catalog.Snapshot, ok bool) {
	if all := AllUnseen(lines, snaps, m); len(all) > 0 {
		return all[0], true
	}
	return last, false
}

// Behind returns the newest good backup of the line of high if it has a lower revision: the cluster went back while
// high was out of sight. A backup from the future only shows a wrong clock.
func Behind(snaps []catalog.Snapshot, high catalog.Snapshot, now time.Time) (newest catalog.Snapshot, ok bool) {
	for _, s := range snaps {
		if s.Line == high.Line && !s.Failed() && s.Time.After(newest.Time) && !s.Time.After(now) {
			newest = s
		}
	}
	return newest, newest.Time.After(high.Time) && newest.Revision < high.Revision
}

// Gaps are those of a [catalog.Manifest].
type Gaps struct{ Last, Blind []gap }

// Inherit adds the gaps of the backup before, except those in which the backup of a given time has been compared now.
func (own *Gaps) Inherit(before catalog.Manifest, compared time.Time) {
	open := func(gaps []gap) []gap {
		return slices.DeleteFunc(slices.Clone(gaps), func(g gap) bool {
			return isIn(g, compared) || before.Time.Sub(g[1]) > blindFor
		})
	}
	last, blind := append(open(before.Gaps), own.Last...), append(open(before.BlindGaps), own.Blind...)
	own.Last, own.Blind = last[max(0, len(last)-maxGaps):], blind[:min(len(blind), maxGaps)] // an outage's first matters
}
