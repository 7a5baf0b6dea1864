package diagnosis

import (
	"slices"
	"testing"

	"github.com/requorum/requorum/internal/message"
)

// In a rolling restart, the log of a member that did not answer can be read later than those of the others, and be
// longer. Only a log that stays so proves that the cluster lacks writes.
func TestOneReadingProvesNoLoss(t *testing.T) {
	reading := func(served, other uint64) Facts {
		f := decodeFacts(t, []byte("are: [serves, serves, stopped]"))
		f.Members[0].Disk, f.Members[1].Disk, f.Members[2].Disk = diskWith(served), diskWith(served), diskWith(other)
		return f
	}
	destroys := func(f Facts) bool {
		isDestructive := func(c message.Choice) bool {
			return c.Command.Verb == "restore" || c.Command.Verb == "replace-member"
		}
		return slices.ContainsFunc(Find(f).Causes, func(c Cause) bool {
			return slices.ContainsFunc(c.Choices(), isDestructive)
		})
	}

	first := reading(9, 12)
	if !first.NeedsSecondReading() || reading(9, 5).NeedsSecondReading() {
		t.Fatal("only a log with further writes needs a second reading")
	}
	for name, tc := range map[string]struct {
		second Facts
		want   bool
	}{
		"the others have caught up": {reading(12, 12), false},
		"it has grown again":        {reading(15, 20), false},
		"it is unchanged":           {reading(9, 12), true},
	} {
		if got := destroys(tc.second.ConfirmedBy(first)); got != tc.want {
			t.Errorf("%s: a destructive command is offered: %t", name, got)
		}
	}
}
