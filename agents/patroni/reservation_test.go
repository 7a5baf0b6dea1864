package patroni

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

const (
	inFailsafeMode = `{"ttl":30,"failsafe_mode":true}`
	asStandby      = `{"ttl":30,"standby_cluster":{"host":"x"}}`
)

func (w *world) expectReserved(value string) {
	w.t.Helper()
	if k := w.scope().reserved; k == nil || string(k.Value) != value {
		w.t.Fatalf("the reserved leader key is %v, want %q; %s", k, value, w.r.waits)
	}
}

// With any name in the leader key, Patroni would drop slots of the demoted primary.
func TestLeaderKeyIsEmptyUntilTheRelease(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, downAs("replica", "stopped"), nil)
	w.expectReserved("")
	w.expect(15, "starting")
	w.expectReserved("")

	w.nodes["db1"], w.nodes["db2"], w.nodes["db3"] = demotedAt(3, 0x5000), replicaAt(3, 0x4000), replicaAt(3, 0x4000)
	w.expect(15, "db1")
	w.expectReserved("db1")
	if w.r.hadPlaceholder {
		t.Error("the result would doubt the slots")
	}
}

// In failsafe mode, db2 would follow a replaced primary that contacts it, and be rewound.
func TestFailsafeModeNeedsPlaceholderBesideStray(t *testing.T) {
	for name, test := range map[string]struct {
		nodes []*status
		want  string
	}{
		"a replica of the same timeline is silent": {[]*status{demotedAt(3, 0x5000), nil}, ""},
		"the former primary is silent":             {[]*status{nil, demotedAt(4, 0x5000)}, noNode},
		"the former primary runs":                  {[]*status{primaryAt(3, 0x4000), demotedAt(4, 0x5000)}, noNode},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, withSettings([]byte(inFailsafeMode)), test.nodes...)
			w.expectReserved(test.want)
			w.pass(3)
			w.expectReserved(test.want)
		})
	}

	t.Run("a replaced primary appears during the hold", func(t *testing.T) {
		w := newWorld(t, withSettings([]byte(inFailsafeMode)), demotedAt(3, 0x5000), nil)
		w.nodes["db2"] = primaryAt(2, 0x4000)
		w.pass(2)
		w.expectReserved(noNode)
	})
}

func TestStrayNeedsRunningPatroni(t *testing.T) {
	silent := answer{endpoint: &endpoint{base: "http://db1"}, err: fmt.Errorf("dial: %w", syscall.ECONNREFUSED)}
	if strays := (baseline{}).findStrays(newScope(dir), []answer{silent}); len(strays) > 0 {
		t.Errorf("a Patroni that does not listen counts: %v", strays)
	}
	silent.err = context.DeadlineExceeded
	if strays := (baseline{Gone: machines{{"db1"}}}).findStrays(newScope(dir), []answer{silent}); len(strays) > 0 {
		t.Errorf("a machine that is gone counts: %v", strays)
	}
}

func TestPlaceholderCause(t *testing.T) {
	for _, test := range []struct {
		facts    *reservationFacts
		settings string
		want     placeholderCause
	}{
		{&reservationFacts{Strays: []string{"db1"}}, dynamic, emptyIsSafe},
		{&reservationFacts{InPods: true}, dynamic, freeInPods},
		{&reservationFacts{Versions: []string{"4.1.6"}}, asStandby, emptyIsSafe},
		{&reservationFacts{Versions: []string{"3.0.2", "4.1.6"}}, asStandby, followsUpstream},
		{&reservationFacts{}, asStandby, followsUpstream},
		{nil, dynamic, emptyIsSafe},
		{nil, asStandby, followsUpstream},
		{nil, inFailsafeMode, followsStray},
	} {
		if got := test.facts.findPlaceholderCause(parseConfig([]byte(test.settings))); got != test.want {
			t.Errorf("%+v with %s: %q, want %q", test.facts, test.settings, got, test.want)
		}
	}
}

// An earlier plan prepares the same database as before. The next step empties its placeholder, and remembers it.
func TestPlaceholderOfEarlierPlan(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, nil)
	w.base.Reservation = nil
	base := baselineOf(t, nil, w.base)
	backup := running(agentstest.NewBackup(), dir, 1)
	edits, err := newScopeAgent(t, Options{}).Edits(backup, agents.Options{Baseline: &base})
	isPlaceholder := func(e agents.Edit) bool { return e.Key == dir+"leader" && string(e.Value) == noNode }
	if err != nil || !slices.ContainsFunc(edits, isPlaceholder) {
		t.Fatalf("%v, %v", edits, err)
	}

	w.etcd.Put(dir+"leader", noNode, 0)
	w.again()
	w.pass(1)
	w.expectReserved("")
	w.again()
	if w.pass(1); !w.r.hadPlaceholder {
		t.Error("the result would not doubt the slots")
	}
}

// The plan takes the names of the slots from the keys if it cannot read a disk.
func TestPlanNamesSlotsAtRisk(t *testing.T) {
	stored := readScope(dir, agentstest.NewBackup().Put(dir+"status", `{"slots":{"db2":1}}`, 0).Keys(dir))
	answers := []answer{{endpoint: &endpoint{base: "http://db1"}, err: context.DeadlineExceeded}}
	for version, want := range map[string][]string{"4.1.6": {"db2", "feed"}, "3.0.2": nil} {
		b := baseline{settings: parseConfig([]byte(`{"slots":{"feed":{"type":"physical"}}}`)),
			Reservation: &reservationFacts{InPods: true, Versions: []string{version}}}
		b.SlotRisk = new(Scope).assessSlots(t.Context(), b, stored, answers, make([]agents.PatroniNode, 1), nil)
		warnings := b.warnOfSlots()
		if (warnings != nil) != (want != nil) || want != nil && !slices.Equal(b.SlotRisk.Names, want) {
			t.Errorf("Patroni %s: %+v, %v", version, b.SlotRisk, warnings)
		}
	}
}

func TestResultNamesLostSlots(t *testing.T) {
	type slots = map[string]time.Time
	leader := answer{endpoint: &endpoint{base: "http://db1"}, name: "db1"}
	risk := &slotRisk{Disks: map[string]slots{leader.base: {"feed": lostAt, "standby": lostAt}}}
	for name, test := range map[string]struct {
		risk *slotRisk
		now  slots
		want string // in the detail of a failed check
	}{
		"all have stayed":    {risk, slots{"feed": lostAt, "standby": lostAt}, ""},
		"one is new":         {risk, slots{"feed": lostAt, "standby": lostAt.Add(time.Minute)}, ": standby."},
		"one is gone":        {risk, slots{"standby": lostAt}, ": feed."},
		"no times":           {risk, slots{"feed": {}, "standby": {}}, "unknown"},
		"the disk is unread": {risk, nil, "unknown"},
		"an earlier plan":    {nil, slots{"feed": lostAt}, "unknown"},
	} {
		c := test.risk.compare(leader, agents.PatroniNode{Slots: test.now})
		if c.OK != (test.want == "") || !strings.Contains(c.Detail, test.want) {
			t.Errorf("%s: %+v", name, c)
		}
	}
}
