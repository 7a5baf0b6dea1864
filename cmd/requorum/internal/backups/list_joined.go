package backups

import (
	"slices"

	"github.com/requorum/requorum/storage/catalog"
)

// earlyLines has the [history.EarlyLines] of all listed clusters.
type earlyLines map[string]string

// joinBackups moves the backups of early lines to the lines of their restores.
func (e earlyLines) joinBackups(rows []listRow) {
	current := map[string]bool{}
	for _, r := range rows {
		current[r.Line] = r.Current
	}

	for i, r := range rows {
		if line, isEarly := e[r.Line]; isEarly {
			rows[i].Line, rows[i].Current = line, current[line]
		}
	}
}

// joinRanges leaves out each range of an early line that the line of its restore has, too.
func (e earlyLines) joinRanges(ranges catalog.Ranges) catalog.Ranges {
	return slices.DeleteFunc(slices.Clone(ranges), func(early catalog.Range) bool {
		line, isEarly := e[early.Line]
		return isEarly && slices.ContainsFunc(ranges, func(r catalog.Range) bool {
			return r.Line == line && r.State == early.State && r.First <= early.First && early.Last <= r.Last
		})
	})
}
