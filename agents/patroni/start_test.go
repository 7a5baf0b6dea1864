package patroni

import "testing"

func TestCanLastPrimaryLead(t *testing.T) {
	for name, change := range map[string]func(primary, replica *node){
		"":                          func(_, _ *node) {},
		"the primary is silent":     func(primary, _ *node) { primary.server.Close() },
		"its PostgreSQL is down":    func(primary, _ *node) { primary.state = "stopped" },
		"it may not be promoted":    func(primary, _ *node) { primary.extra = `,"tags":{"nofailover":true}` },
		"a replica is silent":       func(_, replica *node) { replica.server.Close() },
		"two nodes run as primary":  func(primary, replica *node) { replica.role = primary.role },
		"a replica has a later WAL": func(_, replica *node) { replica.timeline++ },
	} {
		l := newLab(t, 3, "4.1.4")
		primary, replica := l.nodes[0], l.nodes[1]
		if primary.role == "replica" {
			primary, replica = replica, primary
		}
		change(primary, replica)
		if got := l.agent(Options{}).CanLastPrimaryLead(t.Context()); got != (name == "") {
			t.Errorf("%q: %t", name, got)
		}
	}
}
