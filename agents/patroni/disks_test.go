package patroni

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
)

// After a power failure no node answers. Its disk has the settings and the system identifier, but a node that was down
// for a while has old ones, and a machine can have nodes of other scopes.
func TestSeedFromDisks(t *testing.T) {
	for _, test := range []struct {
		name    string
		change  func(nodes []agents.PatroniNode) error
		refused string
	}{
		{name: "two nodes", change: func([]agents.PatroniNode) error { return nil }},
		{name: "two clusters", refused: otherSysID, change: func(nodes []agents.PatroniNode) error {
			nodes[0].SystemID = otherSysID
			return nil
		}},
		{name: "another scope", refused: "no Patroni of this scope", change: func(nodes []agents.PatroniNode) error {
			nodes[0].Namespace, nodes[1].Namespace = "/db", "/db"
			return nil
		}},
		{name: "no login", refused: "no login", change: func([]agents.PatroniNode) error {
			return errors.New("no login")
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 2, "4.1.4")
			for _, n := range l.nodes {
				n.server.Close()
			}
			read := func(_ context.Context, machine string) ([]agents.PatroniNode, error) {
				if machine != "127.0.0.1" {
					t.Errorf("machine %s is read", machine)
				}
				saved := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
				nodes := []agents.PatroniNode{
					{Scope: "main", REST: l.nodes[0].server.Listener.Addr().String(), Saved: saved, SystemID: sysID,
						Config: []byte(`{"ttl": 20, "loop_wait": 5}`)},
					{Scope: "main", REST: l.nodes[1].server.Listener.Addr().String(), Saved: saved.AddDate(0, 1, 0),
						SystemID: sysID, Config: []byte(dynamicConfig)},
					{Scope: "main", REST: "127.0.0.1:1", Saved: saved.AddDate(1, 0, 0), SystemID: otherSysID,
						Config: []byte(`{"ttl": 1, "loop_wait": 1}`)},
				}
				return nodes, test.change(nodes)
			}
			seed, err := l.agent(Options{}).Seed(t.Context(), agents.Options{PatroniNodes: read})
			if test.refused != "" {
				if err == nil || !strings.Contains(err.Error(), test.refused) || seed.Keys != nil {
					t.Errorf("%v, %v; want an error with %q", seed, err, test.refused)
				}
				return
			}
			// The files differ, so the slots are protected.
			want := strings.TrimSuffix(dynamicConfig, "}") + `, "ignore_slots": [{"type":"logical"},{"type":"physical"}]}`
			if err != nil || string(seed.Keys[dir+"config"]) != want ||
				string(seed.Keys[dir+"initialize"]) != sysID || !strings.Contains(seed.Note, "saved at 2026-02-01") {
				t.Errorf("%s, %s, %v", seed.Keys, seed.Note, err)
			}
		})
	}
}

// With Patroni's default timers, a node's file can have a single section. It counts on a disk, and if it is given.
func TestSeedFromOneSection(t *testing.T) {
	t.Parallel()
	const saved = `{"postgresql": {"use_pg_rewind": true}}`
	l := newLab(t, 1, "4.1.4")
	l.nodes[0].server.Close()
	read := func(context.Context, string) ([]agents.PatroniNode, error) {
		return []agents.PatroniNode{{Scope: "main", REST: l.nodes[0].server.Listener.Addr().String(),
			Config: []byte(saved)}}, nil
	}
	for _, opt := range []agents.Options{{PatroniNodes: read}, {PatroniConfig: map[string][]byte{"main": []byte(saved)}}} {
		if seed, err := l.agent(Options{}).Seed(t.Context(), opt); err != nil || string(seed.Keys[dir+"config"]) != saved {
			t.Errorf("%s, %v; want %s", seed.Keys, err, saved)
		}
	}
}
