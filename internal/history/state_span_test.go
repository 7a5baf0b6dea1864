package history

import (
	"testing"

	"github.com/requorum/requorum/internal/dbfile"
)

func TestChangesSinceAMomentReadOnlyTheirSpan(t *testing.T) {
	captured := stateEvents{backup("A", 10)}
	for revision := int64(11); revision <= 40; revision++ {
		captured = captured.then(stateCaptured(revision, revision))
	}

	for name, c := range map[string]struct {
		events           stateEvents
		changes, objects int
	}{
		"without a cluster":         {captured, 4, 4},
		"the cluster has no more":   {captured.then(runsAt(40)), 4, 4},
		"the cluster has more":      {captured.then(compactedAt(39), runsAt(42)), 6, 4},
		"the cluster is another":    {captured.then(otherValues, compactedAt(39), runsAt(42)), 4, 4},
		"only databases can decide": {captured.then(compactedAt(40), runsAt(42)), 6, 30},
	} {
		w, f, downloads := c.events.buildRecording(t)
		first, err := f.FirstChange(t.Context(), "2026-03-01T12:36:30Z")
		w.must(err)
		parts, err := f.Parts(t.Context(), first, 0)
		w.must(err)

		changes := 0
		for _, part := range parts {
			for _, err := range Changes(t.Context(), f, part, dbfile.KeyRange{}) {
				w.must(err)
				changes++
			}
		}
		if objects := downloads("changes/"); changes != c.changes || len(objects) > c.objects+1 {
			t.Errorf("%s: %d changes from %d objects, want %d from %d", name, changes, len(objects), c.changes, c.objects)
		}
	}
}
