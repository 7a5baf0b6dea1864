package patroni

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

// A configured scope without keys is reported with both causes, and restored only if its settings are known: without
// them it cannot be held.
func TestScopeWithoutKeys(t *testing.T) {
	kv := agentstest.NewBackup().Put("/service/other/config", dynamic, 0)
	a := newScopeAgent(t, Options{REST: []string{"http://10.0.1.1:8008"}})
	configured := []agents.Configured{{Name: "patroni /service/main", Agent: a}}
	for _, cause := range []string{"API v2", "namespace"} {
		if got := agents.Keyless(configured, kv.Keys); len(got) != 1 || !strings.Contains(got[0], cause) {
			t.Errorf("warnings %q do not name %s", got, cause)
		}
	}
	if got := agents.Keyless(configured, running(agentstest.NewBackup(), dir, 1).Keys); len(got) > 0 {
		t.Errorf("warnings %q for a scope that has keys", got)
	}
	asked := []string{"http://10.0.1.1:8008"}
	for name, test := range map[string]struct {
		opt     agents.Options
		base    agents.Baseline
		refused bool
	}{
		"the nodes have settings": {base: baselineOf(t, nil, baseline{Asked: asked}),
			opt: agents.Options{Seeded: map[string][]byte{dir + "config": []byte(dynamic)}}},
		"an agent is missing": {base: baselineOf(t, asked, baseline{Asked: asked}), refused: true},
		"all agents answer":   {base: baselineOf(t, nil, baseline{Asked: asked, Agents: found}), refused: true},
		"the operator accepts that": {base: baselineOf(t, asked, baseline{Asked: asked}),
			opt: agents.Options{AcceptUnverified: []string{"main"}}},
		"nobody says that there is such a scope": {base: baselineOf(t, nil, baseline{})},
		"nobody was asked yet":                   {},
	} {
		test.opt.Baselines = map[string]agents.Baseline{"patroni /service/main": test.base}
		d, err := agents.Ghosts(kv, configured, test.opt)
		if err != nil || (len(d.Refusals) > 0) != test.refused {
			t.Errorf("%s: %+v, %v; want a refusal: %v", name, d.Refusals, err, test.refused)
		}
	}
}
