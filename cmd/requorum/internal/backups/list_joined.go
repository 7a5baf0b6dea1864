package backups

import (
	"context"
	"slices"

	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// earlyLines has the lines that a backup has opened for a restored cluster, before the restore was recorded. Each maps
// to the line of that restore. For people, the two are one history.
type earlyLines map[string]string

// add adds the early lines of a repository. Every restore gives its cluster a random id.
func (e earlyLines) add(ctx context.Context, repo *repository.Repository) {
	lines, _ := repo.Lines(ctx) // the listing of the backups has reported what cannot be read
	for i, l := range lines {
		isItsRestore := func(later catalog.Line) bool {
			return later.Source == catalog.LineRestore && later.ClusterID == l.ClusterID
		}
		if at := slices.IndexFunc(lines[i:], isItsRestore); at >= 0 && l.Source == catalog.LineLive {
			e[l.Line] = lines[i+at].Line
		}
	}
}

// joinBackups moves the backups of early lines to the lines of their restores.
func (e earlyLines) joinBackups(rows []listed) {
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
