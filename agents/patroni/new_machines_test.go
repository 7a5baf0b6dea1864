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
	t.Run("etcd first", func(t *testing.T) {
		w := newWorld(t, agents.Options{}, nil, nil, nil)
		w.expect(300, "paused", "first restore PostgreSQL on one node")
		w.again("main")
		start(w)
	})
}
