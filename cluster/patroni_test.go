package cluster

import (
	"testing"

	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/setting"
)

// Every client of etcd can register an address, so only the configuration decides where SSH goes.
func TestOnlyConfiguredMachinesAreRead(t *testing.T) {
	cluster := &config.Cluster{Members: []config.Member{{Name: "m1", Host: "ssh://member.invalid"}},
		Agents: []config.Agent{{Patroni: &patroni.Config{Scope: "found"}},
			{Patroni: &patroni.Config{Scope: "listed", REST: []setting.URL{"http://node.invalid:8008"}}}}}
	for machine, want := range map[string]bool{"member.invalid": true, "node.invalid": true, "other.invalid": false} {
		if hosts := hostsOf(cluster, machine); (len(hosts) > 0) != want {
			t.Errorf("%s is reached by %q", machine, hosts)
		}
	}
}
