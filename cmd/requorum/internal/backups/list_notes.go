package backups

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/summary"
	"github.com/requorum/requorum/storage/catalog"
)

// explainNotes prints the meaning of the words in the column NOTES, and the safety copies.
func explainNotes(a *cli.App, rows []listRow, layout listLayout) {
	explainExpiring(a, rows)
	explainOldLines(a, rows, layout)

	for _, r := range rows {
		if r.SavedFor == "" {
			continue
		}

		what, end := "a safety copy", ""
		if layout.hasClusters {
			what += " of " + message.ClusterName(r.Cluster)
		}
		if !r.Protected && r.DeleteAt == nil {
			end = ", kept until " + r.SavedUntil.Format("Jan 2")
		}
		a.PrintNote("%s is %s: %s, saved at %s%s", r.ID, what, message.SafeLine(r.SavedFor),
			summary.FormatMoment(r.Time, cli.Now()), end)
	}
}

// explainOldLines prints why the revisions of the table do not continue each other.
func explainOldLines(a *cli.App, rows []listRow, layout listLayout) {
	if !slices.ContainsFunc(rows, func(r listRow) bool { return r.isOfOldLine }) {
		return
	}

	if !layout.isBrief {
		a.PrintNote(`"old history": from before the last restore or rebuild, and still restorable`)
	}

	isRaised := func(r listRow) bool { return r.Current && r.Revision >= catalog.RestoreRaise }
	switch {
	case slices.ContainsFunc(rows, isRaised):
		a.PrintNote("The revision jumps by about a billion because of a restore; that is normal.")
	case layout.isBrief:
		a.PrintNote("etcd was restored or rebuilt between these backups; -v marks the earlier ones")
	}
}

// explainExpiring prints when the backups are deleted that no rule keeps.
func explainExpiring(a *cli.App, rows []listRow) {
	var days []time.Time
	var marked listRow
	for _, r := range rows {
		if r.DeleteAt != nil {
			days, marked = append(days, *r.DeleteAt), r
		}
	}
	if len(days) == 0 {
		return
	}

	first := slices.MinFunc(days, time.Time.Compare).Format("Jan 2")
	last := slices.MaxFunc(days, time.Time.Compare).Format("Jan 2")
	when := "on " + first
	if last != first {
		when = "between " + first + " and " + last
	}
	a.PrintNote(`"expiring": no retention rule keeps it, so it will be deleted %s. To keep it: %s`, when,
		a.Spell(message.Run("keep", marked.Cluster, "ID").Command))
}

// noteDamage prints the damaged copies of backups that another store still has.
func noteDamage(a *cli.App, snaps []catalog.Snapshot) {
	for _, s := range snaps {
		if len(s.Damaged) > 0 && !s.Failed() {
			a.PrintNote("warning: the copy of %s in store %s is damaged", s.ID, strings.Join(s.Damaged, " and "))
		}
	}
}

// noteLines prints the newest backup of each line, if there are several. Without -v, a line must compete with the
// current one.
func noteLines(a *cli.App, rows []listRow) {
	newest := map[string]listRow{}
	for _, r := range rows {
		if r.SavedFor == "" {
			newest[r.Line] = r
		}
	}

	competes := func(r listRow) bool { return !r.Current && !r.Imported && !r.isOfOldLine }
	isWanted := a.IsDetailed() || slices.ContainsFunc(rows, competes)
	if len(newest) < 2 || !isWanted {
		return
	}

	a.PrintNote("%d histories of etcd, called lines; the newest backup of each:", len(newest))
	byTime := func(x, y listRow) int { return x.Time.Compare(y.Time) }
	for _, r := range slices.SortedFunc(maps.Values(newest), byTime) {
		note := ""
		switch {
		case r.Imported:
			note = " (import)"
		case r.Current:
			note = " (current)"
		}
		a.PrintNote("  %s%s  %s at revision %d, %s old", r.Line, note, r.ID, r.Revision, cli.AgeOf(time.Now(), r.Time))
	}
}
