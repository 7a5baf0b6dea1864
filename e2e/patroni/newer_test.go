package patroni

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// In these scenarios the nodes know better than the backup.

// unreadChanges is how many changes the logical slot has that no client has read.
const unreadChanges = 300

// feedSlot is the setting slots with that slot.
var feedSlot = map[string]any{
	"feed": map[string]string{"type": "logical", "database": "postgres", "plugin": "test_decoding"},
}

func (l *lab) awaitSlot(n *node) {
	l.t.Helper()
	l.until("the slot on "+n.name, func() bool {
		count, _ := n.sql("SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'feed'")
		return count == "1"
	})
}

// changedAfterBackup is a scope that has got synchronous mode and a permanent logical slot after its backup. It also
// returns the key config from before and after this change.
func changedAfterBackup(t *testing.T) (l *lab, before, after string) {
	t.Helper()
	l = newLab(t, labOptions{twoNodes: true, logical: true})
	l.backup()
	before = l.get("config")
	after = l.changed(l.changed(before, "synchronous_mode", true), "slots", feedSlot)
	l.put("config", after)
	for _, n := range l.nodes { // Patroni restarts a replica to copy the slot
		l.awaitSlot(n)
	}
	l.until("a synchronous standby", func() bool { return l.syncStandby() == "b" })
	l.writer.more(unreadChanges)
	return l, before, after
}

// keepsSlot fails the test unless a node leads with all rows, and its slot has the unread changes.
func (l *lab) keepsSlot(name string) {
	l.t.Helper()
	l.writer.more(20)
	l.accounted(name)
	enough := l.node(name).mustSQL(fmt.Sprintf("SELECT count(*) >= %d FROM pg_logical_slot_peek_changes('feed', NULL, "+
		"NULL) WHERE data LIKE 'table public.acked%%'", unreadChanges))
	if enough != "t" {
		l.t.Error("the slot has lost its changes")
	}
}

// The nodes' settings replace those of the backup, whether Patroni reports them or they are read from a disk.
func TestNewerSettingsStay(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	for _, source := range []string{"REST", "disk"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			l, _, settings := changedAfterBackup(t)
			if source == "REST" {
				l.lose()
			} else {
				l.loseAll()
				l.startWithoutEtcd("a")
				l.startWithoutEtcd("b")
			}
			l.restore(agents.NoLoss)
			if wrong := l.leftovers(settings); wrong != "" {
				t.Error(wrong)
			}
			l.keepsSlot("a")
		})
	}
}

// No Patroni runs, so the nodes' settings are unknown. The restore says so, and protects the slot.
func TestUnreadSettingsKeepSlots(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l, settings, _ := changedAfterBackup(t)
	l.loseAll()
	done := l.restoring()
	l.serving()
	l.node("a").start()
	l.node("b").start()
	if r := done(agents.NoLoss); !strings.Contains(fmt.Sprint(r.Notes), "ignore_slots") {
		t.Errorf("no note on the settings: %q", r.Notes)
	}
	if !strings.Contains(l.get("config"), "ignore_slots") {
		t.Errorf("config is %s", l.get("config"))
	}
	if wrong := l.leftovers(l.protected(settings)); wrong != "" {
		t.Error(wrong)
	}
	l.keepsSlot("a")
}

// After a power failure the plan reads the disks of a and b. The primary c, which it does not know, has a newer slot.
func TestUnknownPrimaryKeepsItsSlots(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{later: []string{"c"}, logical: true, discover: true})
	l.backup()
	l.join("c")
	l.switchover("c")
	l.node("a").kill()
	l.node("b").kill()
	l.put("config", l.changed(l.get("config"), "slots", feedSlot))
	l.awaitSlot(l.node("c"))
	l.writer.more(unreadChanges)
	l.lose()
	l.demoted("c")
	l.startWithoutEtcd("a")
	l.startWithoutEtcd("b")
	report := fmt.Sprint(l.restore(agents.NoLoss))
	if !strings.Contains(report, "sets ignore_slots") || !strings.Contains(report, "--set ignore_slots=null") {
		t.Errorf("no note on the settings: %s", report)
	}
	l.keepsSlot("c")
}

// snapshotWith returns the flags to restore a snapshot of the scope's lasting keys, of which one has another value.
func (l *lab) snapshotWith(name, value string) []string {
	l.t.Helper()
	client := etcdtest.StartCluster(l.t, etcdtest.Options{Members: 1, Name: "other"}).Client(l.t)
	for _, key := range []string{"config", "initialize", "history", "status"} {
		if value := l.get(key); value != "" {
			etcdtest.Put(l.t, client, l.key(key), value)
		}
	}
	etcdtest.Put(l.t, client, l.key(name), value)
	file := filepath.Join(l.dir, "changed.db")
	saveSnapshot(l.t, client, file)
	return []string{"--from", "file:" + file, "--target-version", etcdtest.Latest}
}

// All nodes have another system identifier than the backup, as after a major upgrade. With the backup's, every Patroni
// would stop PostgreSQL and exit. The restore offers the nodes' identifier.
func TestNewSystemIdentifier(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{twoNodes: true})
	l.writer.more(50)
	const old = "7434512345678901234"
	identifier, from := l.get("initialize"), l.snapshotWith("initialize", old)
	l.lose()
	l.demoted("a")
	l.requorum(append([]string{"restore", "dcs", "--yes"}, from...)...).Exits(t, command.ExitRefused, old, identifier,
		giveUp)
	if l.etcd.Members[0].Running() {
		t.Error("etcd was started in spite of the refusal")
	}
	l.restore(agents.NoLoss, append(strings.Fields(giveUp), from...)...)
	if got := l.get("initialize"); got != identifier {
		t.Errorf("initialize is %s, and the nodes have %s", got, identifier)
	}
	l.writer.more(20)
	l.accounted("a")
}

// The backup's status is far ahead of every node, as after a recovery of PostgreSQL to an earlier time. No position is
// known before etcd opens, because the power has failed. With this status, Patroni would never promote a node.
func TestStatusIsAhead(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{twoNodes: true})
	l.writer.more(50)
	settings, from := l.get("config"), l.snapshotWith("status", `{"optime":4000000000}`)
	l.loseAll()
	done := l.restoring(append(from, "--open-paused")...)
	l.serving()
	l.node("b").start()
	l.node("a").start()
	done("")
	l.writer.more(20)
	l.accounted("a")
	if wrong := l.leftovers(l.protected(settings)); wrong != "" {
		t.Error(wrong)
	}
}

// The settings change while the members of a healthy etcd are stopped, and then the primary loses power. The restore
// puts everything back. A start of the old etcd would promote the replica, which lags; the repetition does not.
func TestSettingsChangeAfterThePlan(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	// The primary must outlast the stop of etcd. A replica takes its open watch for etcd until the last member has
	// ended, so a demotion before that looks like a switchover, and needs --accept-unverified.
	l := newLab(t, labOptions{twoNodes: true, logical: true, config: `"ttl": 45, "retry_timeout": 20`})
	l.backup()
	l.block(planned)
	begun := l.begin("restore", "dcs", "--yes", "--replace-healthy", "dcs")
	l.reach(planned)
	settings := l.changed(l.get("config"), "slots", feedSlot)
	l.put("config", settings)
	l.awaitSlot(l.node("a"))
	l.awaitSlot(l.node("b"))
	l.shutOut("b")
	l.writer.more(unreadChanges)
	l.unblock(planned)
	begun.Wait(t).Exits(t, command.ExitRefused, "have changed since the plan", "etcd is DOWN")
	l.node("a").kill()
	if l.etcd.Members[0].Running() {
		t.Fatal("etcd was started without a hold")
	}
	done := l.restoring("--replace-healthy", "dcs")
	l.alone("b")
	l.node("a").start()
	l.reelected()
	l.letIn("b")
	done(agents.NoLoss)
	if wrong := l.leftovers(l.protected(settings)); wrong != "" {
		t.Error(wrong)
	}
	l.keepsSlot("a")
}
