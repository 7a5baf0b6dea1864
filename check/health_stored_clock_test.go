package check

import (
	"testing"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

func TestAgeAfterAStepOfTheClock(t *testing.T) {
	for name, c := range map[string]struct {
		earlier, newest time.Duration // their ages
		revision        int64         // of the newest; the earlier one has 10
		want            string
	}{
		"it is dated back":             {time.Minute, 3 * time.Hour, 11, ""},
		"both are old":                 {2 * time.Hour, 3 * time.Hour, 11, "critical rpo"},
		"it is dated ahead":            {time.Minute, -time.Hour, 11, "warning rpo"},
		"another one has its revision": {time.Minute, -time.Hour, 10, ""},
	} {
		taken := func(age time.Duration, revision int64) catalog.Snapshot {
			return catalog.Snapshot{Time: start.Add(-age), Revision: revision, Current: true, Stores: []string{"main"}}
		}
		var s Stored
		s.Snaps = []catalog.Snapshot{taken(c.earlier, 10), taken(c.newest, c.revision)}
		if got := said(s.Judge("dcs", start, Objectives{RPO: time.Hour})); got != c.want {
			t.Errorf("%s: judged as %q, want %q", name, got, c.want)
		}
	}
}
