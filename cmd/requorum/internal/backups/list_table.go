package backups

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// shortTime is the format of a time where a table lacks room.
const shortTime = "Jan 2 15:04:05Z07:00"

// safetyCopy marks the keys that a command has saved before it changed them.
const safetyCopy = "safety copy"

// A listLayout decides which columns a table of backups has.
type listLayout struct {
	hasClusters bool // there are several
	isBrief     bool // notes that need no action are left out, and the sizes and the year can give way to the others
}

// listTable returns the backups as a table for a terminal of 80 columns. A column without information is left out.
func listTable(rows []listRow, layout listLayout, now time.Time) (header []string, table [][]string) {
	all := rows
	notes := func(r listRow) string { return backupNotes(r, all, layout) }
	if layout.isBrief {
		// In a row, a safety copy looks like a backup. [explainNotes] names it below the table.
		rows = slices.DeleteFunc(slices.Clone(all), func(r listRow) bool { return notes(r) == safetyCopy })
	}

	hasRow := func(is func(listRow) bool) bool { return slices.ContainsFunc(rows, is) }
	hasNotes := hasRow(func(r listRow) bool { return notes(r) != "" })
	hasDrills := hasRow(func(r listRow) bool { return r.Drill != nil })
	hasVerdicts := hasRow(func(r listRow) bool { return r.VerifiedAt != nil || r.Failed })
	lacksRoom := layout.isBrief && hasNotes && hasDrills
	timeFormat := time.RFC3339
	if lacksRoom && rows[0].Time.Year() == now.Year() { // the first row is the oldest
		timeFormat = shortTime
	}

	columns := []struct {
		name  string
		shown bool
		cell  func(listRow) string
	}{
		{"CLUSTER", layout.hasClusters, func(r listRow) string { return r.Cluster }},
		{"ID", true, func(r listRow) string { return r.ID }},
		{"TIME", true, func(r listRow) string { return r.Time.Format(timeFormat) }},
		{"REVISION", true, func(r listRow) string {
			if r.SavedFor != "" {
				return "-" // a copy of single keys has revisions of its own
			}
			return strconv.FormatInt(r.Revision, 10)
		}},
		{"STORED", !lacksRoom, func(r listRow) string { return catalog.Size(r.StoredBytes) }},
		{"VERIFIED", hasVerdicts || !layout.isBrief, func(r listRow) string {
			return ageOrFailed(now, r.VerifiedAt, r.Failed)
		}},
		{"DRILLED", hasDrills, func(r listRow) string {
			if r.Drill == nil {
				return "-"
			}
			return ageOrFailed(now, &r.Drill.Time, !r.Drill.OK)
		}},
		{"NOTES", hasNotes, notes},
	}
	table = make([][]string, len(rows))
	for _, c := range columns {
		if !c.shown {
			continue
		}
		header = append(header, c.name)
		for i, r := range rows {
			table[i] = append(table[i], c.cell(r))
		}
	}
	return header, table
}

func ageOrFailed(now time.Time, at *time.Time, failed bool) string {
	switch {
	case failed:
		return "FAILED"
	case at == nil:
		return "-"
	}
	return cli.AgeOf(now, *at) + " ago"
}

// markOldLines marks the rows of each line whose backups were all taken before those of its cluster's current line.
func markOldLines(rows []listRow) {
	begun := map[string]time.Time{} // by cluster
	for _, r := range slices.Backward(rows) {
		if r.Current {
			begun[r.Cluster] = r.Time
		}
	}

	old := map[string]bool{}
	for _, r := range rows { // the newest backup of a line decides
		old[r.Line] = !r.Current && !r.Imported && !r.Time.After(begun[r.Cluster])
	}

	for i, r := range rows {
		rows[i].isOfOldLine = old[r.Line]
	}
}

// backupNotes returns what is special about a backup among others.
func backupNotes(r listRow, all []listRow, layout listLayout) string {
	var notes []string
	if r.Protected {
		notes = append(notes, "kept")
	}
	if r.DeleteAt != nil {
		notes = append(notes, "expiring")
	}
	differ := func(same func(other listRow) bool) bool {
		return slices.ContainsFunc(all, func(other listRow) bool { return !same(other) })
	}
	switch {
	case r.SavedFor != "":
		notes = append(notes, safetyCopy)
	case r.Imported:
		notes = append(notes, "import")
	case r.isOfOldLine:
		if !layout.isBrief {
			notes = append(notes, "old history")
		}
	case !r.Current && differ(func(other listRow) bool { return other.Cluster != r.Cluster || other.Line == r.Line }):
		notes = append(notes, "other history")
	}
	if !r.Encrypted && differ(func(other listRow) bool { return !other.Encrypted }) {
		notes = append(notes, "unencrypted")
	}
	if differ(func(other listRow) bool { return slices.Equal(other.Stores, r.Stores) }) {
		notes = append(notes, "in "+strings.Join(r.Stores, ","))
	}
	return strings.Join(notes, ", ")
}

// commonFacts returns what is the same for all backups and has no column.
func commonFacts(a *cli.App, rows []listRow) string {
	encrypted, plain, clusters := false, false, []string{}
	var stores []string
	saved := 0
	for _, r := range rows {
		if r.SavedFor != "" {
			saved++
		}
		encrypted, plain = encrypted || r.Encrypted, plain || !r.Encrypted
		if !slices.Contains(clusters, r.Cluster) {
			clusters = append(clusters, r.Cluster)
		}
		for _, s := range r.Stores {
			if !slices.Contains(stores, s) {
				stores = append(stores, s)
			}
		}
	}

	text := catalog.Count(len(rows)-saved, "backup")
	if saved > 0 {
		text += " and " + catalog.Count(saved, safetyCopy)
	}

	owners := catalog.Count(len(clusters), "cluster") // the table has their names
	if len(clusters) == 1 {
		owners = message.ClusterName(clusters[0])
	}
	text += " of " + owners + describePlace(a, stores)

	switch {
	case encrypted && !plain:
		return text + ", encrypted"
	case plain && !encrypted:
		return text + ", not encrypted"
	}
	return text
}
