package restore

import "testing"

// TestAsksForPastRevision shows which commands continue an unfinished run. The ID of the backup means the whole backup,
// so it must not continue a run that restores a past revision from it.
func TestAsksForPastRevision(t *testing.T) {
	whole := Plan{Source: Source{ID: "b1", Revision: 90}, Request: SavedRequest{At: "90"}}
	past := Plan{Source: Source{ID: "b1", Revision: 80, Past: true}, Request: SavedRequest{At: "80"}}
	for _, c := range []struct {
		plan Plan
		at   string
		want bool
	}{
		{whole, "", true}, {whole, "90", true}, {whole, "b1", true}, {whole, "80", false},
		{past, "", true}, {past, "80", true}, {past, "b1", false}, {past, "90", false},
	} {
		r := newRestoration(&Options{}, intent{At: c.at})
		if got := r.asksFor(c.plan); got != c.want {
			t.Errorf("--at %q continues a restore of revision %d (past: %t): %t, want %t",
				c.at, c.plan.Source.Revision, c.plan.Source.Past, got, c.want)
		}
	}
}
