package patroni

import (
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// After a power failure of all nodes, the one that lags behind is back first. The restore waits for the others, and
// no node is promoted before all have reported their positions.
func TestColdStart(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{})
	l.writer.more(50)
	l.backup()
	l.switchover("b")
	l.shutOut("a")
	if need.Reaches(need.Nightly) {
		l.busy(4_000_000) // as in TestDangerColdStart
	} else {
		l.busy(500_000)
	}
	l.writer.more(150)
	l.standing("before")
	settings := l.get("config")
	l.loseAll()
	l.node("a").start()
	done := l.restoring()
	l.alone("a")
	l.node("b").start()
	l.node("c").start()
	l.reelected()
	l.letIn("a")
	done(agents.NoLoss)
	l.standing("after")
	l.writer.more(20)
	l.accounted("b")
	if wrong := l.leftovers(l.protected(settings)); wrong != "" {
		t.Error(wrong)
	}
}

// The true primary is down until after the restore, and the recorded owner of the leader key, which lags behind, is up.
// It died before etcd did, so only the operator knows that no unknown node has succeeded it.
func TestTruePrimaryIsDown(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := lagsAfterBackup(t, labOptions{discover: true})
	l.node("b").kill()
	l.requorum("check", "dcs", "--wait", "5s").Exits(t, exitCritical, "patroni /service/main: not healthy",
		"b does not answer")
	l.lose()
	begun := l.begin("restore", "dcs", "--yes", "--agent-deadline", "45s")
	l.alone("a", "c")
	l.node("b").start()
	begun.Wait(t).Exits(t, command.ExitAgents, "b had stopped before etcd was lost", "All known nodes answer")
	done := l.restoring("--accept-unverified", "main")
	l.reelected()
	l.letIn("a")
	done(agents.Converged)
	l.standing("after")
	l.writer.more(20)
	l.accounted("b")
}

// The true primary does not return. The restore waits for it until the deadline and prints how to continue. The same
// command then continues the restore.
func TestWaitsForTheTruePrimary(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{})
	l.writer.more(50)
	l.backup()
	l.node("a").kill()
	l.lose()
	l.requorum("restore", "dcs", "--yes", "--agent-deadline", "20s").Exits(t, command.ExitAgents,
		l.node("a").restURL(), "restore dcs", giveUp)
	if l.primary() != nil {
		t.Error("somebody leads although the true primary is away and nobody gave it up")
	}
	l.node("a").start()
	done := l.restoring()
	l.reelected()
	r := done(agents.NoLoss)
	if r.unfinished() {
		t.Errorf("unfinished: %+v", r.Agents)
	}
	l.writer.more(20)
	l.accounted("a")
}

// In failsafe mode, the primary is not demoted while etcd is unreachable, and no other node is promoted.
func TestFailsafe(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{config: `"failsafe_mode": true`})
	l.writer.more(50)
	l.backup()
	l.switchover("b")
	l.writer.more(50)
	l.lose()
	time.Sleep((retryTimeout + 2*loopWait) * time.Second) // without failsafe mode it would be demoted by now
	l.writer.more(50)
	l.restore(agents.NoLoss)
	l.writer.more(20)
	l.accounted("b")
}
