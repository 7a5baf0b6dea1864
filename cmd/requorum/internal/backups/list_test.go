package backups

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/storage/catalog"
)

// The list of a cluster that was restored, verified and drilled fits a terminal of 80 columns.
func TestListFits(t *testing.T) {
	now := time.Date(2026, 12, 18, 15, 10, 0, 0, time.UTC)
	row := listRow{ID: "b9ka6hnv3nn1", Cluster: "payments", Line: "l0123456789a", Revision: 1_000_000_052,
		Time:        now.Add(-time.Hour),
		StoredBytes: 123_400_000, Encrypted: true, Stores: []string{"main", "offsite"}, VerifiedAt: &now, Current: true}
	drilled := row
	drilled.Drill = &backup.DrillVerdict{Time: now.Add(-100 * time.Hour)}
	marked := row
	marked.DeleteAt = &now
	saved := row
	saved.SavedFor = "data for undoing restore-keys (1 key)"
	for name, rows := range map[string][]listRow{"drilled": {row, drilled}, "marked": {row, marked},
		"both": {drilled, marked}, "saved": {drilled, saved}, "all": {drilled, marked, saved}} {
		var out strings.Builder
		a := &cli.App{Out: &out}
		header, table := listTable(rows, listLayout{isBrief: true}, now)
		if err := a.Table(header, table); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(out.String()) {
			if len(line) > 81 {
				t.Errorf("%s: %d columns: %s", name, len(line)-1, line)
			}
		}
	}

	const want = "2 backups of payments in stores main and offsite, encrypted"
	if got := commonFacts(&cli.App{}, []listRow{row, row}); got != want {
		t.Errorf("in common: %q, want %q", got, want)
	}
}

// A restore and a safety copy need no action, so the table on a screen keeps its columns. A pipe gets their notes.
func TestListAfterRestore(t *testing.T) {
	now := time.Date(2026, 12, 18, 15, 10, 0, 0, time.UTC)
	rows := []listRow{
		{ID: "b1", Line: "old", Revision: 6, Time: now.Add(-time.Hour), Drill: &backup.DrillVerdict{Time: now, OK: true}},
		{ID: "b2", Line: "new", Revision: 1_000_000_009, Time: now, Current: true},
		{ID: "b3", Line: "saved", Time: now, Imported: true, SavedFor: "data for undoing restore-keys (1 key)"},
	}
	markOldLines(rows)

	before, _ := listTable(rows[:1], listLayout{isBrief: true}, now)
	after, table := listTable(rows, listLayout{isBrief: true}, now)
	if !slices.Equal(before, after) || len(table) != 2 {
		t.Errorf("a screen had the columns %v, and now has %v: %q", before, after, table)
	}

	header, table := listTable(rows, listLayout{}, now)
	for i, want := range []string{"old history", "", safetyCopy} {
		if got := table[i][len(header)-1]; got != want {
			t.Errorf("a pipe has the note %q for %s, want %q", got, rows[i].ID, want)
		}
	}

	rows[2].Protected = true
	header, table = listTable(rows, listLayout{isBrief: true}, now)
	if len(table) != 3 || table[2][len(header)-1] != "kept, safety copy" {
		t.Errorf("a screen does not show that the safety copy is kept: %q", table)
	}
}

// A restore and its rollback leave ranges without a duration, which must not hide the earlier one from a screen.
func TestScreenShowsTheRangesWithTimes(t *testing.T) {
	now := time.Date(2026, 12, 18, 15, 10, 0, 0, time.UTC)
	instant := catalog.Range{From: now, Until: now}
	ranges := catalog.Ranges{
		{From: now.Add(-2 * time.Hour), Until: now.Add(-time.Hour)},
		{From: now.Add(-time.Hour), Until: now.Add(-8 * time.Second)},
		instant, instant,
	}

	want := []string{
		"any time from 13:10:00 UTC to 14:10:00 UTC",
		"any time from 14:10:00 UTC to 15:09:52 UTC (8 seconds ago)",
	}
	if got := describeNewestTimes(ranges, now); !slices.Equal(got, want) {
		t.Errorf("a screen shows %q, want %q", got, want)
	}

	growing := ranges[:2]
	if got := describeNewestTimes(growing, now); got[1] != "any time from 14:10:00 UTC until a few seconds ago" {
		t.Errorf("the usual delay looks like a lag: %q", got)
	}
	if got := describeNewestTimes(growing, now.Add(20*time.Second)); !strings.HasSuffix(got[1], "(28 seconds ago)") {
		t.Errorf("a screen hides a lag: %q", got)
	}
}
