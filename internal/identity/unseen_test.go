package identity

import (
	"slices"
	"testing"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// A store was away twice. The cluster can have gone back in either gap, so each has a backup that must be kept.
func TestUnseenOfEachGap(t *testing.T) {
	hour := func(n int) time.Time { return time.Date(2026, 1, 1, n, 0, 0, 0, time.UTC) }
	var snaps []catalog.Snapshot
	for i, id := range []string{"seen", "early", "first gap", "between", "second gap", "own"} {
		snaps = append(snaps, catalog.Snapshot{ID: id, Line: "line", Time: hour(i)})
	}
	gaps := []gap{{hour(0), hour(3)}, {hour(3), hour(5)}}
	var got []string
	for _, s := range AllUnseen(nil, snaps, catalog.Manifest{ID: "own", Line: "line", Gaps: gaps, BlindGaps: gaps}) {
		got = append(got, s.ID)
	}
	if want := []string{"second gap", "first gap"}; !slices.Equal(got, want) {
		t.Errorf("unseen are %q, want %q", got, want)
	}
}
