package patroni

import (
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

// Each answer of agents, and whether it shows that the last leader is among them.
func TestFindLeader(t *testing.T) {
	const led = "it runs the primary"
	at := func(name string, timeline int64, led string) nodeState {
		return nodeState{URL: "http://" + name, Name: name, Led: led, Position: position{Timeline: timeline, LSN: 1}}
	}
	unnamed := nodeState{URL: "http://10.0.0.1:8008", Position: position{Timeline: 3, LSN: 1}}
	tests := []struct {
		name     string
		base     baseline
		want     decision
		promoted bool
		says     string
	}{
		{"the leader of the backup still leads", baseline{Then: promotion{Timeline: 3, Leader: "a"},
			Agents: []nodeState{at("a", 3, led), at("b", 3, "")}}, yes, false, "a led last: it runs the primary"},
		{"somebody that the backup does not know leads", baseline{Then: promotion{Timeline: 3, Leader: "a"},
			Agents: []nodeState{at("a", 4, ""), at("c", 4, led)}}, yes, false, "c led last"},
		{"the history of the agents names one that is there", baseline{Then: promotion{Timeline: 4, Leader: "b", Told: true},
			Agents: []nodeState{at("a", 4, ""), at("b", 4, "")}}, yes, false, "as the agents' history says"},
		{"everybody whom the agents know answers", baseline{Then: promotion{Timeline: 3, Leader: "a"}, Everybody: true,
			Agents: []nodeState{at("a", 4, ""), at("b", 4, "")}}, yes, false, "all members"},
		{"a standby cluster", baseline{Standby: true, Agents: []nodeState{at("a", 9, "")}}, yes, false,
			"standby cluster"},

		{"the history of the agents names one that is missing",
			baseline{Then: promotion{Timeline: 4, Leader: "c", Told: true},
				Agents: []nodeState{at("a", 4, ""), at("b", 4, "")}}, no, true, "c was promoted to timeline 4 and did " +
				"not answer"},
		{"the leader of the backup is missing, and nobody was promoted since", baseline{Then: promotion{Timeline: 3,
			Leader: "a"}, Agents: []nodeState{at("b", 3, ""), at("c", 3, "")}}, no, true, "a was promoted"},
		{"all that answer lag behind the backup", baseline{Then: promotion{Timeline: 5},
			Agents: []nodeState{at("a", 4, led)}},
			no, true, "promoted to timeline 5, and the agents that answered are at 4"},

		{"somebody was promoted since", baseline{Then: promotion{Timeline: 3, Leader: "a"},
			Agents: []nodeState{at("a", 4, ""),
				at("b", 4, "")}}, unknown, true, "somebody was promoted to timeline 4 after the backup, which knows " +
			"timeline 3"},
		{"an earlier leader is no sign of the last one", baseline{Then: promotion{Timeline: 3, Leader: "a"},
			Agents: []nodeState{at("a", 3, led), at("b", 4, "")}}, unknown, true, "timeline 4"},
		{"nobody answered", baseline{Then: promotion{Timeline: 3, Leader: "a"}}, unknown, false, "no agent that answered"},
		{"PostgreSQL is down everywhere", baseline{Then: promotion{Timeline: 3, Leader: "a"}, Agents: []nodeState{{Name: "a",
			Led: "its PostgreSQL went down as the primary"}}}, unknown, false, "no agent that answered"},
		{"nobody was promoted since, and nothing shows who led", baseline{Then: promotion{Timeline: 3, Leader: "a"},
			Agents: []nodeState{at("a", 3, ""), at("b", 3, "")}}, unknown, false, "nothing shows"},
		{"the agents cannot be named", baseline{Then: promotion{Timeline: 3, Leader: "a"}, Agents: []nodeState{unnamed}},
			unknown, true, "nothing shows"},
		{"the backup does not know the timeline", baseline{Agents: []nodeState{at("a", 3, "")}}, unknown, true,
			"promoted to timeline 3 after the backup, and"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := test.base.findLeader(); got.Found != test.want || got.Promoted != test.promoted ||
				!strings.Contains(got.Why, test.says) {
				t.Errorf("got %+v; want %q, promoted %v, %q", got, test.want, test.promoted, test.says)
			}
		})
	}
}

// What shows that a node led when etcd was lost, as Patroni 3.0.2 and 4.0.7 answered.
func TestLed(t *testing.T) {
	lost := time.Date(2026, 12, 18, 17, 36, 55, 0, time.UTC)
	const before, after, later = "2026-12-18 17:36:46.858208+00:00", "2026-12-18 20:37:04.633245+03:00",
		"2026-12-18 17:40:00+00:00"
	for _, test := range []struct {
		name string
		status
		want string
	}{
		{"the primary still runs", status{Role: "master", State: "running", Started: before}, "it runs the primary"},
		{"in the words of 4.x", status{Role: "primary", State: "running", Started: before}, "it runs the primary"},
		{"a power failure", status{Role: "primary", State: "stopped"}, "its PostgreSQL went down as the primary"},
		{"about to be a replica", status{Role: "demoted", State: "stopping"}, "it has just been demoted"},
		{"demoted without etcd", status{Role: "replica", State: "running", Started: after},
			"it was demoted when etcd was lost"},
		{"a replica", status{Role: "replica", State: "running", Started: before}, ""},
		{"a replica that started once etcd was back", status{Role: "replica", State: "running", Started: later}, ""},
		{"a replica that is down", status{Role: "replica", State: "stopped"}, ""},
		{"a start that cannot be read", status{Role: "replica", State: "running", Started: "yesterday"}, ""},
	} {
		if got := (answer{status: test.status}).whyLeader(lost, lost.Add(time.Minute)); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
	if got := (answer{status: status{Role: "replica", State: "running", Started: after}}).whyLeader(time.Time{},
		time.Now()); got != "" {
		t.Errorf("%q, although nobody knows when etcd was lost", got)
	}
}

// joined is a scope whose node db3 joined after the backup and was promoted: agents are at timeline 4, the backup knows
// db1, db2 and timeline 3.
func joined(t *testing.T, version string) (*lab, *agentstest.Backup) {
	l := newLab(t, 3, version)
	backup := agentstest.NewBackup().Put(dir+"config", dynamic, 0).Put(dir+"history", history, 0).Put(dir+"leader",
		"db1", 1)
	for _, n := range l.nodes {
		n.timeline, n.writes = 4, false
	}
	l.nodes[2].role = l.nodes[2].leaderRole()
	for _, n := range l.nodes[:2] {
		n.role, n.lock, n.streams = "replica", false, nil
		backup.Put(dir+"members/"+n.name, `{"conn_url":"postgres://h/","api_url":"`+n.server.URL+
			`/patroni","state":"running","timeline":3}`, 1)
	}
	return l, backup
}

// All agents that the backup names answer, and someone else was promoted since. No one may be promoted before that
// node is back.
func TestPromotedSinceTheBackup(t *testing.T) {
	for _, version := range []string{"3.0.2", "4.1.4"} {
		for name, rest := range map[string]int{"without rest": 0, "with an old rest": 2} {
			t.Run(version+"/"+name, func(t *testing.T) {
				l, backup := joined(t, version)
				a := newScopeAgent(t, Options{REST: l.urls()[:rest]})
				base, err := a.Gate(t.Context(), agents.Known{Keys: backup.Keys})
				if err != nil || len(base.Missing) > 0 {
					t.Fatalf("%+v, %v", base, err)
				}
				decide := func(opt agents.Options) string {
					t.Helper()
					opt.Baselines = map[string]agents.Baseline{"patroni": base}
					d, err := agents.Ghosts(backup, []agents.Configured{{Name: "patroni", Agent: a}}, opt)
					if err != nil || len(d.Refusals) > 0 {
						t.Fatalf("%+v, %v", d.Refusals, err)
					}
					for _, e := range d.Edits {
						if e.Key == dir+"config" {
							return string(e.Value)
						}
					}
					return ""
				}
				if got := decide(agents.Options{}); !strings.Contains(got, `"pause": true`) {
					t.Errorf("config %q: a node that lags behind could be promoted", got)
				}
				if got := decide(agents.Options{AcceptUnverified: []string{"main"}}); got != "" {
					t.Errorf("config %q, although the operator accepts the risk", got)
				}
			})
		}
	}
}

// An agent that still knows the members names the one that joined, which is asked as well.
func TestAgentsNameWhoJoined(t *testing.T) {
	for name, tell := range map[string]func(n *node, joined string){
		"in failsafe mode": func(n *node, joined string) {
			n.failsafe = `{"db1":"` + n.server.URL + `/patroni","db3":"` + joined + `/patroni"}`
		},
		"while etcd is there": func(n *node, joined string) {
			n.config, n.history = dynamic, `[[3,50331648,"x","2026-12-18T17:36:51+00:00","db3"]]`
			n.cluster = `{"members":[{"name":"db3","role":"leader","api_url":"` + joined + `/patroni","timeline":4}]}`
		},
	} {
		for _, up := range []bool{true, false} {
			l, backup := joined(t, "4.1.4")
			third := l.nodes[2]
			l.do(func() { tell(l.nodes[0], third.server.URL) })
			if !up {
				third.server.Close()
			}
			base, err := newScopeAgent(t, Options{}).Gate(t.Context(), agents.Known{Keys: backup.Keys})
			if err != nil {
				t.Fatal(err)
			}
			known, _ := parseBaseline(base)
			if up && (len(base.Missing) > 0 || known.Leader.Found != yes || !known.Complete) {
				t.Errorf("%s: db3 is there, but the baseline is %+v, missing %v", name, known, base.Missing)
			}
			if !up && (len(base.Missing) != 1 || base.Missing[0] != third.server.URL || known.Leader.Found == yes) {
				t.Errorf("%s: db3 is down, but the baseline is %+v, missing %v", name, known, base.Missing)
			}
		}
	}
}

// heldFor is a scope that was opened paused because db3, who led last, is not among the agents that answered.
func heldFor(t *testing.T) (*lab, agents.Baseline, agents.Restored) {
	l, backup := joined(t, "4.1.4")
	l.etcd.Delete(dir + "leader")
	l.etcd.Delete(dir + "members/db3")
	l.etcd.Restore(dir+"config", pausedConfig, 10, 0)
	base, err := newScopeAgent(t, Options{}).Gate(t.Context(), agents.Known{Keys: backup.Keys})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range l.nodes {
		n.extra = `,"pause":true,"cluster_unlocked":true`
	}
	l.nodes = l.nodes[:2]
	done := l.restored()
	done.Backup, done.Change, done.Written = backup, l.etcd.Change, map[string]bool{dir + "config": true}
	return l, base, done
}

// The scope is opened when the last leader is back, asked at the address that it registered, and not before.
func TestWaitsForTheLastLeader(t *testing.T) {
	t.Parallel()
	l, base, done := heldFor(t)
	db1, db2 := l.nodes[0], l.nodes[1]
	proof := l.verify(base, done)
	l.until("the reason", func() bool {
		v := proof.last.Load()
		return v != nil && strings.Contains(v.Unfinished, "waits for the node that led last: somebody was promoted to "+
			"timeline 4")
	})
	proof.lookOn()
	if l.value("config") != pausedConfig {
		t.Fatalf("config %s: opened without the last leader", l.value("config"))
	}
	db3 := l.add("db3", "4.1.4")
	l.do(func() {
		db3.role, db3.state, db3.timeline, db3.lsn, db3.extra = "primary", "stopped", 4, 0x9000000, db1.extra
		l.register(db3)
	})
	l.until("the hold", func() bool { return strings.Contains(l.value("sync"), "(nobody") })
	l.do(func() { db3.role, db3.state = "replica", "running" })
	l.until("the release", func() bool {
		return !strings.Contains(l.value("sync")+l.value("config"), "(nobody") && !strings.Contains(l.value("config"),
			"pause")
	})
	l.do(func() {
		for _, n := range []*node{db1, db2, db3} {
			n.extra, n.lsn, n.writes = "", 0x9000000, true
		}
		db3.role, db3.lock, db3.streams = "primary", true, []string{"db1", "db2"}
		l.lead(db3)
	})
	l.until("the proof", func() bool { return len(proof.result) > 0 })
	if r := <-proof.result; r.err != nil || r.Verdict.Verdict != agents.NoLoss || !r.OK {
		t.Errorf("%v, %s\n%s", r.err, r.Verdict.Verdict, list(r.Verdict))
	}
}

// The operator can give the last leader up while the restore waits for it. What is lost is unknown then.
func TestGivesTheLastLeaderUp(t *testing.T) {
	t.Parallel()
	l, base, done := heldFor(t)
	done.Later = &agents.Options{AcceptUnverified: []string{"/service/main"}}
	proof := l.verify(base, done)
	l.until("the end of the pause", func() bool { return !strings.Contains(l.value("config"), "pause") })
	l.do(func() {
		db1, db2 := l.nodes[0], l.nodes[1]
		db1.extra, db2.extra = "", ""
		db1.role, db1.lock, db1.streams, db1.writes, db2.writes = "primary", true, []string{"db2"}, true, true
		l.lead(db1)
	})
	l.until("the proof", func() bool { return len(proof.result) > 0 })
	if r := <-proof.result; r.err != nil || r.Verdict.Verdict != agents.Converged || !r.OK ||
		!strings.Contains(list(r.Verdict), "so loss is unknown") {
		t.Errorf("%v, %s\n%s", r.err, r.Verdict.Verdict, list(r.Verdict))
	}
}

// After a cold start, only the returned agents can show that rows are lost if the key sync stays.
func TestSyncKeyThatLosesRowsAfterColdStart(t *testing.T) {
	t.Parallel()
	for _, answer := range []string{"keep", "remove"} {
		l, done := openPaused(t, "4.1.4")
		l.etcd.Restore(dir+"config", `{"ttl":30,"loop_wait":0.2,"synchronous_mode":true,"pause":true}`, 10, 0)
		l.etcd.Restore(dir+"sync", `{"leader":"db2","sync_standby":null}`, 13, 0)
		done.Later = &agents.Options{PatroniSync: answer}
		proof := l.verify(agents.Baseline{}, done)
		l.until("the hold", func() bool { return strings.Contains(l.value("sync"), "(nobody") })
		l.do(func() {
			for i, n := range l.nodes {
				n.role, n.state, n.lsn, n.extra = "replica", "running", 0x5000000-uint64(i)*0x1000000,
					`,"cluster_unlocked":true`
			}
		})
		if answer == "remove" {
			l.until("the release without sync", func() bool {
				return l.value("sync") == "" &&
					!strings.Contains(l.value("config"), "pause")
			})
			continue
		}
		l.until("the question", func() bool {
			v := proof.last.Load()
			return strings.Contains(v.Unfinished, "--patroni-sync remove") && strings.Contains(v.Unfinished,
				"which db1 has and db2 has not")
		})
		if !strings.Contains(l.value("sync"), "(nobody") {
			t.Error("opened although rows would be lost")
		}
	}
}
