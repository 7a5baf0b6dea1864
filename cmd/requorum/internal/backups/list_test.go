package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
)

// The list of a cluster that was restored, verified and drilled fits a terminal of 80 columns.
func TestListFits(t *testing.T) {
	now := time.Date(2026, 12, 18, 15, 10, 0, 0, time.UTC)
	row := listed{ID: "b9ka6hnv3nn1", Cluster: "payments", Line: "l0123456789a", Revision: 1_000_000_052,
		Time:        now.Add(-time.Hour),
		StoredBytes: 123_400_000, Encrypted: true, Stores: []string{"main", "offsite"}, VerifiedAt: &now, Current: true}
	drilled := row
	drilled.Drill = &drilledBy{Time: now.Add(-100 * time.Hour)}
	marked := row
	marked.DeleteAt = &now
	for name, rows := range map[string][]listed{"drilled": {row, drilled}, "marked": {row, marked},
		"both": {drilled, marked}} {
		var out strings.Builder
		a := &cli.App{Streams: cli.Streams{Out: &out}}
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
	if got := commonFacts(&cli.App{}, []listed{row, row}); got != want {
		t.Errorf("in common: %q, want %q", got, want)
	}
}
