package patroni

import (
	"context"
	"testing"

	"github.com/requorum/requorum/agents"
)

func withSettings(config []byte, accepted ...string) agents.Options {
	return agents.Options{Seeded: map[string][]byte{dir + "config": config}, AcceptUnverified: accepted}
}

// A standby cluster elects its leader by itself, unless it may have been promoted since its settings were current.
func TestStandbyClusterElectsByItself(t *testing.T) {
	current := []byte(`{"standby_cluster":{"host":"x"}}`)
	old, down := protectSlots(current), downAs("replica", "stopped")
	for _, test := range []struct {
		what  string
		opt   agents.Options
		db1   *status
		waits string
	}{
		{"current settings", withSettings(current), down, ""},
		{"all nodes are replicas", withSettings(old), replicaAt(3, 0x5000), ""},
		{"a node is missing", withSettings(current), nil, "db1 (http://db1) may have been a primary"},
		{"a node tells nothing", withSettings(old), down, "may be outdated"},
		{"a demoted primary", withSettings(current), demotedAt(4, 0x5000), "would be rewound"},
		{"a flag for lost nodes", withSettings(old, "main"), demotedAt(4, 0x5000), "would be rewound"},
		{"a running primary", withSettings(old), primaryAt(3, 0x5000), "standby_cluster=null"},
	} {
		t.Run(test.what, func(t *testing.T) {
			w := newWorld(t, test.opt, test.db1, replicaAt(3, 0x4000))
			if test.waits != "" {
				w.expect(60, "paused", test.waits)
				w.again("main")
				w.pass(9)
			}
			if w.expect(1, "open"); w.r.mayBeNoStandby != (test.waits != "") {
				t.Errorf("the report names the doubt: %t", w.r.mayBeNoStandby)
			}
		})
	}
}

// After a power failure, the disk of a node that returns shows whether it was promoted since the backup.
func TestDiskConfirmsAStandbyCluster(t *testing.T) {
	for timeline, want := range map[int64]string{3: "open", 4: "paused"} {
		w := newWorld(t, withSettings(protectSlots([]byte(`{"standby_cluster":{"host":"x"}}`))), nil)
		w.expect(1, "paused")
		w.nodes["db1"] = downAs("replica", "stopped")
		w.r.done.PatroniNodes = func(context.Context, string) ([]agents.PatroniNode, error) {
			return []agents.PatroniNode{{Scope: "main", REST: "db1:80", Timeline: timeline}}, nil
		}
		w.expect(1, want)
	}
}

func TestScopeMayHaveBecomeAStandbyCluster(t *testing.T) {
	newWorld(t, withSettings(protectSlots([]byte(dynamic))), replicaAt(4, 0x5000), replicaAt(4, 0x5000)).
		expect(60, "paused", "FIRST put standby_cluster back")
}
