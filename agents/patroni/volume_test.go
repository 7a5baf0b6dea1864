package patroni

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
)

func withoutData() *status { return downAs("uninitialized", "stopped") }

// db2 has replaced db1 after the backup, and returns without its volume.
func TestSuccessorWithoutItsVolume(t *testing.T) {
	for name, test := range map[string]struct{ atPlan, later *status }{
		"after a power failure":      {nil, demotedAt(3, 0x4000)},
		"the old primary looks last": {demotedAt(3, 0x4000), demotedAt(3, 0x4000)},
		"the old primary still runs": {nil, primaryAt(3, 0x4000)},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, agents.Options{}, test.atPlan, nil)
			w.nodes["db1"], w.nodes["db2"] = test.later, withoutData()
			w.expect(600, "paused", "db2, which has no data", "mount it", "--accept-unverified")
			w.again("main")
			if w.pass(11); string(w.scope().reserved.Value) != "db1" {
				t.Fatalf("the flag has not released db1: %s", w.r.waits)
			}
			if w.lead("db1", 4, dynamic); !strings.Contains(w.r.last.GivenUp, "db2, which has no data") {
				t.Errorf("given up: %q", w.r.last.GivenUp)
			}
		})
	}
}

func TestEmptyReplicaNeedsNoFlag(t *testing.T) {
	t.Run("it was being cloned", func(t *testing.T) {
		newWorld(t, agents.Options{}, demotedAt(3, 0x4000), withoutData()).expect(11, "db1")
	})
	t.Run("the primary has a witness", func(t *testing.T) {
		w := newWorld(t, agents.Options{}, demotedAt(3, 0x4000), nil, witnessAt(3, 0x4000))
		w.nodes["db2"] = withoutData()
		w.expect(1, "db1")
		if w.lead("db1", 4, dynamic); w.r.hasSeen("http://db2") {
			t.Error("the rows of db2 count as seen")
		}
	})
}
