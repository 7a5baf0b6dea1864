package patroni

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

// The plan advises a copy for every node that may have rows of its own, and for no other.
func TestPlanAdvisesACopy(t *testing.T) {
	const failover = `[[1,100,"x","t","old"],[2,200,"x","t","db1"]]`
	silence := func(l *lab) { l.nodes[1].says = "not yet" }
	for _, test := range []struct {
		name, version string
		key, value    string
		rest, empty   bool
		change        func(*lab)
		copy          string // the nodes that the advice names
		stop          bool
	}{
		{name: "all nodes answer"},
		{name: "all nodes of an old version answer", version: "3.0.2"},
		{name: "all nodes have rejoined", key: "status", value: `{"retain_slots":["db1","db2"]}`},
		{name: "silent", change: silence, copy: "db2"},
		{name: "silent, and it would overwrite the leader key", version: "3.0.2", change: silence, copy: "db2", stop: true},
		{name: "silent, and it would not", version: "3.0.3", change: silence, copy: "db2"},
		{name: "earlier timeline", change: func(l *lab) { l.nodes[1].timeline = 2 }, copy: "db2"},
		{name: "a stopped primary", copy: "db2", change: func(l *lab) {
			l.nodes[1].role, l.nodes[1].state, l.nodes[1].timeline = "demoted", "stopped", 0
		}},
		{name: "retained slot", key: "status", value: `{"retain_slots":["db1","db2","db_0"]}`, copy: "db_0"},
		{name: "sync", key: "sync", value: `{"leader":"db1","sync_standby":"db2,db3"}`, copy: "db3"},
		{name: "failsafe", key: "failsafe", value: `{"db1":"","db3":""}`, copy: "db3"},
		{name: "history", key: "history", value: failover, copy: "old"},
		{name: "history of a node that rest omits", key: "history", value: failover, rest: true},
		{name: "it was replaced today", key: "history", rest: true, copy: "old",
			value: strings.ReplaceAll(failover, `"t"`, time.Now().Format(`"2006-01-02T15:04:05.000000-07:00"`))},
		{name: "no backup and no answer", rest: true, empty: true, copy: "http://",
			change: func(l *lab) { l.nodes[0].says, l.nodes[1].says = "not yet", "not yet" }},
	} {
		t.Run(test.name, func(t *testing.T) {
			l, kv := newLab(t, 2, cmp.Or(test.version, "4.1.4")), agentstest.NewBackup().Put(dir+"config", dynamic, 0)
			for _, n := range l.nodes {
				if !test.empty {
					kv.Put(dir+"members/"+n.name, l.value("members/"+n.name), 1)
				}
			}
			if test.key != "" {
				kv.Put(dir+test.key, test.value, 0)
			}
			if test.change != nil {
				l.do(func() { test.change(l) })
			}
			a := newScopeAgent(t, Options{})
			if test.rest {
				a = l.agent(Options{})
			}
			base, err := a.Gate(t.Context(), agents.Known{Keys: kv.Keys})
			warnings := strings.Join(base.Warnings, "\n")
			if err != nil || (warnings == "") != (test.copy == "") || strings.Contains(warnings, "3.0.3") != test.stop ||
				test.copy != "" && !strings.HasPrefix(warnings, "After a failover, "+test.copy) {
				t.Errorf("%s, %v", base.Detail, err)
			}
		})
	}
}

func TestSlotName(t *testing.T) {
	for member, want := range map[string]string{"PG-1.example": "pg_1_example", "a b": "au0032b",
		strings.Repeat("x", 70): strings.Repeat("x", 63)} {
		if got := slotName(member); got != want {
			t.Errorf("the slot of %s is %s, want %s", member, got, want)
		}
	}
}

// A node that only a retained slot shows is named in the report too, until it is back.
func TestReportNamesAnUnaskedNode(t *testing.T) {
	t.Parallel()
	for _, back := range []bool{false, true} {
		l := newLab(t, 2, "4.1.4")
		kv := agentstest.NewBackup().Put(dir+"status", `{"retain_slots":["db1","db2","db_3"]}`, 0)
		base, err := l.agent(Options{}).Gate(t.Context(), agents.Known{Keys: kv.Keys})
		if err != nil {
			t.Fatal(err)
		}
		if back {
			l.register(l.add("db-3", "4.1.4"))
			l.do(func() { l.nodes[0].streams = append(l.nodes[0].streams, "db-3") })
		}
		r := <-l.verify(base, l.restored()).result
		if !r.OK || strings.Contains(list(r.Verdict), adviseCopy([]string{"db_3"})) == back ||
			!back && r.Verdict.Verdict == agents.NoLoss {
			t.Errorf("back %v: %v\n%s", back, r.err, list(r.Verdict))
		}
	}
}

// An operator who starts what the hold waits for must not lose its rows.
func TestHoldAdvisesACopy(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, demotedAt(3, 0x9000), witnessAt(4, 0x4000))
	w.expect(60, "paused", "Start what is down", adviseCopy([]string{"db1", "db2"}))

	w = newWorld(t, agents.Options{}, demotedAt(3, 0x5000), witnessAt(3, 0x4000))
	if w.expect(1, "db1"); strings.Contains(w.r.waits, "copy") {
		t.Errorf("all nodes answer: %s", w.r.waits)
	}
}

// The advice is to leave the replaced primary off. The hold ends then, also if its successor was restarted.
func TestReplacedPrimaryStaysOff(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, nil)
	w.nodes["db1"], w.nodes["db2"] = primaryAt(3, 0x9000), demotedAt(4, 0x5000)
	w.expect(20, "paused", "leave it off")
	w.nodes["db1"], w.nodes["db2"] = nil, nil
	w.again()
	w.expect(60, "paused", "may be on db2")
	w.nodes["db2"] = demotedAt(4, 0x5000)
	w.expect(1, "db2")
}

// Patroni 3.0.2 overwrites the reserved key. Then its successor is rewound, and has the rows to copy.
func TestOverwrittenLeaderKey(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, demotedAt(4, 0x5000))
	w.nodes["db1"] = primaryAt(3, 0x9000)
	w.etcd.Put(dir+"leader", "db1", 7)
	w.expect(1, "paused", "PostgreSQL on db2 AT ONCE")
	w.nodes["db2"] = replicaAt(3, 0x9000)
	w.again("main")
	w.expect(2, "open")
	p := &proof{base: w.base, release: w.r, now: &sample{scope: w.scope()}}
	if got := p.next(agents.Verdict{Verdict: agents.DataLossSuspected}); !strings.HasPrefix(got, "db2 had WAL") {
		t.Errorf("next: %s", got)
	}
}

// WAL after a fork need not contain a commit, and the operator may have made the copy already.
func TestAdviceAfterAFork(t *testing.T) {
	keys := agentstest.NewBackup().Put(dir+"leader", "db2", 1).Put(dir+"history", `[[3,24576,"x"]]`, 0)
	s := &sample{scope: readScope(dir, keys.Keys(dir)), names: map[string]answer{
		"db2": {name: "db2", status: *primaryAt(4, 0x9000)}}}
	p := &proof{now: s, written: map[int64]nodeState{3: {Name: "db1", Position: position{LSN: 0x60b0}}},
		release: &release{furthest: position{Timeline: 4, LSN: 0x6000}}}
	got := p.next(agents.Verdict{Verdict: p.loss(s).verdict})
	if slices.ContainsFunc([]string{"db1 had WAL", "may contain", "Start PostgreSQL on the copy"},
		func(want string) bool { return !strings.Contains(got, want) }) {
		t.Errorf("next: %s", got)
	}
}

// In synchronous mode, Patroni does not replace a primary that was lost before it had a standby.
func TestAdviceWithoutASynchronousStandby(t *testing.T) {
	keys := agentstest.NewBackup().Put(dir+"config", `{"synchronous_mode": true}`, 0)
	p := &proof{Scope: &Scope{dir: dir}, release: &release{furthest: position{Timeline: 4}},
		now: &sample{scope: readScope(dir, keys.Keys(dir)), answers: []answer{
			{endpoint: &endpoint{}, name: "db1", err: errors.New("off")},
			{endpoint: &endpoint{}, name: "db2", status: *replicaAt(3, 0x4000)}}}}
	got := p.next(agents.Verdict{Verdict: agents.NotBack})
	if !strings.Contains(got, "start Patroni on db1, db2, or") || !strings.Contains(got, "patronictl failover main") {
		t.Errorf("want to start all nodes that were copied, or to give db1 up: %s", got)
	}
}

// One sample shows neither progress nor its lack.
func TestAdviceAfterOneSample(t *testing.T) {
	l := newLab(t, 2, "4.1.4")
	p := &proof{Scope: l.agent(Options{}), done: l.restored(), release: &release{}, first: map[string]float64{},
		written: map[int64]nodeState{}}
	p.addSample(p.takeSample(t.Context(), p.done))
	if v := p.verdict(); v.OK || !strings.Contains(v.Next, "the time ran out") ||
		slices.ContainsFunc(v.Checks, func(c agents.Check) bool { return !c.OK }) {
		t.Errorf("next: %s\n%s", v.Next, list(v))
	}
}

func TestLeaderWithFailedStartIsToBeRestarted(t *testing.T) {
	w := newWorld(t, agents.Options{}, demotedAt(3, 0x4000), witnessAt(3, 0x3000))
	w.expect(1, "db1")
	for state, isAdvised := range map[string]bool{"start failed": true, "starting": false} {
		s := &sample{scope: readScope(dir, agentstest.NewBackup().Put(dir+"leader", "db1", 1).Keys(dir)),
			names: map[string]answer{"db1": {name: "db1", status: *downAs("primary", state)}}}
		changes, waits := w.r.lead(s, hold{}, nil)
		if len(changes) > 0 || strings.Contains(waits, "`patronictl restart main db1`") != isAdvised {
			t.Errorf("in state %q, there are %d changes, and it %s", state, len(changes), waits)
		}
	}
}

func TestOnlyAReplicaIsToBeRestartedBeforeTheRelease(t *testing.T) {
	for role, isAdvised := range map[string]bool{"replica": true, "primary": false} {
		w := newWorld(t, agents.Options{}, downAs(role, "start failed"), replicaAt(3, 0x3000))
		w.expect(60, "starting")
		if strings.Contains(w.r.waits, "`patronictl restart main db1`") != isAdvised {
			t.Errorf("for a %s, the advice is: %s", role, w.r.waits)
		}
	}
}
