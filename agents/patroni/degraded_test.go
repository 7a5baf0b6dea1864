package patroni

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
)

// Without a restore, a scope is only degraded for as long as its one primary commits.
func TestDegraded(t *testing.T) {
	for name, tc := range map[string]struct {
		spoil      func(l *lab)
		isRestored bool
		want       bool
	}{
		"a replica is down":         {spoil: func(l *lab) { l.nodes[1].server.Close() }, want: true},
		"a replica does not stream": {spoil: func(l *lab) { l.nodes[0].streams = []string{"db3"} }, want: true},
		"after a restore":           {spoil: func(l *lab) { l.nodes[1].server.Close() }, isRestored: true},
		"the primary is down":       {spoil: func(l *lab) { l.nodes[0].server.Close() }},
		"no leader":                 {spoil: func(l *lab) { l.etcd.Delete(dir + "leader") }},
		"a second primary":          {spoil: func(l *lab) { l.nodes[1].role = l.nodes[1].leaderRole() }},
		"commits hang": {spoil: func(l *lab) {
			l.etcd.Put(dir+"config", `{"loop_wait":0.2,"postgresql":{"parameters":{"synchronous_standby_names":"a"}}}`, 0)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 3, "4.1.4")
			l.do(func() { tc.spoil(l) })
			done := l.restored()
			if !tc.isRestored {
				done.Revision = 0
			}
			proof := l.verify(baselineOf(t, nil, behind), done)
			l.until("a verdict", func() bool {
				v := proof.last.Load()
				return v != nil && (!tc.want || v.Degraded != "")
			})
			v := proof.end().Verdict
			if v.OK || (v.Degraded != "") != tc.want || tc.want && strings.Contains(v.Next, "FIRST") {
				t.Errorf("%+v", v)
			}
		})
	}
}

// The positions of an idle scope exclude a loss as well as those of a busy one.
func TestIdleScopeHasNoLoss(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3, "4.1.4")
	l.do(func() {
		for _, n := range l.nodes {
			n.writes = false
		}
	})
	proof := l.verify(baselineOf(t, nil, behind), l.restored())
	l.until("a good verdict", func() bool { v := proof.last.Load(); return v != nil && v.OK })
	if r := proof.end(); r.err != nil || r.Verdict.Verdict != agents.NoLoss {
		t.Errorf("%+v, %v", r.Verdict, r.err)
	}
}
