package patroni

import (
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

func TestReport(t *testing.T) {
	scope, err := New(Options{Scope: "main", REST: []string{"http://db1:8008", "http://db2:8008"}})
	if err != nil {
		t.Fatal(err)
	}
	const scopeDir = "/service/main/"
	member := func(state string) string {
		return `{"conn_url": "postgres://10.0.0.1:5432/postgres", "state": "` + state + `"}`
	}
	healthy := func() *agentstest.Backup {
		return agentstest.NewBackup().Put(scopeDir+"leader", "db1", 1).Put(scopeDir+"config", `{"ttl": 30}`, 0).
			Put(scopeDir+"members/db1", member("running"), 1).Put(scopeDir+"members/db2", member("streaming"), 2)
	}
	for name, test := range map[string]struct {
		keys *agentstest.Backup
		want agents.Report
	}{
		"healthy": {healthy(), agents.Report{Leader: "db1"}},
		"stopped": {healthy().Put(scopeDir+"members/db2", member("stopped"), 2),
			agents.Report{Leader: "db1", Problem: "db2: stopped"}},
		"paused": {healthy().Put(scopeDir+"config", `{"pause": true}`, 0),
			agents.Report{Leader: "db1", Problem: "paused", Paused: true}},
		"no leader": {healthy().Put(scopeDir+"leader", "", 0), agents.Report{Problem: "no leader"}},
		"one node": {agentstest.NewBackup().Put(scopeDir+"leader", "db1", 1).
			Put(scopeDir+"members/db1", member("running"), 1),
			agents.Report{Leader: "db1", Problem: "1 of 2 nodes registered"}},
		"empty": {agentstest.NewBackup(), agents.Report{Problem: "no keys in etcd"}},
	} {
		if got := scope.Report(test.keys.Keys); got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}
