package check

import (
	"testing"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

func TestDefaultAgeLimit(t *testing.T) {
	const day, stored = 24, 10
	for name, c := range map[string]struct {
		hoursAgo []int
		revision int64
		changes  Changes
		want     string
	}{
		"cron has stopped":        {hoursAgo: []int{29, 28, 27}, revision: 11, want: "critical rpo"},
		"a short pause":           {hoursAgo: []int{27, 26, 25}, revision: 11},
		"an idle cluster":         {hoursAgo: []int{6 * day}, revision: stored},
		"no response":             {hoursAgo: []int{6 * day}},
		"a single backup":         {hoursAgo: []int{27}, revision: 11, want: "critical rpo"},
		"weekly":                  {hoursAgo: []int{20 * day, 13 * day, 6 * day}, revision: 11},
		"weekly, and one by hand": {hoursAgo: []int{20 * day, 13 * day, 6 * day, 5 * day}, revision: 11},
		"weekly has stopped":      {hoursAgo: []int{29 * day, 22 * day, 15 * day}, revision: 11, want: "critical rpo"},
		"thinned by retention": {hoursAgo: []int{120 * day, 90 * day, 60 * day, 30 * day, 50, 49, 48}, revision: 11,
			want: "critical rpo"},
		"all changes are stored": {hoursAgo: []int{6 * day}, revision: 11,
			changes: Changes{Stored: start.Add(-72 * time.Hour), Revision: 11}},
		"recent changes are stored": {hoursAgo: []int{6 * day}, revision: 12,
			changes: Changes{Stored: start.Add(-time.Hour), Revision: 11}},
		"capture has stopped": {hoursAgo: []int{6 * day}, revision: 12,
			changes: Changes{Stored: start.Add(-72 * time.Hour), Revision: 11}, want: "critical rpo"},
	} {
		s := Stored{Revision: c.revision, Changes: c.changes}
		for _, hours := range c.hoursAgo {
			s.Snaps = append(s.Snaps,
				catalog.Snapshot{Time: start.Add(-time.Duration(hours) * time.Hour), Revision: stored})
		}
		if got := said(s.Judge("dcs", start, Objectives{})); got != c.want {
			t.Errorf("%s: judged as %q, want %q", name, got, c.want)
		}
		if got := said(s.Judge("dcs", start, Objectives{RPO: 30 * day * time.Hour})); got != "" {
			t.Errorf("%s: within its own objective, judged as %q", name, got)
		}
	}
}

// The objective counts the backup that a restore takes, whatever was stored later.
func TestOnlyTheRestorableBackupCounts(t *testing.T) {
	own := catalog.Line{Line: "own", Source: catalog.LineLive, Time: start.Add(-9 * time.Hour)}
	later := start.Add(-time.Hour)
	for name, c := range map[string]struct {
		other catalog.Line
		want  string
	}{
		"another cluster":  {catalog.Line{Time: later, Elsewhere: true}, "critical rpo"},
		"an empty start":   {catalog.Line{Time: later, Empty: true}, "critical rpo"},
		"a replaced line":  {catalog.Line{Time: own.Time.Add(-time.Hour)}, "critical rpo"},
		"an accepted line": {catalog.Line{Time: later, Elsewhere: true, Accepted: true}, ""},
	} {
		c.other.Line, c.other.Source = "other", catalog.LineLive
		lines := []catalog.Line{own, c.other}
		s := Stored{Snaps: []catalog.Snapshot{
			{ID: "b1", Line: "own", Time: start.Add(-2 * time.Hour), Committed: true},
			{ID: "b2", Line: "other", Time: start, Committed: true}}}
		catalog.Mark(s.Snaps, lines)

		if got := said(s.Judge("dcs", start, Objectives{RPO: time.Hour})); got != c.want {
			t.Errorf("%s: judged as %q, want %q", name, got, c.want)
		}
		counted, _ := catalog.Newest(s.Snaps)
		if latest, _, err := catalog.Find(lines, s.Snaps, "latest", start); err != nil || latest.ID != counted.ID {
			t.Errorf("%s: %s counts, and a restore takes %s: %v", name, counted.ID, latest.ID, err)
		}
	}
}
