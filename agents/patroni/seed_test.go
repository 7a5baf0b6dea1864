package patroni

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
)

const dynamicConfig = `{"ttl": 30, "loop_wait": 10, "postgresql": {"use_pg_rewind": true}}`

// An empty etcd gets the nodes' settings and their system identifier, or nothing: incomplete settings would change all
// nodes.
func TestSeed(t *testing.T) {
	given := agents.Options{PatroniConfig: map[string][]byte{"main": []byte(dynamicConfig)}}
	for _, test := range []struct {
		name       string
		spoil      func(l *lab)
		opt        agents.Options
		initialize string
		refused    string // or wrong
		protected  bool
	}{
		{name: "the nodes remember", initialize: sysID,
			spoil: func(l *lab) { l.nodes[0].config, l.nodes[1].config = dynamicConfig, dynamicConfig }},
		{name: "one node remembers", spoil: func(l *lab) { l.nodes[1].config = dynamicConfig }, initialize: sysID,
			protected: true},
		{name: "too late", refused: "--patroni-config /service/main=FILE"},
		{name: "given", opt: given, initialize: sysID},
		{name: "given, and no node runs", opt: given, spoil: func(l *lab) {
			for _, n := range l.nodes {
				n.server.Close()
			}
		}},
		{name: "a file of something else",
			opt:     agents.Options{PatroniConfig: map[string][]byte{"main": []byte(`{"a": 1}`)}},
			refused: "patroni.dynamic.json"},
		{name: "patroni.yml as JSON", refused: "patroni.dynamic.json",
			opt: agents.Options{PatroniConfig: map[string][]byte{"main": []byte(`{"restapi": {}, "postgresql": {}}`)}}},
		{name: "settings of another scope",
			opt:     agents.Options{PatroniConfig: map[string][]byte{"other": []byte(dynamicConfig)}},
			refused: "--patroni-config"},
		{name: "nodes of two clusters", opt: given, spoil: func(l *lab) { l.nodes[1].systemID = otherSysID },
			refused: otherSysID},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 2, "4.1.4")
			if test.spoil != nil {
				test.spoil(l)
			}
			seed, err := l.agent(Options{}).Seed(t.Context(), test.opt)
			keys := seed.Keys
			if test.refused != "" {
				if err == nil || !strings.Contains(err.Error(), test.refused) || keys != nil {
					t.Errorf("%v, %v; want an error with %q", keys, err, test.refused)
				}
				return
			}
			want := dynamicConfig
			if test.protected {
				want = strings.TrimSuffix(want, "}") + `, "ignore_slots": [{"type":"logical"},{"type":"physical"}]}`
			}
			if err != nil || string(keys[dir+"config"]) != want || (seed.Note != "") != test.protected ||
				string(keys[dir+"initialize"]) != test.initialize {
				t.Errorf("%s, %v; want initialize %q", keys, err, test.initialize)
			}
		})
	}
	if _, err := newScopeAgent(t, Options{}).Seed(t.Context(), given); err == nil ||
		!strings.Contains(err.Error(), "rest:") {
		t.Errorf("a scope whose nodes nobody knows: %v", err)
	}
}
