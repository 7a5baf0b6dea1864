package history

import (
	"slices"

	"github.com/requorum/requorum/storage/catalog"
)

// EarlyLines returns the lines that a backup has opened for a restored cluster, before the restore was recorded. Each
// maps to the line of that restore. The two are one history, because every restore gives its cluster a random ID.
func EarlyLines(lines []catalog.Line) map[string]string {
	early := map[string]string{}
	for _, l := range lines {
		if restore, isEarly := findRestoreOf(lines, l); isEarly {
			early[l.Line] = restore
		}
	}
	return early
}

// JoinEarlyRanges leaves out each range of an early line that the line of its restore has, too. earlyLines is the
// result of [EarlyLines].
func JoinEarlyRanges(ranges catalog.Ranges, earlyLines map[string]string) catalog.Ranges {
	return slices.DeleteFunc(slices.Clone(ranges), func(early catalog.Range) bool {
		line, isEarly := earlyLines[early.Line]
		return isEarly && slices.ContainsFunc(ranges, func(r catalog.Range) bool {
			return r.Line == line && r.State == early.State && r.First <= early.First && early.Last <= r.Last
		})
	})
}

// findRestoreOf returns the line of the restore that belongs to l, if l is one of the [EarlyLines].
func findRestoreOf(lines []catalog.Line, l catalog.Line) (restore string, isEarly bool) {
	if l.Source != catalog.LineLive {
		return "", false
	}

	at := slices.IndexFunc(lines, func(other catalog.Line) bool { return other.Line == l.Line })
	for _, later := range lines[at+1:] {
		if later.Source == catalog.LineRestore && later.ClusterID == l.ClusterID {
			return later.Line, true
		}
	}
	return "", false
}

// isRestored reports whether a restore or a rollback has begun the history of a line.
func (f *Finder) isRestored(l catalog.Line) bool {
	_, isEarly := findRestoreOf(f.Lines, l)
	return l.Run != "" || isEarly
}
