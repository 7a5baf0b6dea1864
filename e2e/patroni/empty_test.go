package patroni

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The common advice for a lost etcd without a backup is: create a new, empty one, and Patroni writes its keys again.
// The tests of this file do that after the same disasters, by hand and with requorum.

// lags switches over to b, and lets a fall behind by acknowledged rows. There is no backup.
func lags(t *testing.T, o labOptions) *lab {
	t.Helper()
	l := newLab(t, o)
	l.writer.more(50)
	l.switchover("b")
	l.shutOut("a")
	l.writer.more(300)
	l.standing("before")
	return l
}

// emptyByHand starts a new, empty etcd.
func (l *lab) emptyByHand() {
	l.t.Helper()
	l.etcd.Start(l.t)
	l.etcd.WaitHealthy(l.t)
}

// startAhead switches the lagging node on, and the others later.
func (l *lab) startAhead(ahead time.Duration) {
	l.t.Helper()
	l.node("a").start()
	time.Sleep(ahead) // it is what the scenario is about
	l.node("b").start()
	l.node("c").start()
}

// settings is the flag that gives requorum the settings of a node, which is switched off.
func (l *lab) settings() string {
	return "main=" + filepath.Join(l.node("b").dataDir(), "patroni.dynamic.json")
}

// While all nodes run, the advice is right.
func TestDangerEmptyRunning(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := lags(t, labOptions{})
	l.lose()
	l.demoted("b")
	begun := time.Now()
	l.emptyByHand()
	l.leader()
	writable := time.Since(begun).Seconds()
	record(t, func(o *outcome) { o.writable = writable })
	l.letIn("a")
	l.writer.more(20)
	l.accounted("b", "c")
}

// After a power failure, the first node that finds the empty etcd becomes the leader.
func TestDangerEmptyAfterPowerFailure(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	for name, ahead := range map[string]time.Duration{"20s": 20 * time.Second, "3s": 3 * time.Second} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := lags(t, labOptions{})
			l.loseAll()
			begun := time.Now()
			l.emptyByHand()
			l.startAhead(ahead)
			p := l.leader()
			writable := time.Since(begun).Seconds()
			record(t, func(o *outcome) { o.writable = writable })
			l.letIn("a")
			if p.name != "a" {
				t.Errorf("%s leads, and not the node that lags behind", p.name)
			}
			l.writer.more(20)
			l.standing("after")
			l.lossy()
		})
	}
}

// All nodes run: their settings are known for one ttl.
func TestEmptyRunning(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := lags(t, labOptions{config: `"ttl": 90`}) // a busy machine is late
	l.lose()
	done := l.restoring("--empty", "--target-version", etcdtest.Latest)
	l.reelected()
	l.letIn("a")
	r := done(agents.NoLoss)
	if r.Agents[0].Unfinished != "" {
		t.Errorf("unfinished: %+v", r.Agents)
	}
	l.writer.more(20)
	l.accounted("b")
}

// After a power failure, no node is promoted before all nodes are back, even if the one that lags behind is the first.
// The settings and the system identifier come from its disk, because Patroni's REST API does not start without etcd.
func TestEmptyAfterPowerFailure(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	for name, ahead := range map[string]time.Duration{"20s": 20 * time.Second, "3s": 3 * time.Second} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := lags(t, labOptions{})
			if name != "3s" {
				l.overSSH()
			}
			config := l.get("config")
			l.loseAll()
			l.requorum("restore", "dcs", "--yes").Exits(t, command.ExitNothing, "restore dcs --empty")
			l.requorum("restore", "dcs", "--yes", "--empty", "--target-version", etcdtest.Latest).Exits(t,
				command.ExitRefused, "no Patroni of this scope runs there", "--patroni-config /service/main=")
			l.startWithoutEtcd("a")
			l.requorum("restore", "dcs", "--plan", "--empty", "--target-version", etcdtest.Latest).Exits(t,
				command.ExitOK, "with the settings that "+l.node("a").restURL()+" saved at")
			done := l.restoring("--empty", "--target-version", etcdtest.Latest)
			l.serving()
			if l.get("initialize") == "" {
				t.Error("the new etcd lacks the system identifier, which is on the disk of a")
			}
			l.startAhead(ahead)
			l.reelected()
			l.letIn("a")
			done(agents.NoLoss)
			l.standing("after")
			// The plan has not read the settings of the primary, so its slots stay protected.
			want := strings.TrimSuffix(config, "}") + `, "ignore_slots": [{"type":"logical"},{"type":"physical"}]}`
			if got := l.get("config"); !sameSettings(t, got, want) {
				t.Errorf("config is %s, want %s", got, want)
			}
			l.writer.more(20)
			l.accounted("b")
		})
	}
}

// startWithoutEtcd switches a node on, and waits until its Patroni tries to reach etcd.
func (l *lab) startWithoutEtcd(name string) {
	l.t.Helper()
	n := l.node(name)
	before, err := os.ReadFile(n.log())
	if err != nil {
		l.t.Fatal(err)
	}
	n.start()
	l.until(name+" to look for etcd", func() bool {
		now, err := os.ReadFile(n.log())
		return err == nil && bytes.Contains(now[min(len(before), len(now)):], []byte("etcd"))
	})
}

// In synchronous mode an empty etcd has no sync key, so that any node could be promoted. The last primary is.
func TestEmptySynchronous(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{config: `"synchronous_mode": true`})
	l.writer.more(50)
	combination{synchronous: "true", nodeC: "stays"}.change(l)
	l.shutOut("a")
	l.writer.more(150)
	l.standing("before")
	l.loseAll()
	done := l.restoring("--empty", "--target-version", etcdtest.Latest, "--patroni-config", l.settings())
	l.serving()
	l.startAhead(3 * time.Second)
	l.reelected()
	l.letIn("a")
	done(agents.NoLoss)
	l.standing("after")
	l.writer.more(20)
	l.accounted("b")
}

// sameSettings reports whether two values of the config key have the same settings.
func sameSettings(t *testing.T, a, b string) bool {
	t.Helper()
	var all [2]map[string]any
	for i, value := range []string{a, b} {
		if err := json.Unmarshal([]byte(value), &all[i]); err != nil {
			t.Fatalf("config is %s: %v", value, err)
		}
	}
	return reflect.DeepEqual(all[0], all[1])
}
