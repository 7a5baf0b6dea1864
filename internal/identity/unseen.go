package identity

import (
	"slices"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// A gap is the time between two backups of a line.
type gap = [2]time.Time

// A manifest passes its gaps on for this long, because a bare mount point can pass for a store. It keeps the oldest.
const (
	gapsFor = 30 * 24 * time.Hour
	maxGaps = 32
)

func isIn(g gap, t time.Time) bool { return t.After(g[0]) && t.Before(g[1]) }

// Unseen returns the last good backup in the line of m that was out of sight when m was taken, because its store was
// away. Until they are compared, m may be of another history. ok is false if there is none.
func Unseen(snaps []catalog.Snapshot, m catalog.Manifest) (last catalog.Snapshot, ok bool) {
	for _, s := range snaps {
		if s.Line == m.Line && s.ID != m.ID && !s.Failed() && s.Time.After(last.Time) &&
			slices.ContainsFunc(m.Unseen, func(g gap) bool { return isIn(g, s.Time) }) {
			last, ok = s, true
		}
	}
	return last, ok
}

// OpenGaps returns the gaps of m that the next backup passes on, if that is compared with the backup of a given time.
func OpenGaps(m catalog.Manifest, compared time.Time) [][2]time.Time {
	open := slices.DeleteFunc(slices.Clone(m.Unseen), func(g gap) bool {
		return isIn(g, compared) || m.Time.Sub(g[1]) > gapsFor
	})
	return open[:min(len(open), maxGaps-1)]
}
