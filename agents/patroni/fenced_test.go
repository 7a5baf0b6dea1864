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
	p := proof{release: w.r, absent: w.answers()[:2], unasked: []string{"db4"}}
	gone, silent, _ := strings.Cut(p.absenceCheck().Detail, "; ")
	if !strings.HasPrefix(gone, "gone: db1.") || strings.Contains(silent, "db1") || !strings.Contains(silent, "db2") {
		t.Errorf("the check is %q", p.absenceCheck().Detail)
	}
}
