package patroni

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
)

// The primary db1 and the replica db2 are silent. A fence ends the wait, and only the flag gives them up.
func TestFencedNodesAreNotAwaited(t *testing.T) {
	for fenced, offers := range map[string]bool{"": false, "db1": false, "db1 db3": false, "db1 db2": true} {
		w := newWorld(t, agents.Options{}, nil, nil, replicaAt(3, 100))
		w.done.Fenced = strings.Fields(fenced)
		w.again()
		if w.expect(2, "paused"); w.r.offer != nil {
			t.Errorf("fenced %q: other nodes get no time to register", fenced)
		}
		if w.expect(10, "paused"); (w.r.offer != nil) != offers {
			t.Fatalf("fenced %q: the offer is %v", fenced, w.r.offer)
		}
		if !offers {
			continue
		}
		c := w.r.offer.Choices[0]
		if !strings.Contains(c.If, "db1") || !strings.Contains(c.Loses, "db2") {
			t.Errorf("the choice is %+v", c)
		}
		w.again(c.Command.Flags[0].Value)
		if w.expect(12, "db3"); w.r.offer != nil {
			t.Errorf("the flag is offered again: %v", w.r.offer)
		}
	}
}

// No one can stop or start anything on a machine that is gone. Another silent node keeps that advice.
func TestNoAdviceForGoneMachines(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, nil, replicaAt(3, 100))
	w.done.Gone = [][]string{{"db1"}}
	w.again()
	w.expect(2, "paused", "After a failover, db2 may have rows")
	w.base.Gone, w.base.Unasked = w.done.Gone, []string{"db1"}
	if all := strings.Join(w.base.warnings(w.answers()), ". "); !strings.Contains(all, "After a failover, db2 may") {
		t.Errorf("the plan warns: %s", all)
	}
	p := proof{release: w.r, done: w.done, absent: w.answers()[:2], unasked: []string{"db4"}}
	gone, silent, _ := strings.Cut(p.absenceCheck().Detail, "; ")
	if !strings.HasPrefix(gone, "gone: db1.") || strings.Contains(silent, "db1") || !strings.Contains(silent, "db2") {
		t.Errorf("the check is %q", p.absenceCheck().Detail)
	}
	for node, want := range map[string]string{"db1": "db1 is gone, so tell", "db2": "copy it at once"} {
		if got := p.adviseAfterLoss(node); !strings.Contains(got, want) {
			t.Errorf("after a loss on %s, the advice is %q", node, got)
		}
	}
}

// A later check judges a scope without the nodes of gone machines, and names these once.
func TestCheckWithoutGoneMachines(t *testing.T) {
	l := newLab(t, 3, "4.1.4")
	l.do(func() {
		l.nodes[2].server.Close()
		l.etcd.Delete(dir + "members/db3")
	})
	done := l.restored()
	done.Revision, done.Gone = 0, [][]string{{"m3", "127.0.0.1"}}
	v, err := l.agent(Options{}).Verify(t.Context(), agents.Baseline{}, done)
	if err != nil || !v.OK || v.Next != "" || !strings.Contains(list(v), "gone: m3.") {
		t.Errorf("%s, %v; next: %q\n%s", v.Verdict, err, v.Next, list(v))
	}
}

func TestPlanAnnouncesPromotionWithoutGoneNodes(t *testing.T) {
	for name, test := range map[string]struct {
		gone                     machines
		timeline                 int64
		promotes, warnsOfNewNode bool
	}{
		"all silent nodes are gone":  {gone: machines{{"db1"}, {"db2"}}, timeline: 3, promotes: true},
		"a promotion was not stored": {gone: machines{{"db1"}, {"db2"}}, timeline: 4, promotes: true, warnsOfNewNode: true},
		"another node is silent":     {gone: machines{{"db1"}}, timeline: 3, warnsOfNewNode: true},
		"no machine is gone":         {timeline: 3, warnsOfNewNode: true},
	} {
		w := newWorld(t, agents.Options{}, nil, nil, replicaAt(test.timeline, 100))
		w.base.Gone, w.base.Then.Timeline = test.gone, 3
		plan, warnings := w.base.describe(w.answers()), strings.Join(w.base.warnings(w.answers()), ". ")
		if strings.Contains(plan, "remaining node is promoted") != test.promotes ||
			strings.Contains(warnings, "newly added node") != test.warnsOfNewNode {
			t.Errorf("%s: the plan is %q, and warns: %s", name, plan, warnings)
		}
	}
}
