package patroni

import (
	"testing"

	"github.com/requorum/requorum/agents"
)

// The ways of docs/emergency/all-machines-lost.md: db1 gets PostgreSQL's own backup, and the others stay empty.
func TestNewMachinesWithoutData(t *testing.T) {
	start := func(w *world) {
		w.nodes["db1"], w.nodes["db2"], w.nodes["db3"] = downAs("replica", "stopped"), withoutData(), withoutData()
		w.expect(12, "starting")
		w.nodes["db1"] = demotedAt(3, 100)
		w.expect(12, "db1")
	}
	t.Run("PostgreSQL first", func(t *testing.T) {
		// Patroni answers only when etcd has opened.
		start(newWorld(t, agents.Options{AcceptUnverified: []string{"main"}}, nil, nil, nil))
	})
	t.Run("the others are cloned before the release", func(t *testing.T) { // with the tag clonefrom, as Pigsty sets it
		w := newWorld(t, agents.Options{AcceptUnverified: []string{"main"}}, nil, nil, nil)
		w.r.base.Then = promotion{Timeline: 3, Leader: "db2"}
		w.nodes["db1"], w.nodes["db2"], w.nodes["db3"] = downAs("primary", "stopped"), withoutData(), withoutData()
		w.expect(12, "starting")
		w.nodes["db1"], w.nodes["db2"], w.nodes["db3"] = replicaAt(3, 100), replicaAt(3, 90), replicaAt(3, 100)
		w.expect(12, "starting", "may have rows") // db2 can have its own volume again
		w.nodes["db2"] = replicaAt(3, 100)
		w.expect(12, "db1")
	})
	t.Run("etcd first", func(t *testing.T) {
		w := newWorld(t, agents.Options{}, nil, nil, nil)
		w.expect(300, "paused", "first restore PostgreSQL on one node")
		w.again("main")
		start(w)
	})
}
