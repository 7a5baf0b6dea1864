package patroni

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
)

// isWaiting reports whether no node may lead.
func (w *world) isWaiting() bool {
	return (w.state() == "paused" || w.state() == "starting") && !strings.Contains(w.r.waits, "to take the leader key")
}

// divergedDisks are those of db1, which has led timeline 3 up to 0x4000, and of db2, which lacks its last rows. It was
// promoted in a switchover, or by hand after etcd was lost.
func divergedDisks(switchover bool) func(context.Context, string) ([]agents.PatroniNode, error) {
	return func(_ context.Context, host string) ([]agents.PatroniNode, error) {
		at := lostAt.Add(9 * time.Second)
		if switchover {
			at = lostAt.Add(-time.Second)
		}
		n := agents.PatroniNode{Scope: "main", REST: ":80", Written: at}
		if host == "db2" {
			n.Forks, n.Timeline, n.Promoted, n.Written = map[int64]uint64{4: 0x3FF8}, 4, at, at.Add(10*time.Second)
		}
		return []agents.PatroniNode{n}, nil
	}
}

// What the disks have shown still counts on a machine that has no login.
func TestHoldRemembersTheDisks(t *testing.T) {
	for waits, test := range map[string]struct {
		switchover bool
		db2        *status
	}{
		"db1 (timeline 3, LSN 0/4000) may have rows": {true, demotedAt(4, 0x5000)},
		"db2 (http://db2) has been a primary too":    {false, nil},
	} {
		w := newWorld(t, agents.Options{}, demotedAt(3, 0x4000), nil)
		w.nodes["db2"], w.r.done.PatroniNodes = test.db2, divergedDisks(test.switchover)
		for range 2 {
			w.expect(12, "paused", waits)
			w.again()
		}
	}
}

// A successor has answered for a moment. Neither a continued run nor a new one may release the primary before it.
func TestHoldRemembersASuccessor(t *testing.T) {
	w := newWorld(t, agents.Options{}, demotedAt(3, 0x4000), nil)
	w.nodes["db2"] = demotedAt(4, 0x5000)
	w.pass(1)
	w.nodes["db2"] = nil
	w.again()
	w.expect(12, "paused", "db2 has been a primary too")
	seeded := map[string][]byte{dir + "config": protect(w.scope().value("config"), nil)}
	w = newWorld(t, agents.Options{Seeded: seeded}, demotedAt(3, 0x4000), nil)
	w.expect(12, "paused", "has been a primary too")
	w.again("main")
	w.expect(12, "db1")
}

// A call that waits prints the same command as the next one. While no node changes, that must not release any.
//
// db1 has led timeline 3, and db2 has begun timeline 4 without its last rows. The nodes come and go.
func TestRepetitionEndsNoWait(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, seed))
		up := []*status{demotedAt(3, 0x4000), demotedAt(4, 0x5000), replicaAt(3, 0x3000)}
		running := []*status{primaryAt(3, 0x4000), primaryAt(4, 0x5000), up[2]}
		var story []string
		draw := func(i int) *status {
			down, k := downAs([]string{"demoted", "demoted", "replica"}[i], "stopped"), rnd.IntN(4)
			story = append(story, fmt.Sprint("db", i+1, " ", []string{"silent", "down", "up", "running"}[k]))
			return []*status{nil, down, up[i], running[i]}[k]
		}
		w := newWorld(t, agents.Options{}, draw(0), draw(1), draw(2))
		if k := rnd.IntN(3); k > 0 {
			story = append(story, fmt.Sprint("login ", k))
			w.done.PatroniNodes = divergedDisks(k == 1)
			w.again()
		}
		for range 1 + rnd.IntN(8) {
			n := rnd.IntN(2)
			w.pass(n)
			story = append(story, fmt.Sprint(n, " s"))
			i := rnd.IntN(3)
			w.nodes[fmt.Sprint("db", i+1)] = draw(i)
		}
		if w.pass(12); !w.isWaiting() {
			continue
		}
		waited := w.r.waits
		if rnd.IntN(2) == 0 {
			w.done.PatroniNodes = nil // another machine
		}
		w.again()
		if w.pass(12); !w.isWaiting() {
			t.Errorf("seed %d (%s): %s is released after: %s", seed, strings.Join(story, ", "), w.state(), waited)
		}
	}
}

// db1 has handed over to db2. In whatever order the nodes are seen, db1 is not released, and db2 needs no flag.
func TestSwitchoverInAnyOrder(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, seed))
		up := []*status{demotedAt(3, 0x3FF8), demotedAt(4, 0x5000)}
		draw := func(i int) *status {
			return []*status{nil, downAs("demoted", "stopped"), downAs("replica", "starting"), up[i]}[rnd.IntN(4)]
		}
		plan := func(config []byte) *world {
			w := newWorld(t, agents.Options{Seeded: map[string][]byte{dir + "config": config}}, draw(0), nil)
			w.base.Listed = rnd.IntN(2) == 0
			w.done.PatroniNodes = func(ctx context.Context, host string) ([]agents.PatroniNode, error) {
				if w.nodes[host] == nil { // its machine is off, so only the disk of db1 shows the switchover
					return nil, nil
				}
				return divergedDisks(true)(ctx, host)
			}
			w.again()
			return w
		}
		w := plan([]byte(dynamic))
		for range 8 {
			switch i := rnd.IntN(6); {
			case i < 4:
				w.nodes[fmt.Sprint("db", i%2+1)] = draw(i % 2)
			case i == 4:
				w.again()
			default:
				w = plan(w.scope().value("config"))
			}
			if w.pass(rnd.IntN(3)); w.state() == "db1" {
				t.Fatalf("seed %d: the former primary is released", seed)
			}
		}
		w.nodes = map[string]*status{"db1": up[0], "db2": up[1]}
		w.expect(11, "db2")
	}
}

// db2 has replaced db1, which has not noticed that, and no backup knows it. While the disk of db2 can be read, db1 is
// not released, whatever both nodes do.
func TestDiskShowsTheSuccessor(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, seed))
		var story []string
		draw := func(i int) *status {
			k, timeline, lsn := rnd.IntN(5), int64(3+i), uint64(0x4000+i*0x1000)
			story = append(story, fmt.Sprint("db", i+1, " ", []string{"silent", "crashed", "starting", "up", "running"}[k]))
			return []*status{nil, downAs("primary", "stopped"), downAs("replica", "starting"), demotedAt(timeline, lsn),
				primaryAt(timeline, lsn)}[k]
		}
		w := newWorld(t, agents.Options{}, draw(0), draw(1))
		if rnd.IntN(2) == 0 {
			w.silence = context.DeadlineExceeded
		}
		standby := rnd.IntN(2) == 0
		w.done.PatroniNodes = func(_ context.Context, host string) ([]agents.PatroniNode, error) {
			n := agents.PatroniNode{Scope: "main", REST: ":80", Timeline: 3, Written: lostAt.Add(9 * time.Second)}
			if host == "db2" {
				n.Timeline, n.Standby, n.Written = 4, standby, lostAt
			}
			return []agents.PatroniNode{n}, nil
		}
		w.again()
		for range 6 {
			i, seconds := rnd.IntN(2), []int{0, 1, 12}[rnd.IntN(3)]
			w.nodes[fmt.Sprint("db", i+1)] = draw(i)
			story = append(story, fmt.Sprint(seconds, " s"))
			if w.pass(seconds); w.state() == "db1" || strings.HasPrefix(w.r.waits, "waits for db1, which runs") {
				t.Errorf("seed %d (%s): %s", seed, strings.Join(story, ", "), w.r.waits)
				break
			}
		}
	}
}

// The opposite: db2 has led since a switchover that no backup knows, and the disks of its replicas show its timeline.
// Whatever they do, it needs no flag.
func TestDisksOfReplicasNeedNoFlag(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, seed))
		replica := func() *status {
			return []*status{nil, downAs("replica", "stopped"), downAs("replica", "starting"), witnessAt(4, 0x4000)}[rnd.IntN(4)]
		}
		primary := []*status{primaryAt(4, 0x5000), downAs("primary", "stopped"), demotedAt(4, 0x5000)}[rnd.IntN(3)]
		w := newWorld(t, agents.Options{}, replica(), primary, replica())
		w.r.done.PatroniNodes = func(_ context.Context, host string) ([]agents.PatroniNode, error) {
			return []agents.PatroniNode{{Scope: "main", REST: ":80", Timeline: 4, Standby: host != "db2",
				Written: lostAt.Add(9 * time.Second)}}, nil
		}
		w.nodes["db1"] = replica()
		w.pass(rnd.IntN(2))
		w.nodes["db2"] = demotedAt(4, 0x5000)
		if !w.base.hasWitness() {
			w.pass(9)
		}
		if w.pass(1); w.state() != "db2" {
			t.Errorf("seed %d (%s): %s", seed, w.state(), w.r.waits)
		}
	}
}
