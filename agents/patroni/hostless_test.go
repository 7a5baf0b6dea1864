package patroni

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

func newHostlessWorld(t *testing.T, nodes ...*status) *world {
	t.Helper()
	w := newWorld(t, agents.Options{}, nodes...)
	w.base.Hostless = true
	w.again()
	return w
}

// With disks, the first three cases release db2, because it looks like the last primary.
func TestEveryNodeMustReportWithoutDisks(t *testing.T) {
	t.Run("a silent node was the successor", func(t *testing.T) {
		w := newHostlessWorld(t, nil, demotedAt(4, 0x5000), witnessAt(4, 0x5000))
		w.expect(120, "paused", "db1", "every node must report", "--accept-unverified")

		w.nodes["db1"] = downAs("primary", "stopped")
		w.expect(60, "starting", "db1")
	})

	t.Run("a silent node was a replica", func(t *testing.T) {
		w := newHostlessWorld(t, nil, demotedAt(4, 0x5000), witnessAt(4, 0x5000))
		w.expect(120, "paused", "db1")

		w.nodes["db1"] = replicaAt(4, 0x4000)
		w.expect(1, "db2")
	})

	t.Run("only the name of a node is known", func(t *testing.T) {
		w := newHostlessWorld(t, witnessAt(4, 0x5000), demotedAt(4, 0x5000))
		w.base.Unasked = []string{"db9"}
		w.again()
		w.expect(120, "paused", "db9, which has not registered")
	})

	t.Run("a person gives the silent node up", func(t *testing.T) {
		w := newHostlessWorld(t, nil, demotedAt(4, 0x5000), witnessAt(4, 0x5000))
		w.again("main")
		w.expect(11, "db2")

		if h, _ := holdOf(w.scope().value("config")); h.GivenUp == "" {
			t.Error("the hold does not record that rows may be lost")
		}
	})

	t.Run("an unlisted node gets the time to register", func(t *testing.T) {
		w := newHostlessWorld(t, witnessAt(4, 0x5000), demotedAt(4, 0x5000))
		w.expect(9, "paused", "waits a moment")
		w.expect(1, "db2")
	})
}

// A node whose registration has expired is still waited for, also if the backups were taken without a configuration.
func TestRecallMembersOfUnconfiguredScopes(t *testing.T) {
	backup := running(agentstest.NewBackup(), dir, 1)
	s := readScope(dir, backup.Keys(dir))
	want := append(slices.Sorted(maps.Keys(s.members)), "expired")

	observed, err := json.Marshal([]Facts{
		{Scope: "/service/other", Members: []MemberFacts{{Name: "foreign", REST: "http://foreign"}}},
		{Scope: s.name(), Members: []MemberFacts{{Name: "expired", REST: "http://expired"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	recent := func() ([]json.RawMessage, bool) { return []json.RawMessage{observed}, true }
	s.recallMembers(agents.Known{Hostless: true, Recent: recent})

	if got := slices.Sorted(maps.Keys(s.members)); !slices.Equal(got, want) {
		t.Errorf("the scope has %v, want %v", got, want)
	}
}
