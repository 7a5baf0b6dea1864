package patroni

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

// A restore takes the settings from the operator, from a node or from a disk. If they may be outdated, no replication
// slot is dropped.
func TestNewerSettings(t *testing.T) {
	const told, saved, given = `{"ttl":31,"loop_wait":1,"x":"secret"}`, `{"ttl":32,"loop_wait":1}`, `{"ttl":33,"pause":0}`
	for _, test := range []struct {
		name      string
		silent    bool
		noPrimary bool
		remembers string
		disks     int
		given     string
		edited    bool   // the source is later than the disks
		live      bool   // etcd serves, and has other settings
		slot      string // the source is older than the disks, and has a slot under this name that they lack
		onDisk    string // the only slot on the disks; "" if they do not list slots
		undoes    bool   // the source is not the newest state
		outdated  bool   // the first node has other settings, from an earlier time
		demotes   bool   // the primary still stops, so that no node is proven
		missing   bool   // a replica does not answer
		latest    bool   // the source is proven to be the last state
		sync      bool   // the source is older than the nodes, and has synchronous mode on
		serves    bool   // etcd serves, and has the settings of the nodes
		wentBack  bool
		ttl       string
		protected bool
	}{
		{name: "given", given: given, remembers: told, disks: 2, ttl: "33"},
		{name: "a node remembers them", remembers: told, disks: 2, ttl: "31"},
		{name: "only a replica remembers them", noPrimary: true, remembers: told, ttl: "31", protected: true},
		{name: "the disk of a node that runs", disks: 1, ttl: "32"},
		{name: "all disks after a power failure", silent: true, disks: 2, ttl: "32"},
		{name: "one disk after a power failure", silent: true, disks: 1, ttl: "32", protected: true},
		{name: "the disks differ", silent: true, disks: 2, outdated: true, ttl: "32", protected: true},
		{name: "changed while no node ran", silent: true, disks: 2, edited: true, ttl: "30", protected: true},
		{name: "only etcd has them", silent: true, live: true, ttl: "34", protected: true},
		{name: "the disks lack a slot", silent: true, disks: 2, slot: "slots", ttl: "32", protected: true},
		{name: "the nodes lack a slot", remembers: told, slot: "permanent_slots", ttl: "31", protected: true},
		{name: "a later state may have others", silent: true, disks: 2, undoes: true, ttl: "32", protected: true},
		{name: "and a slot may need them", silent: true, disks: 2, undoes: true, onDisk: "feed", ttl: "32", protected: true},
		{name: "but not a member's slot", silent: true, disks: 2, undoes: true, onDisk: "MEMBER", ttl: "32"},
		{name: "a missing replica may have others", remembers: told, missing: true, ttl: "31", protected: true},
		{name: "a missing replica has others", remembers: told, missing: true, disks: 2, ttl: "31", protected: true},
		{name: "a missing replica has the same", remembers: saved, missing: true, disks: 2, ttl: "32"},
		{name: "unless etcd's last state is known", remembers: told, missing: true, latest: true, ttl: "31"},
		{name: "or etcd serves it", remembers: told, missing: true, serves: true, ttl: "31"},
		{name: "but not from old disks", remembers: told, missing: true, serves: true, wentBack: true, ttl: "31",
			protected: true},
		{name: "the nodes lack synchronous mode", remembers: told, sync: true, ttl: "31", protected: true},
		{name: "all nodes, while the primary stops", demotes: true, disks: 2, ttl: "32"},
		{name: "one node, while the primary stops", demotes: true, disks: 1, ttl: "32", protected: true},
		{name: "no disk", ttl: "30", protected: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			l, kv := newLab(t, 2, "4.1.4"), running(agentstest.NewBackup(), dir, 1)
			var disks []agents.PatroniNode
			for i, n := range l.nodes {
				kv.Put(dir+"members/"+n.name, `{"state":"running","api_url":"`+n.server.URL+`/patroni"}`, 1)
				if n.config = test.remembers; test.silent || test.noPrimary && i == 0 || test.missing && i == 1 {
					n.says = "not yet"
					n.config = ""
				}
				if i < test.disks {
					disks = append(disks, agents.PatroniNode{Scope: "main", REST: n.server.Listener.Addr().String(),
						Saved: time.Unix(1, 0), Config: []byte(saved)})
				}
			}
			if test.onDisk != "" {
				slots := map[string]time.Time{strings.Replace(test.onDisk, "MEMBER", l.nodes[1].name, 1): {}}
				disks[0].Slots, disks[1].Slotless = slots, true
			}
			if test.demotes {
				l.nodes[0].role, l.nodes[0].state = "demoted", "stopping"
			}
			if test.slot != "" {
				kv.Put(dir+"config", `{"ttl":30,"`+test.slot+`":{"feed":{"type":"physical"}}}`, 0)
			}
			if test.sync {
				kv.Put(dir+"config", `{"ttl":30,"synchronous_mode":true}`, 0)
			}
			if test.outdated {
				disks[0].Saved, disks[0].Config = time.Unix(0, 0), []byte(`{"ttl":31,"loop_wait":1,"synchronous_mode":true}`)
			}
			a := l.agent(Options{})
			base, err := a.Gate(t.Context(), agents.Known{Keys: kv.Keys})
			if err != nil || strings.Contains(string(base.Data), "secret") {
				t.Fatalf("the plan would show %s, %v", base.Data, err)
			}
			opt := agents.Options{Baseline: &base, Latest: test.latest,
				PatroniNodes: func(context.Context, string) ([]agents.PatroniNode, error) {
					if disks == nil {
						return nil, errors.New("no login")
					}
					return disks, nil
				}}
			if opt.Source, opt.Undoes = kv, test.undoes; test.edited {
				opt.SourceTime = time.Unix(2, 0)
			}
			if test.live {
				l.etcd.Put(dir+"config", `{"ttl":34}`, 0)
				opt.Replaced = l.etcd
			}
			if test.serves {
				l.etcd.Put(dir+"config", told, 0)
				opt.Replaced, opt.ReplacedIsOutdated = l.etcd, test.wentBack
			}
			if test.given != "" {
				opt.PatroniConfig = map[string][]byte{"main": []byte(test.given)}
			}
			seed, err := a.Seed(t.Context(), opt)
			if err != nil || (seed.Note != "") != test.protected {
				t.Fatalf("note %q, %v", seed.Note, err)
			}
			opt.Seeded = seed.Keys
			edits, err := a.Edits(kv, opt)
			if err != nil || edits[0].Key != dir+"config" {
				t.Fatalf("%v, %v", edits, err)
			}
			got := parseConfig(edits[0].Value)
			if got.word("ttl") != test.ttl || (got.synchronousMode() == "on") != (test.outdated || test.sync) ||
				(got.word("ignore_slots") == `[{"type":"logical"},{"type":"physical"}]`) != test.protected {
				t.Errorf("config is %s", edits[0].Value)
			}
		})
	}
}

func TestProtectSlots(t *testing.T) {
	const want = `{"ignore_slots": [{"name":"a"},{"type":"physical"},{"type":"logical"}]}`
	once := protectSlots([]byte(`{"ignore_slots":[{"name":"a"},{"type":"physical"}]}`))
	if string(once) != want || string(protectSlots(once)) != want {
		t.Errorf("got %s, then %s", once, protectSlots(once))
	}
}

// A node that still knows the members names one that joined after the backup, which is asked as well.
func TestAgentsNameWhoJoined(t *testing.T) {
	for name, tell := range map[string]func(n *node, joined string){
		"in failsafe mode": func(n *node, joined string) { n.failsafe = `{"db1":"` + joined + `/patroni"}` },
		"while etcd is there": func(n *node, joined string) {
			n.config = dynamic
			n.cluster = `{"members":[{"name":"db1","role":"leader","api_url":"` + joined + `/patroni","timeline":3}]}`
		},
	} {
		l := newLab(t, 2, "4.1.4")
		l.do(func() { tell(l.nodes[1], l.urls()[0]) })
		base, err := l.agent(Options{REST: l.urls()[1:]}).Gate(t.Context(), agents.Known{})
		if err != nil || !strings.HasPrefix(base.Detail, "db1 was the primary") {
			t.Errorf("%s: %s, %v", name, base.Detail, err)
		}
	}
}

// A scope without a member in the backup needs no answer, and gets its keys back.
func TestUnusedScope(t *testing.T) {
	t.Parallel()
	const sync, status = `{"leader":"db1","sync_standby":"db2"}`, `{"optime": 77}`
	l := newLab(t, 1, "4.1.4")
	l.nodes[0].server.Close()
	kv := agentstest.NewBackup().Put(dir+"config", synchronous, 0).Put(dir+"sync", sync, 0).Put(dir+"status", status, 0)
	a := l.agent(Options{})
	base, err := a.Gate(t.Context(), agents.Known{Keys: kv.Keys})
	if err != nil {
		t.Fatal(err)
	}
	edits, err := a.Edits(kv, agents.Options{Baseline: &base})
	if err != nil {
		t.Fatal(err)
	}
	l.etcd = agentstest.NewCluster(opened)
	l.etcd.Restore(dir+"sync", sync, 1, 0)
	for _, e := range edits {
		if !e.Keep {
			l.etcd.Restore(e.Key, string(e.Value), 1, 0)
		}
	}
	done := l.restored()
	done.Change = l.etcd.Change
	r := <-l.verify(base, done).result
	changed := parseConfig([]byte(synchronous)).settings().changes(parseConfig([]byte(l.value("config"))).settings())
	if r.err != nil || !r.OK || r.Verdict.Verdict != agents.Unknown || len(changed) > 0 || l.value("sync") != sync ||
		l.value("status") != status {
		t.Errorf("%+v; config %s, sync %s, status %s", r, l.value("config"), l.value("sync"), l.value("status"))
	}
}

// The deadline passes before the nodes have answered once. The run must stay open, because its hold does.
func TestDeadlineBeforeTheFirstSample(t *testing.T) {
	l := newLab(t, 1, "4.1.4")
	done := l.restored()
	done.Change, done.Written = l.etcd.Change, map[string]bool{dir + "config": true}
	ctx, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	if v, _ := l.agent(Options{}).Verify(ctx, baselineOf(t, nil, baseline{Holds: true}), done); v.Unfinished == "" {
		t.Errorf("the run would end: %+v", v)
	}
}

// After a restore a missing replica is named and fails nothing. The other replica does not exclude a loss.
func TestMissingReplica(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3, "4.1.4")
	l.nodes[2].server.Close()
	l.etcd.Delete(dir + "members/db3")
	base, err := l.agent(Options{}).Gate(t.Context(), agents.Known{})
	if err != nil {
		t.Fatal(err)
	}
	r := <-l.verify(base, l.restored()).result
	if !r.OK || r.Verdict.Verdict != agents.Converged ||
		!strings.Contains(list(r.Verdict), "no answer from "+l.urls()[2]) {
		t.Errorf("%s, %v\n%s", r.Verdict.Verdict, r.err, list(r.Verdict))
	}
}

// A lone primary may have been cut off from etcd, and replaced by the node that is missing now.
func TestLonePrimaryIsNoProof(t *testing.T) {
	t.Parallel()
	for extra, want := range map[string]string{`,"failsafe_mode_is_active":true`: agents.NoLoss, "": agents.Converged} {
		l := newLab(t, 2, "4.1.4")
		l.nodes[1].server.Close()
		l.etcd.Delete(dir + "members/db2")
		l.do(func() { l.nodes[0].extra = extra })
		base, err := l.agent(Options{}).Gate(t.Context(), agents.Known{})
		if err != nil {
			t.Fatal(err)
		}
		l.do(func() { l.nodes[0].extra = "" })
		r := <-l.verify(base, l.restored()).result
		if !r.OK || r.Verdict.Verdict != want || strings.Contains(list(r.Verdict), "FIRST stop") != (extra == "") {
			t.Errorf("with %q: %s, %v\n%s", extra, r.Verdict.Verdict, r.err, list(r.Verdict))
		}
	}
}

// A later gate notices that etcd has served since the plan, and then trusts none of the plan's answers.
func TestEtcdServesAfterThePlan(t *testing.T) {
	t.Parallel()
	for _, served := range []bool{false, true} {
		l := newLab(t, 2, "4.1.4")
		for _, n := range l.nodes {
			n.sees, n.config = false, `{"ttl":30}`
		}
		a := l.agent(Options{})
		planned, err := a.Gate(t.Context(), agents.Known{})
		if err != nil {
			t.Fatal(err)
		}
		l.nodes[1].server.Close()
		l.do(func() {
			n := l.nodes[0]
			n.sees, n.role, n.config = served, "replica", `{"ttl":30,"synchronous_mode":true}`
		})
		base, err := a.Gate(t.Context(), agents.Known{Before: &planned})
		known, _ := parseBaseline(base)
		if _, proven := known.primary(); err != nil || proven == served || base.Served != served ||
			base.Outdated != served {
			t.Errorf("served %v: %+v, %v", served, base.Detail, err)
		}
	}
}

// A primary whose Patroni has gone silent cannot tell whether etcd has served, and another node was promoted.
func TestWitnessIsLost(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		silent            int
		unwatched, lapses bool
	}{{0, true, true}, {1, true, false}, {0, false, false}} {
		l := newLab(t, 2, "4.1.4")
		l.nodes[0].sees, l.nodes[1].sees = false, false
		a := l.agent(Options{})
		planned, err := a.Gate(t.Context(), agents.Known{})
		if err != nil {
			t.Fatal(err)
		}
		l.nodes[test.silent].server.Close()
		planned.Unwatched = test.unwatched
		base, err := a.Gate(t.Context(), agents.Known{Before: &planned})
		known, _ := parseBaseline(base)
		if _, proven := known.primary(); err != nil || proven == test.lapses || base.Unwatched != test.lapses {
			t.Errorf("%+v: %s, %v", test, base.Detail, err)
		}
	}
}
