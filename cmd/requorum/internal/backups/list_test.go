package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/app/config"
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

// The rule of one backup per hour is named only if no other rule can keep more.
func TestThinningNamesOnlyTrueRules(t *testing.T) {
	const unspecific = "no retention rule keeps it"
	for _, test := range []struct {
		retention *config.Retention
		want      string
	}{
		{nil, unspecific},
		{&config.Retention{Last: 5, Minimum: 3}, unspecific},
		{&config.Retention{Hourly: 48, Within: config.Duration(time.Hour)}, unspecific},
		{&config.Retention{Hourly: 48, Minimum: 3}, "newest 3 backups, and at most one per hour"},
		{&config.Retention{Hourly: 48, Minimum: 3, Last: 10}, "newest 10 backups"},
	} {
		if got := describeThinning(test.retention); !strings.Contains(got, test.want) {
			t.Errorf("%+v: %q, want %q", test.retention, got, test.want)
		}
	}
}
