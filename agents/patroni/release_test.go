package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
	"github.com/requorum/requorum/internal/etcdtest"
)

// A world is a scope whose nodes are values, and whose clock is a number. In its backup db1 leads timeline 3.
type world struct {
	t     *testing.T
	nodes map[string]*status // nil: the node does not answer
	etcd  *agentstest.Cluster
	base  baseline
	done  agents.Restored
	now   time.Time
	r     *release

	unreported []string // the nodes that the plan's question would give up

	silence  error  // of a node that does not answer, if it is no refusal
	nameless string // a node that neither reports its name nor registers
}

// lostAt is when the nodes of a world last saw etcd.
var lostAt = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

func runsAs(role, state string, timeline int64, lsn uint64, started time.Time) *status {
	s := &status{Role: role, State: state, Timeline: timeline, SystemID: sysID, DCSLastSeen: lostAt.Unix(),
		Started: started.Format("2006-01-02 15:04:05.000000-07:00")}
	s.Xlog.Received, s.Xlog.Replayed = lsn, lsn
	return s
}

func primaryAt(timeline int64, lsn uint64) *status {
	return runsAs("primary", "running", timeline, lsn, lostAt.Add(-time.Hour))
}

func demotedAt(timeline int64, lsn uint64) *status {
	return runsAs("replica", "running", timeline, lsn, lostAt.Add(20*time.Second))
}

func replicaAt(timeline int64, lsn uint64) *status {
	s := runsAs("replica", "running", timeline, lsn, lostAt.Add(-time.Hour))
	s.Xlog.LastCommit = "2026-12-01 11:59:59+00:00"
	return s
}

// witnessAt is a replica that has received commits after etcd was lost.
func witnessAt(timeline int64, lsn uint64) *status {
	s := replicaAt(timeline, lsn)
	s.Xlog.LastCommit = "2026-12-01 12:00:05+00:00"
	return s
}

func downAs(role, state string) *status { return runsAs(role, state, 0, 0, time.Time{}) }

// newWorld plans a restore while db1, db2 and so on answer in this way, and opens etcd.
func newWorld(t *testing.T, opt agents.Options, nodes ...*status) *world {
	t.Helper()
	w := &world{t: t, nodes: map[string]*status{}, etcd: agentstest.NewCluster(opened), now: lostAt.Add(time.Minute)}
	backup := running(agentstest.NewBackup(), dir, 1)
	w.base = baseline{Holds: true, Names: map[string]string{}, TTL: 30 * time.Second,
		Then: readScope(dir, backup.Keys(dir)).lastPromotion()}
	for i, n := range nodes {
		name := fmt.Sprint("db", i+1)
		w.nodes[name], w.base.Names["http://"+name] = n, name
	}
	w.base.addAnswers(w.answers(), "", false)
	w.base.Reservation = new(Scope).gatherReservationFacts(w.base, readScope(dir, backup.Keys(dir)), w.answers())
	base := baselineOf(t, nil, w.base)
	w.unreported = w.base.findUnreported(w.answers())
	base.Unreported = w.unreported
	if opt.Baseline = &base; opt.Seeded == nil {
		opt.Seeded = map[string][]byte{dir + "config": []byte(dynamic)}
	}
	edits, err := newScopeAgent(t, Options{}).Edits(backup, opt)
	if err != nil {
		t.Fatal(err)
	}
	for k := range backup.Keys(dir) {
		w.etcd.Restore(string(k.Key), string(k.Value), 1, 0)
	}
	for _, e := range edits {
		if e.Value != nil {
			w.etcd.Restore(e.Key, string(e.Value), 1, 0)
		} else if !e.Keep {
			w.etcd.Delete(e.Key)
		}
	}
	w.done = agents.Restored{Revision: opened, Live: w.etcd, Change: w.etcd.Change}
	w.again()
	return w
}

// again replaces the process that releases the scope by another one, which has these flags.
func (w *world) again(accepted ...string) {
	if w.done.HealthyAt = w.now; w.r != nil {
		w.done.Later = &agents.Options{AcceptUnverified: accepted}
	}
	base := w.base
	base.Agents = slices.Clone(base.Agents) // every process reads the plan anew
	w.r = newScopeAgent(w.t, Options{}).newRelease(base, w.done)
	w.r.wait = registerTime
}

// confirm lets the user of the present process answer the plan's question.
func (w *world) confirm() *world {
	w.r.confirmed = w.unreported
	return w
}

func (w *world) answers() (all []answer) {
	for i := range len(w.nodes) {
		name := fmt.Sprint("db", i+1)
		a := answer{endpoint: &endpoint{base: "http://" + name, host: name}, expected: w.base.Names["http://"+name]}
		a.err = cmp.Or(w.silence, errors.New("no answer"))
		if n := w.nodes[name]; n != nil {
			a.status, a.err, a.lock.holds = *n, nil, string(w.scope().value("leader")) == name
		}
		if name != w.nameless && (a.err == nil || w.scope().members[name] != nil) {
			a.name = name
		}
		all = append(all, a)
	}
	return all
}

func (w *world) scope() *scope {
	kvs, err := w.etcd.Get(context.Background(), dir)
	if err != nil {
		w.t.Fatal(err)
	}
	return readScope(dir, slices.Values(kvs))
}

// pass lets seconds pass, in each of which the nodes that answer register and the release takes a step.
func (w *world) pass(seconds int) {
	for range seconds {
		w.now = w.now.Add(time.Second)
		s := &sample{at: w.now, answers: w.answers(), names: map[string]answer{}}
		for _, a := range s.answers {
			if name := w.base.Names[a.base]; a.err == nil && name != w.nameless {
				s.names[name] = a
				w.etcd.Put(dir+"members/"+name, `{"state":"running","api_url":"`+a.base+`/patroni"}`, 0)
			}
		}
		s.scope = w.scope()
		w.r.advance(w.t.Context(), s)
	}
}

// state returns "paused", "starting", "open", or the only node that can be promoted.
func (w *world) state() string {
	s := w.scope()
	sync, _ := parseSync(s.value("sync"))
	switch at, _ := optime(s.value("status")); {
	case !s.isHeld() && at != unreachable:
		return "open"
	case s.config.isPaused() && at == unreachable:
		return "paused"
	case s.config.synchronousMode() != "on" || sync.SyncStandby != "" || s.config.isPaused():
		return fmt.Sprintf("no fence: config %s, sync %s", s.value("config"), s.value("sync"))
	case s.config["ignore_slots"] == nil:
		return "without the pause, slots can be dropped"
	case sync.Leader == noNode:
		return "starting"
	}
	return sync.Leader
}

// expect lets seconds pass, and compares the state and what the release waits for.
func (w *world) expect(seconds int, state string, waits ...string) {
	w.t.Helper()
	if w.pass(seconds); w.state() != state {
		w.t.Fatalf("the scope is %s, want %s; %s", w.state(), state, w.r.waits)
	}
	for _, text := range waits {
		if !strings.Contains(w.r.waits, text) {
			w.t.Errorf("%q does not contain %q", w.r.waits, text)
		}
	}
}

// lead makes a node the primary, and requires that the scope gets these settings back.
func (w *world) lead(name string, timeline int64, config string) {
	w.t.Helper()
	w.nodes[name] = primaryAt(timeline, 0x9000)
	w.etcd.Put(dir+"leader", name, 7)
	w.expect(2, "open")
	got, want := w.scope().config.settings(), parseConfig([]byte(config)).settings()
	if !reflect.DeepEqual(got, want) || w.r.waits != "" {
		w.t.Errorf("config is %s, want %s; waits: %s", w.scope().value("config"), config, w.r.waits)
	}
}

func TestReleasesTheLastPrimary(t *testing.T) {
	for name, nodes := range map[string][]*status{
		"all have the same rows": {witnessAt(4, 0x5000), demotedAt(4, 0x5000), replicaAt(4, 0x5000)},
		"the replicas lag":       {witnessAt(4, 0x4000), demotedAt(4, 0x5000), replicaAt(3, 0x8000)},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, agents.Options{}, nodes...)
			w.expect(0, "paused")
			w.expect(1, "db2")
			if at, _ := optime(w.scope().value("status")); at != 0x5000 {
				t.Errorf("status has position %x, which the primary may not reach", at)
			}
			w.nodes["db2"] = downAs("replica", "start failed")
			w.expect(60, "db2", "db2, a primary until it lost etcd")
			w.lead("db2", 5, dynamic)
			if w.r.last.GivenUp != "" {
				t.Errorf("given up: %s", w.r.last.GivenUp)
			}
		})
	}
}

// etcd is lost during a switchover from db2 to db1, whose Patroni is then restarted. db2 looks like a demoted primary.
func TestSwitchoverAtTheLoss(t *testing.T) {
	t.Run("it has accepted db1 in failsafe mode", func(t *testing.T) {
		old := demotedAt(4, 0x5000)
		old.Failsafe = true
		w := newWorld(t, agents.Options{}, nil, old)
		old.Failsafe = false
		w.expect(60, "paused", "db1")
	})
	committedAt := func(at string) *status {
		replica := replicaAt(4, 0x5000)
		replica.Xlog.LastCommit = "2026-12-01 " + at + "+00:00"
		return replica
	}
	for _, test := range []struct {
		name    string
		written time.Time // by the disk of db2
		replica *status
		handed  bool
	}{
		{name: "its WAL ends before the loss", written: lostAt.Add(time.Second / 2), handed: true},
		{name: "its WAL ends after the loss", written: lostAt.Add(4 * time.Second), replica: committedAt("11:59:59")},
		{name: "without a login, commits end before the loss", replica: committedAt("11:59:59"), handed: true},
		{name: "without a login, commits end after the loss", replica: committedAt("12:00:08.5")},
		{name: "without a login, idle", replica: committedAt("11:59:00")},
		{name: "without a login and a replica"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t, agents.Options{}, nil, demotedAt(4, 0x5000), test.replica)
			w.r.done.PatroniNodes = func(context.Context, string) ([]agents.PatroniNode, error) {
				return []agents.PatroniNode{{Scope: "main", REST: "db2:80", Written: test.written}}, nil
			}
			if w.confirm(); !test.handed {
				w.expect(9, "paused", "waits a moment")
				w.expect(1, "db2")
				return
			}
			w.expect(60, "paused", "db1", "--accept-unverified")
			w.nodes["db1"], w.nodes["db3"] = primaryAt(5, 0x6000), replicaAt(4, 0x5000)
			w.expect(15, "paused", "db1, which runs as the primary")
		})
	}
	t.Run("its successor is unknown", func(t *testing.T) {
		w := newWorld(t, agents.Options{}, replicaAt(4, 0x5000), demotedAt(4, 0x5000))
		w.done.PatroniNodes = func(context.Context, string) ([]agents.PatroniNode, error) {
			return []agents.PatroniNode{{Scope: "main", REST: "db2:80", Written: lostAt}}, nil
		}
		w.again()
		w.expect(60, "paused", "db2 had stopped before etcd was lost", "--accept-unverified")
		w.done.PatroniNodes = nil // a crash recovery, too, removes the sign from the disk
		w.again()
		w.expect(60, "paused", "db2 had stopped before etcd was lost")
		w.again("main")
		w.expect(11, "db2")
	})
	t.Run("it was demoted while the restore stopped etcd", func(t *testing.T) {
		w := newWorld(t, agents.Options{}, nil, demotedAt(4, 0x5000))
		w.done.PatroniNodes = func(context.Context, string) ([]agents.PatroniNode, error) {
			return []agents.PatroniNode{{Scope: "main", REST: "db2:80", Written: lostAt}}, nil
		}
		w.base.Listed = true
		w.again()
		w.expect(60, "paused", "db1", "--accept-unverified") // a known node may still have succeeded it
		w.nodes["db1"] = replicaAt(4, 0x5000)
		w.expect(60, "db2")
	})
	before, found := new(lostAt.Unix()-10), map[string]int64{"http://db2": 4}
	for name, test := range map[string]struct {
		listed  bool
		earlier *hold
		state   string
	}{
		"a node has listed the members":     {true, nil, "db2"},
		"it stopped during an earlier hold": {false, &hold{Lost: before}, "db2"},
		"an earlier hold has found that":    {false, &hold{Lost: before, Stopped: found}, "paused"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, agents.Options{}, replicaAt(4, 0x5000), runsAs("replica", "running", 4, 0x5000, lostAt))
			w.done.PatroniNodes = func(context.Context, string) ([]agents.PatroniNode, error) {
				return []agents.PatroniNode{{Scope: "main", REST: "db2:80", Written: lostAt}}, nil
			}
			w.base.Then, w.base.Listed, w.base.Earlier = promotion{Timeline: 4, Leader: "db2"}, test.listed, test.earlier
			w.again()
			w.expect(60, test.state)
		})
	}
	restarted := demotedAt(4, 0x5000)
	restarted.DCSLastSeen = 0
	for _, test := range []struct {
		name    string
		former  *status
		written time.Duration // after the loss
		state   string
	}{
		{"its Patroni was restarted", restarted, -3 * time.Second, "paused"},
		{"its Patroni was restarted, and it has led until the loss", restarted, 3 * time.Second, "db2"},
		{"its Patroni was restarted, and it is idle", restarted, -time.Hour, "db2"},
		{"it crashed in the second in which it last saw etcd", runsAs("replica", "running", 4, 0x5000, lostAt),
			300 * time.Millisecond, "paused"},
		{"it has followed nobody for long", runsAs("replica", "running", 4, 0x5000, lostAt.Add(-time.Hour)), -time.Hour,
			"paused"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t, agents.Options{}, replicaAt(4, 0x5000), test.former)
			w.done.PatroniNodes = func(context.Context, string) ([]agents.PatroniNode, error) {
				return []agents.PatroniNode{{Scope: "main", REST: "db2:80", Written: lostAt.Add(test.written)}}, nil
			}
			w.base.Then = promotion{}
			for range 2 {
				w.again()
				w.expect(60, test.state)
			}
		})
	}
	t.Run("the former primary catches up with its demoted successor", func(t *testing.T) {
		successor := primaryAt(5, 0x6000)
		successor.Replication = []stream{{ApplicationName: "db1"}}
		w := newWorld(t, agents.Options{}, demotedAt(4, 0x5000), successor)
		w.expect(1, "paused")
		w.nodes["db1"], w.nodes["db2"] = replicaAt(5, 0x7000), demotedAt(5, 0x7000)
		w.expect(1, "db2")
	})
}

// Temporary synchronous mode would make commits wait for a replica that may hang.
func TestRunningPrimaryIsLeftAlone(t *testing.T) {
	w := newWorld(t, agents.Options{}, replicaAt(4, 0x4000), primaryAt(4, 0x5000), downAs("replica", "stopped"))
	w.expect(60, "paused", "runs as the primary")
	w.lead("db2", 4, dynamic)
}

func TestWaitsForThePositionOfThePrimary(t *testing.T) {
	for state, want := range map[string]string{"stopping": "paused", "stopped": "starting", "start failed": "starting"} {
		w := newWorld(t, agents.Options{AcceptUnverified: []string{"main"}}, replicaAt(4, 0x4000),
			primaryAt(4, 0x4800), nil)
		w.nodes["db2"] = downAs("primary", state)
		w.expect(1, want, "db2, a primary until it lost etcd")
		w.expect(600, want) // the flag is for lost nodes
		w.nodes["db2"] = demotedAt(4, 0x5000)
		w.expect(1, "db2")
	}
}

// A node whose Patroni was started after etcd was lost may have been replaced long ago.
func TestFormerPrimaryProvesNothing(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, nil, nil)
	w.expect(60, "paused", "db1", "db2", "db3", "--accept-unverified /service/main")
	w.nodes["db1"], w.nodes["db3"] = downAs("demoted", "stopped"), downAs("replica", "stopped")
	w.expect(1, "starting")
	w.nodes["db1"], w.nodes["db3"] = demotedAt(3, 0x8000), replicaAt(3, 0x7000)
	w.expect(60, "starting", "db2")
	w.again()
	w.nodes["db2"] = demotedAt(4, 0x8800)
	w.expect(60, "starting", "db1 (timeline 3, LSN 0/8000) and db3")
	w.nodes["db3"] = replicaAt(4, 0x7100) // only a leader is followed
	w.expect(11, "db2")
	w.lead("db2", 5, dynamic)
}

// db1 has missed the promotion of db2, and was promoted to a timeline with the same number. Its LSN is lower.
func TestTwoPrimariesOfOneTimeline(t *testing.T) {
	for name, first := range map[string]*status{"db1 was demoted": demotedAt(4, 0x5000), "all were off": nil} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, agents.Options{}, first, nil, nil)
			w.nodes["db2"], w.nodes["db3"] = downAs("primary", "stopped"), downAs("replica", "stopped")
			if first == nil {
				w.nodes["db1"] = downAs("primary", "stopped")
			}
			for _, n := range w.nodes {
				n.Pause = true
			}
			if first != nil {
				w.nodes["db1"] = nil // it finds etcd late
			}
			w.expect(12, "starting")
			w.nodes["db1"], w.nodes["db2"] = demotedAt(4, 0x5000), demotedAt(4, 0x6000)
			w.nodes["db3"] = replicaAt(4, 0x5800)
			w.expect(20, "starting", "db1 (timeline 4, LSN 0/5000) may have rows that db2")
			w.nodes["db2"], w.nodes["db3"] = nil, nil
			w.again("main")
			w.expect(12, "db1")
		})
	}
}

// db3 is a replica of the other timeline 4, whose primary is off. The flag does not promote it either.
func TestReplicaAheadOfTheLastPrimary(t *testing.T) {
	w := newWorld(t, agents.Options{}, demotedAt(4, 0x5000), nil, replicaAt(4, 0x5800))
	w.expect(12, "paused", "db1 (timeline 4, LSN 0/5000) may have rows that db3")
	w.again("main")
	w.expect(12, "paused", "on each other one, stop Patroni")
	w.nodes["db3"] = nil
	w.again("main")
	w.expect(12, "db1")
}

func TestNoOtherNodeIsTakenForThePrimary(t *testing.T) {
	restarted, cutOff, tagged := replicaAt(4, 0x4000), demotedAt(3, 0x4000), demotedAt(4, 0x5000)
	restarted.Started = demotedAt(0, 0).Started
	cutOff.DCSLastSeen -= 3600
	tagged.Tags = tags{"nofailover": true}
	for why, nodes := range map[string][]*status{
		"db2), which does not answer":       {restarted, nil},
		"db3), which does not answer":       {cutOff, replicaAt(3, 0x3000), nil},
		"none of the nodes that answer was": {replicaAt(4, 0x4000), replicaAt(4, 0x4000)},
		"db1 was promoted to timeline 3":    {nil, demotedAt(2, 0x4000)},
		"its tags forbid a promotion":       {replicaAt(4, 0x4000), tagged},
	} {
		newWorld(t, agents.Options{}, nodes...).expect(600, "paused", why)
	}
}

// While etcd serves, a switchover can follow the plan.
func TestPrimaryOfThePlanMayBeOutdated(t *testing.T) {
	w := newWorld(t, agents.Options{}, primaryAt(3, 0x4000), replicaAt(3, 0x4000))
	w.nodes["db1"], w.nodes["db2"] = replicaAt(3, 0x4100), nil
	w.base.addAnswers(w.answers(), "", true)
	w.again()
	w.expect(600, "paused", "db2")
}

func TestGivesThePrimaryUp(t *testing.T) {
	for name, lost := range map[string]*status{"silent": nil, "empty": downAs("uninitialized", "stopped")} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, agents.Options{}, replicaAt(4, 0x4000), primaryAt(4, 0x5000), replicaAt(4, 0x4800))
			w.nodes["db2"] = lost
			w.pass(600)
			if !strings.Contains(w.r.waits, "--accept-unverified /service/main") || strings.HasPrefix(w.state(), "db") {
				t.Fatalf("the scope is %s: %s", w.state(), w.r.waits)
			}
			w.again("main")
			w.expect(11, "db3")
			w.again() // the next process knows what was given up
			w.lead("db3", 5, dynamic)
			got := w.r.check().detail
			if !strings.Contains(got, "a primary until it lost etcd (last seen at timeline 4, LSN 0/5000)") {
				t.Errorf("the report has %q", got)
			}
		})
	}
}

// Once the released node leads, Patroni can replace it, also while no process is there to end the hold.
func TestFailoverBeforeTheHoldEnds(t *testing.T) {
	w := newWorld(t, agents.Options{}, witnessAt(4, 0x5000), demotedAt(4, 0x5000))
	w.expect(1, "db2")
	w.again()
	if w.lead("db1", 6, dynamic); !strings.Contains(w.r.last.GivenUp, "db2 was released") {
		t.Errorf("given up: %q", w.r.last.GivenUp)
	}
}

func TestNoFailoverRequestWaitsInTheHold(t *testing.T) {
	w := newWorld(t, agents.Options{}, witnessAt(4, 0x4000), demotedAt(4, 0x5000))
	w.expect(1, "db2")
	w.nodes["db2"] = nil
	w.etcd.Put(dir+"failover", `{"member":"db1"}`, 0)
	w.again()
	if w.pass(1); w.scope().keys["failover"] != nil {
		t.Error("the request is still there")
	}
}

// The successor of the last primary has died, too, before a process continues. It may have the newest rows.
func TestSuccessorInTheHoldIsWaitedFor(t *testing.T) {
	for name, c := range map[string]struct {
		seconds    int
		key, value string
	}{
		"switchover in the pause":    {0, "status", `{"optime":24576}`},
		"failover after the release": {1, "sync", `{"leader":"db1"}`},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, agents.Options{}, witnessAt(4, 0x5000), demotedAt(4, 0x5000))
			w.pass(c.seconds)
			w.etcd.Put(dir+c.key, c.value, 0)
			w.nodes["db1"] = nil
			for range 2 {
				w.again()
				if w.pass(30); w.state() == "db2" || !strings.Contains(w.r.waits, "may be on db1") {
					t.Fatalf("the scope is %s: %s", w.state(), w.r.waits)
				}
			}
			w.again("main")
			w.expect(30, "db2")
		})
	}
}

// The keys of a primary that has died stay for a ttl. If the hold ended then, no replica that lags would be promoted.
func TestLeaderKeyOfALostPrimary(t *testing.T) {
	w := newWorld(t, agents.Options{}, replicaAt(4, 0x4000), primaryAt(4, 0x5000))
	w.nodes["db2"] = nil
	w.etcd.Put(dir+"leader", "db2", 7)
	w.etcd.Put(dir+"members/db2", `{"role":"primary","state":"running","timeline":4,"xlog_location":20480}`, 7)
	w.again("main")
	w.expect(25, "paused", "renews the leader key")
	w.etcd.Delete(dir + "leader")
	w.etcd.Delete(dir + "members/db2")
	w.expect(1, "db1")
}

// isFenced reports whether no node can take the leader key.
func (w *world) isFenced() bool { return w.scope().isReservedForNoNode() }

// A primary that was replaced and still runs gets no leader key, whenever it is seen, and with any flag.
func TestReplacedPrimaryIsFenced(t *testing.T) {
	for _, atGate := range []*status{nil, primaryAt(3, 0x9000)} {
		w := newWorld(t, agents.Options{}, atGate, demotedAt(4, 0x5000), witnessAt(4, 0x5000))
		w.nodes["db1"] = primaryAt(3, 0x9000)
		w.expect(60, "paused", "on timeline 3, but db2 was on timeline 4", "PostgreSQL on db1")
		w.again("main")
		if w.expect(60, "paused", "PostgreSQL on db1"); !w.isFenced() {
			t.Fatal("db1 can take the leader key")
		}
		w.nodes["db1"] = demotedAt(3, 0x9000)
		w.again()
		w.expect(60, "paused", "copy its data directory")
		w.nodes["db1"] = nil
		w.again() // the next process knows that rows were given up
		w.expect(1, "db2")
		if got := string(w.scope().reserved.GetValue()); got != "db2" {
			t.Errorf("the leader key is reserved for %q", got)
		}
		if w.lead("db2", 5, dynamic); !strings.Contains(w.r.last.Split, "db1 was found running") {
			t.Errorf("split: %q", w.r.last.Split)
		}
	}
}

// The flag keeps a replaced primary if the nodes of the later timeline are lost.
func TestReplacedPrimaryIsKept(t *testing.T) {
	for why, w := range map[string]*world{
		"db1 was promoted to timeline 3": newWorld(t, agents.Options{}, nil, primaryAt(2, 0x4000)),
		"db1) was on timeline 4":         newWorld(t, agents.Options{}, replicaAt(4, 0x5000), primaryAt(3, 0x4000)),
	} {
		w.nodes["db1"] = nil
		if w.expect(60, "paused", why); !w.isFenced() {
			t.Fatal("db2 can take the leader key")
		}
		w.again("main")
		if w.pass(11); w.isFenced() {
			t.Fatalf("the flag has no effect: %s", w.r.waits)
		}
		if w.lead("db2", w.nodes["db2"].Timeline, dynamic); w.r.last.Split == "" {
			t.Error("the loss is not reported")
		}
	}
}

func TestFenceIsLiftedForTheLastPrimary(t *testing.T) {
	if newWorld(t, agents.Options{}, primaryAt(3, 0x5000), replicaAt(3, 0x4000)).isFenced() {
		t.Error("a primary is fenced although every node has answered")
	}
	leased := primaryAt(3, 0x5000)
	leased.answeredAt = lostAt.Add(5 * time.Second)
	w := newWorld(t, agents.Options{}, leased, nil)
	if string(w.scope().reserved.GetValue()) != "db1" {
		t.Error("a missing replica delays the primary")
	}

	w = newWorld(t, agents.Options{}, nil, nil) // the gate has not seen it
	w.nodes["db1"], w.nodes["db2"] = primaryAt(3, 0x5000), downAs("replica", "stopped")
	if w.expect(60, "paused", "may have been replaced by db2"); !w.isFenced() {
		t.Error("db2 would be rewound before its position is known")
	}
	w.nodes["db2"] = replicaAt(3, 0x4000)
	if w.pass(1); w.isFenced() {
		t.Error(w.r.waits)
	}
	w.lead("db1", 3, dynamic)
}

// The settings of the nodes, and the operator's pause, are there after the hold.
func TestSettingsAfterTheHold(t *testing.T) {
	const quorum = `{"ttl":30,"loop_wait":10,"synchronous_mode":"quorum","slots":{"s":{"type":"logical"}}}`
	const paused = `{"ttl":30,"loop_wait":10,"pause":true}`
	with := func(config string) agents.Options {
		return agents.Options{Seeded: map[string][]byte{dir + "config": []byte(config)}}
	}
	w := newWorld(t, with(quorum), demotedAt(3, 0x5000), witnessAt(3, 0x5000))
	w.expect(1, "db1")
	held := string(w.scope().value("config"))
	w.lead("db1", 4, quorum)

	w = newWorld(t, with(held), primaryAt(3, 0x5000)) // etcd was lost again during the hold
	w.lead("db1", 3, quorum)

	w = newWorld(t, with(paused), primaryAt(3, 0x5000))
	w.lead("db1", 3, paused)

	w = newWorld(t, with(paused), demotedAt(3, 0x5000), witnessAt(3, 0x4000))
	w.expect(60, "paused", "patronictl resume main")
	w.etcd.Put(dir+"config", strings.Replace(string(w.scope().value("config")), `"pause": true, `, "", 1), 0)
	w.expect(1, "db1")
	w.lead("db1", 4, `{"ttl":30,"loop_wait":10}`)
}

// A primary that the plan did not know may have slots that the settings of the others lack.
func TestUnknownPrimaryKeepsItsSlots(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, nil)
	w.nodes["db1"], w.nodes["db2"], w.nodes["db3"] = replicaAt(4, 0x4000), replicaAt(4, 0x4000), demotedAt(4, 0x5000)
	w.base.Names["http://db3"] = "db3"
	w.expect(15, "db3")
	w.lead("db3", 5, string(protectSlots([]byte(dynamic))))
	if !w.r.protects {
		t.Error("the report would not name ignore_slots")
	}
}

func TestSettingsInDoubtKeepTheSlots(t *testing.T) {
	w := newWorld(t, agents.Options{}, demotedAt(3, 0x5000), witnessAt(3, 0x4000))
	w.r.done.KeysInDoubt = true
	w.expect(1, "db1")
	w.lead("db1", 4, string(protectSlots([]byte(dynamic))))
}

func TestSystemIdentifier(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, nil)
	w.nodes["db1"], w.nodes["db2"] = demotedAt(1, 0x5000), replicaAt(1, 0x5000)
	w.nodes["db1"].SystemID = otherSysID
	w.again("main")
	w.expect(60, "paused", "different PostgreSQL clusters")
	w.nodes["db2"].SystemID = otherSysID
	w.again()
	w.expect(60, "paused", otherSysID, "--accept-unverified")
	w.again("main")
	w.expect(11, "db1")
	if s := w.scope(); s.systemID() != otherSysID || s.keys["history"] != nil {
		t.Errorf("initialize is %s, history %s", s.systemID(), s.value("history"))
	}

	w = newWorld(t, agents.Options{}, downAs("primary", "stopped"))
	w.etcd.Delete(dir + "initialize")
	if w.expect(2, "starting"); w.scope().systemID() != sysID {
		t.Error("PostgreSQL starts in a scope without a system identifier")
	}
}

func TestFlagForTheIdentifierGivesUpNoNode(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, nil)
	w.nodes["db2"] = replicaAt(1, 0x4000)
	w.nodes["db2"].SystemID = otherSysID
	w.again("main")
	w.expect(60, "paused", "the newest rows may be on db1", "has accepted only the system identifier")
	w.again("main")
	w.expect(11, "db2")
}

// Runs of formats 1 and 2 have paused the scope without a mark, or have saved its settings in the key sync.
func TestHoldOfAnEarlierFormat(t *testing.T) {
	for _, keys := range [][2]string{
		{`{"ttl":30,"pause":true}`, `{"leader":"db2","sync_standby":null}`},
		{`{"ttl":30,"synchronous_mode":true}`,
			`{"leader":"` + noNode + `","sync_standby":null,"requorum":{"config":{"ttl":30},"sync":null}}`},
	} {
		w := newWorld(t, agents.Options{}, demotedAt(3, 0x5000), witnessAt(3, 0x4000))
		w.etcd.Put(dir+"config", keys[0], 0)
		w.etcd.Put(dir+"sync", keys[1], 0)
		w.base.Holds, w.done.Written = false, map[string]bool{dir + "config": true}
		w.again()
		w.expect(1, "db1")
		w.lead("db1", 4, `{"ttl":30}`)
	}
}

// A scope that was configured after etcd had opened paused can have nodes of which the run knows nothing.
func TestUnaskedScopeExcludesNoLoss(t *testing.T) {
	p := proof{release: &release{primary: "db1"}, now: &sample{scope: readScope(dir, agentstest.NewBackup().
		Grant(1, 30).Put(dir+"leader", "db1", 1).Keys(dir))}}
	if why := p.whyIncomparable(); !strings.Contains(why, "no node was asked") {
		t.Errorf("the doubt is %q", why)
	}
}

// `check` reports a hold and writes nothing.
func TestLookingAtAHold(t *testing.T) {
	w := newWorld(t, agents.Options{}, demotedAt(3, 0x5000))
	w.done.Change = nil
	w.again()
	w.expect(60, "paused", "held")
}

// Nodes come, go and crash at random, and so does requorum. No node is ever released but the last primary, and it is
// released when all nodes run.
func TestRandomOutages(t *testing.T) {
	for seed := range uint64(etcdtest.Rounds(300)) {
		rnd := rand.New(rand.NewPCG(seed, seed))
		timeline := int64(3 + rnd.IntN(2))
		last := 0
		if timeline > 3 {
			last = 1 + rnd.IntN(2)
		}
		up := make([]*status, 3)
		for i := range up {
			up[i] = replicaAt(timeline-int64(rnd.IntN(2)), 0x5000-uint64(rnd.IntN(2))*0x100)
		}
		up[last], up[(last+1)%3].Timeline = demotedAt(timeline, 0x5000), timeline // a node has followed it
		draw := func(i int) *status {
			down := downAs("replica", "stopped")
			if i == last {
				down.Role = "demoted"
			}
			return []*status{nil, down, downAs("replica", "starting"), up[i]}[rnd.IntN(4)]
		}
		w, want := newWorld(t, agents.Options{}, draw(0), draw(1), draw(2)), fmt.Sprint("db", last+1)
		for range 30 {
			if i := rnd.IntN(4); i < 3 {
				w.nodes[fmt.Sprint("db", i+1)] = draw(i)
			} else {
				w.again()
			}
			if w.pass(1 + rnd.IntN(8)); !slices.Contains([]string{"paused", "starting", want}, w.state()) {
				t.Fatalf("seed %d: the scope is %s, and %s was the primary", seed, w.state(), want)
			}
		}
		w.nodes = map[string]*status{"db1": up[0], "db2": up[1], "db3": up[2]}
		w.expect(11, want)
		w.lead(want, timeline+1, dynamic)
	}
}

// The flag is for lost nodes, so it does not give up a primary that only its tags keep back.
func TestTaggedPrimaryIsNotGivenUp(t *testing.T) {
	tagged := demotedAt(4, 0x5000)
	tagged.Tags = tags{"nofailover": true}
	w := newWorld(t, agents.Options{AcceptUnverified: []string{"main"}}, replicaAt(4, 0x4000), tagged)
	w.expect(600, "paused", "Remove nofailover")
	tagged.Tags = nil
	w.expect(1, "db2")
}

// `patronictl edit-config --replace` removes the mark of the hold.
func TestHoldSurvivesNewSettings(t *testing.T) {
	const settings = `{"ttl":40,"loop_wait":10}`
	w := newWorld(t, agents.Options{}, nil, nil)
	w.etcd.Put(dir+"config", settings, 0)
	w.nodes["db1"], w.nodes["db2"] = demotedAt(3, 0x5000), replicaAt(3, 0x4000)
	w.expect(11, "db1")
	if h, _ := holdOf(w.scope().value("config")); !h.Rewritten {
		t.Error("the report would not say that config was replaced")
	}
	w.lead("db1", 4, settings)
}

// A primary that recovers from its crash as a replica looks like any other replica afterwards.
func TestHoldRemembersThePrimary(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, nil)
	w.nodes["db1"] = downAs("replica", "stopped")
	w.expect(11, "starting")
	w.nodes["db2"] = downAs("demoted", "stopped")
	w.expect(1, "starting")
	w.again()
	w.nodes["db1"], w.nodes["db2"] = replicaAt(4, 0x4000), replicaAt(4, 0x5000)
	w.expect(11, "db2")
	w.lead("db2", 5, dynamic)
}

// Patroni rewinds a former primary when it returns, and then it looks like any replica.
func TestLossIsUnknownAfterAFormerPrimary(t *testing.T) {
	for _, test := range []struct {
		db1    *status
		unseen bool
	}{{nil, true}, {demotedAt(3, 0x9000), true}, {downAs("demoted", "stopped"), true}, {replicaAt(4, 0x4000), false}} {
		w := newWorld(t, agents.Options{}, test.db1, demotedAt(4, 0x5000), witnessAt(4, 0x4000))
		w.confirm().expect(10, "db2")
		w.again()
		w.nodes["db1"] = replicaAt(5, 0x9000)
		if w.lead("db2", 5, dynamic); w.r.hasSeen("http://db1") == test.unseen || w.r.hasSeen("http://unknown") {
			t.Errorf("db1 was %+v: seen are %q", test.db1, w.r.last.Seen)
		}
	}
}

// The flag gives up the primary, which is lost, and not the best replica, which is being repaired.
func TestFlagCoversOnlySilentNodes(t *testing.T) {
	w := newWorld(t, agents.Options{AcceptUnverified: []string{"main"}}, nil, replicaAt(3, 0x3000),
		downAs("replica", "start failed"))
	waits := func(when string) {
		t.Helper()
		if w.pass(90); w.state() == "db2" {
			t.Fatalf("the lagging replica is released %s", when)
		}
	}
	waits("while the other's Patroni answers")
	w.nodes["db3"] = nil
	waits("while the other's Patroni restarts")
	w.again()
	waits("by a call without the flag")
	w.again("main")
	w.expect(15, "db2")
}

// A silent node was promoted, which only its disk shows. On a later timeline it counts whenever it has written: the
// primary that it replaced may have hung until then.
func TestSilentNodeThatWasAPrimary(t *testing.T) {
	for _, test := range []struct {
		timeline int64
		after    time.Duration
		want     string
	}{{0, time.Minute, "db1"}, {3, time.Minute, "paused"}, {4, time.Minute, "paused"}, {3, -time.Minute, "db1"},
		{4, -time.Minute, "paused"}} {
		w := newWorld(t, agents.Options{}, primaryAt(3, 0x4000), nil)
		w.nodes["db1"] = demotedAt(3, 0x4000)
		w.done.PatroniNodes = func(context.Context, string) ([]agents.PatroniNode, error) {
			return []agents.PatroniNode{{Scope: "main", REST: ":80", Written: lostAt.Add(test.after),
				Timeline: test.timeline}}, nil
		}
		w.again()
		w.confirm().expect(60, test.want)
		w.again("main")
		w.expect(15, "db1")
	}
}

func TestAdviceToStartASilentSuccessor(t *testing.T) {
	w := newWorld(t, agents.Options{}, demotedAt(3, 0x4000), nil)
	w.r.base.Then = promotion{Timeline: 4, Leader: "db2"}
	w.expect(12, "paused", "db2 was promoted to timeline 4", "Start what is down")
}

// A later timeline does not outrank the node that was the primary until etcd was lost.
func TestCloneOnALaterTimeline(t *testing.T) {
	w := newWorld(t, agents.Options{}, primaryAt(3, 0x4000), nil)
	w.nodes["db1"], w.nodes["db2"] = demotedAt(3, 0x4000), demotedAt(4, 0x2000)
	w.expect(60, "paused", "db2 has been a primary too")
	w.nodes["db1"] = nil
	w.again("main")
	w.expect(15, "db2")
}

func TestPrimaryReturnsAfterItWasGivenUp(t *testing.T) {
	for _, now := range [][2]*status{{downAs("primary", "stopped"), replicaAt(3, 0x3000)}, {demotedAt(3, 0x4000), nil}} {
		w := newWorld(t, agents.Options{AcceptUnverified: []string{"main"}}, nil, replicaAt(3, 0x3000))
		w.expect(15, "db2")
		w.nodes["db1"], w.nodes["db2"] = now[0], now[1]
		w.again()
		w.expect(1, "starting")
	}
}

// After a power failure no node is proven. A crash moves even an idle clone beyond the WAL of the primary.
func TestCloneAfterAPowerFailure(t *testing.T) {
	for _, lsn := range []uint64{0x2000, 0x1000000} {
		w := newWorld(t, agents.Options{AcceptUnverified: []string{"main"}}, nil, nil)
		w.nodes["db1"], w.nodes["db2"] = demotedAt(3, 0x4000), demotedAt(4, lsn)
		w.expect(60, "paused", "db1 (timeline 3, LSN 0/4000) may have rows that db2")
		w.nodes["db2"] = nil
		w.again("main")
		w.expect(15, "db1")
	}
}

// The primary is off, and a person has promoted a replica that lagged, or has started it without standby.signal.
func TestReplicaThatWasPromotedByHand(t *testing.T) {
	for _, timeline := range []int64{3, 4} {
		for _, third := range []*status{replicaAt(3, 0x4000), downAs("primary", "stopped")} {
			w := newWorld(t, agents.Options{}, nil, nil, nil)
			w.nodes["db2"], w.nodes["db3"] = primaryAt(timeline, 0x5000), third
			w.again("main")
			if w.expect(60, "paused", "db3"); !w.isFenced() {
				t.Fatal("the flag has given up a node that answers")
			}
			w.nodes["db3"] = nil
			w.again()
			w.expect(60, "paused", "may have been replaced by db1")
			w.again("main")
			w.expect(15, "paused", "to take the leader key")
		}
	}
}

// The leader of the backup was a replica after a switchover, and was started without standby.signal.
func TestFormerLeaderOnALaterTimeline(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, nil)
	w.nodes["db1"] = primaryAt(4, 0x5000)
	w.expect(60, "paused", "may have been replaced by db2")
}

// The operator has kept a second primary, and stopped the last one. Their positions do not compare.
func TestLastPrimaryIsAbsent(t *testing.T) {
	w := newWorld(t, agents.Options{}, demotedAt(3, 0x4000), nil)
	w.nodes["db1"] = nil
	w.lead("db2", 3, string(protectSlots([]byte(dynamic))))
	p := proof{base: w.base, release: w.r, now: &sample{scope: w.scope()}, absent: w.answers()[:1]}
	if why := p.whyIncomparable(); !strings.Contains(why, "db1 was the last primary") {
		t.Errorf("a loss is excluded: %q", why)
	}
}

// A person has promoted db2 while its Patroni ran, which has then demoted it. Only its disk tells that from a failover.
func TestPromotionAfterTheLoss(t *testing.T) {
	for after, want := range map[time.Duration]string{-time.Minute: "db2", 10 * time.Second: "paused"} {
		w := newWorld(t, agents.Options{}, nil, demotedAt(4, 0x5000))
		w.r.done.PatroniNodes = func(context.Context, string) ([]agents.PatroniNode, error) {
			return []agents.PatroniNode{{Scope: "main", REST: ":80", Promoted: lostAt.Add(after)}}, nil
		}
		w.confirm().expect(60, want)
	}
}

// A rollback or a second restore finds a primary that runs and has seen etcd, but that no hold has accepted.
func TestOpenChoiceSurvivesAnotherRun(t *testing.T) {
	first := newWorld(t, agents.Options{}, nil, nil)
	first.nodes["db2"] = primaryAt(4, 0x5000)
	first.expect(60, "paused", "may have been replaced by db1")
	held := first.scope().value("config")
	for _, config := range [][]byte{held, protect(held, nil)} {
		w := newWorld(t, agents.Options{Seeded: map[string][]byte{dir + "config": config}}, nil, primaryAt(4, 0x6000))
		if w.expect(60, "paused", "may have been replaced by db1"); !w.isFenced() {
			t.Error("db2 can take the leader key")
		}
	}
}

// The old data dirs know the failover that the backup did not know. The person was asked, and has not answered.
func TestRollbackMakesNoChoice(t *testing.T) {
	held := hold{Primaries: []string{"http://db2"}}.mark([]byte(dynamic))
	w := newWorld(t, agents.Options{Seeded: map[string][]byte{dir + "config": held}}, demotedAt(3, 0x5000),
		replicaAt(2, 0x6000))
	w.expect(60, "paused", "db2 (timeline 2, LSN 0/6000) may have rows")
}

// The restore waits for db1, and a person promotes the replica meanwhile.
func TestPromotionDuringTheHold(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, replicaAt(3, 0x4000))
	w.nodes["db2"] = primaryAt(4, 0x5000)
	if w.expect(60, "paused", "may have been replaced by db1"); !w.isFenced() {
		t.Error("db2 can take the leader key")
	}
	w.nodes["db2"] = demotedAt(4, 0x5000)
	w.expect(60, "paused", "the newest rows may be on db1")
}

// The power fails just after a switchover to db2, before db1 has followed. If db1 has more WAL, it was no switchover.
func TestTimelineThatNoNodeHasFollowed(t *testing.T) {
	for fork, want := range map[uint64]string{0x4000: "db2", 0x3FF8: "paused", 0: "paused"} {
		w := newWorld(t, agents.Options{}, nil, nil)
		w.nodes["db1"], w.nodes["db2"] = demotedAt(3, 0x4000), demotedAt(4, 0x5000)
		w.r.done.PatroniNodes = func(context.Context, string) ([]agents.PatroniNode, error) {
			return []agents.PatroniNode{{Scope: "main", REST: ":80", Forks: map[int64]uint64{4: fork}}}, nil
		}
		w.expect(60, want)
	}
}

// A replica that is restarted after the gate looks like a demoted primary, and must not be released in its place.
func TestReplicaRestartsDuringTheHold(t *testing.T) {
	w := newWorld(t, agents.Options{}, nil, replicaAt(3, 0x3000))
	w.nodes["db2"] = demotedAt(3, 0x3000)
	w.expect(60, "paused")
	if got := w.r.about(w.answers()[1].base).evidence; got != noEvidence {
		t.Errorf("the replica counts as a former primary: %v", got)
	}
}

func TestReleaseDropsARequestedFailover(t *testing.T) {
	w := newWorld(t, agents.Options{}, witnessAt(4, 0x5000), demotedAt(4, 0x5000))
	w.etcd.Put(dir+"failover", `{"member":"db1"}`, 0)
	if w.expect(1, "db2"); w.scope().value("failover") != nil {
		t.Error("the request is still there")
	}
}

func TestNoFlagIsAdvisedForALeaderThatStops(t *testing.T) {
	w := newWorld(t, agents.Options{}, downAs("primary", "stopping"), nil)
	w.etcd.Put(dir+"leader", "db1", 7)
	if w.expect(1, "paused", `in state "stopping"`); strings.Contains(w.r.waits, "--accept-unverified") {
		t.Error(w.r.waits)
	}
}
