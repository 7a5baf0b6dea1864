package patroni

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// fillSlots gives the primary slots that their consumers still need: the physical slot of a standby that lags, with an
// xmin, the logical slot feed, and from PostgreSQL 17 on the failover slot mirror. It returns their positions.
func (l *lab) fillSlots(primary, standby *node) map[string]string {
	l.t.Helper()
	l.put("config", l.changed(l.get("config"), "slots", feedSlot)) // this turns hot_standby_feedback on
	for _, n := range l.nodes {
		l.awaitSlot(n)
	}
	l.streaming(primary.name)
	if primary.mustSQL("SELECT current_setting('server_version_num')::int >= 170000") == "t" {
		primary.mustSQL("SELECT pg_create_logical_replication_slot('mirror', 'test_decoding', failover => true)")
	}
	l.until("an xmin in the slot of "+standby.name, func() bool {
		return primary.mustSQL("SELECT xmin FROM pg_replication_slots WHERE slot_name = '"+standby.name+"'") != ""
	})

	l.shutOut(standby.name)
	l.writer.more(unreadChanges)
	positions := primary.slotPositions()
	delete(positions, "c")
	return positions
}

// slotPositions returns the oldest WAL that each slot of the node retains. A new slot has a later position.
func (n *node) slotPositions() (positions map[string]string) {
	n.lab.t.Helper()
	text := n.mustSQL("SELECT coalesce(json_object_agg(slot_name, restart_lsn), '{}') FROM pg_replication_slots")
	if err := json.Unmarshal([]byte(text), &positions); err != nil {
		n.lab.t.Fatal(err)
	}
	return positions
}

// lostSlots waits for the end of the hold, and returns the slots that the primary no longer has at these positions.
func (l *lab) lostSlots(primary *node, before map[string]string) []string {
	l.t.Helper()
	l.reelected()
	l.until("the end of the hold", func() bool { return !strings.Contains(l.get("config"), "requorum_hold") })
	status := l.get("status")
	l.until("a further loop of Patroni", func() bool { return l.get("status") != status })

	after := primary.slotPositions()
	l.t.Logf("slots before: %v; after: %v", before, after)
	hasStayed := func(name string) bool { return after[name] == before[name] }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(before)), hasStayed)
}

// A node is missing, so the hold reserves the leader key. The primary, which runs as a replica meanwhile, keeps its
// slots.
func TestSlotsStayWithoutOneNode(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	for name, config := range map[string]string{"plain": "", "failsafe": `"failsafe_mode": true`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, labOptions{logical: true, config: config})
			if config != "" && l.version == "3.0.2" {
				t.Skip("in failsafe mode, Patroni 3.0.2 drops slots when it demotes the primary")
			}
			a := l.node("a")
			before := l.fillSlots(a, l.node("b"))
			l.backup()
			l.node("c").kill()
			l.lose()
			l.demoted("a")

			done := l.restoring("--accept-unverified", "main")
			if lost := l.lostSlots(a, before); len(lost) > 0 {
				t.Errorf("these slots are lost: %v", lost)
			}
			l.letIn("b")
			done("")
			l.keepsSlot("a")
		})
	}
}

// In failsafe mode, a node that hangs may be a replaced primary, so the hold writes a name into the leader key. The
// plan names the slots at risk, and the result names those that are lost.
func TestSlotsAtRisk(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{logical: true, config: `"failsafe_mode": true`})
	if strings.HasPrefix(l.version, "3.") {
		t.Skip("a name in the leader key costs Patroni 3 no slot")
	}
	l.backup()
	l.switchover("b")
	b := l.node("b")
	before := l.fillSlots(b, l.node("a"))
	l.node("c").signal(syscall.SIGSTOP, isPatroni)
	l.lose()
	l.demoted("b")

	atRisk := slices.Sorted(maps.Keys(b.slotPositions()))
	l.requorum("restore", "dcs", "--plan").Exits(t, command.ExitOK, strings.Join(atRisk, ", "))

	done := l.restoring("--accept-unverified", "main")
	lost := l.lostSlots(b, before)
	l.letIn("a")
	namesLost := func(c agents.Check) bool {
		names := ": " + strings.Join(lost, ", ") + "."
		return c.Name == "replication slots stayed" && !c.OK && strings.Contains(c.Detail, names)
	}
	if v := done("").verdict(t); len(lost) == 0 || !slices.ContainsFunc(v.Checks, namesLost) {
		t.Errorf("the lost slots are %v, and the checks are %+v", lost, v.Checks)
	}
	l.accounted("b")
}
