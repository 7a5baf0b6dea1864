package state

import (
	"slices"

	"github.com/requorum/requorum/storage/catalog"
)

// EarlyLines returns the lines that a backup has opened for a restored cluster, before the restore was recorded. Each
// maps to the line of that restore. The two are one history, because every restore gives its cluster a random ID.
func EarlyLines(lines []catalog.Line) map[string]string {
	early := map[string]string{}
	for i, l := range lines {
		isItsRestore := func(later catalog.Line) bool {
			return later.Source == catalog.LineRestore && later.ClusterID == l.ClusterID
		}
		if at := slices.IndexFunc(lines[i:], isItsRestore); at >= 0 && l.Source == catalog.LineLive {
			early[l.Line] = lines[i+at].Line
		}
	}
	return early
}

// isRestored reports whether a restore or a rollback has begun the history of a line.
func (f *Finder) isRestored(l catalog.Line) bool {
	return l.Run != "" || EarlyLines(f.Lines)[l.Line] != ""
}
