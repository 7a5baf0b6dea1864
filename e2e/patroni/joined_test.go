package patroni

import (
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// In these scenarios node c joins after the backup and becomes the primary: the backup names only a and b, and only c
// has the newest rows.

// joinedLab is such a scope: c leads, a and b lag behind it.
func joinedLab(t *testing.T, o labOptions) *lab {
	t.Helper()
	o.later = []string{"c"}
	l := newLab(t, o)
	l.writer.more(50)
	l.backup()
	l.join("c")
	l.switchover("c")
	l.shutOut("a")
	l.shutOut("b")
	l.writer.more(150)
	l.standing("before")
	return l
}

// loseWithPrimary is a disaster that takes etcd and c. The others are up and can follow each other.
func (l *lab) loseWithPrimary() {
	l.t.Helper()
	l.etcd.Kill(l.t) // first: if a node saw etcd after the end of c, the restore must allow for a successor
	l.node("c").kill()
	l.lose()
	l.letIn("a")
	l.letIn("b")
}

// The primary is down during the restore, and no configuration names it. All agents that the backup names answer, but
// nothing shows that one of them led last. So no node is promoted before c is back.
func TestJoinedPrimaryIsDown(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := joinedLab(t, labOptions{discover: true})
	l.loseWithPrimary()
	done := l.restoring()
	l.alone("a", "b")
	l.node("c").start()
	done(agents.NoLoss)
	l.writer.more(20)
	l.accounted("c")
}

// The same, and c does not come back in time, so that the operator gives it up. Neither the restore nor a later check
// reports "no loss" until the operator acknowledges it.
func TestJoinedPrimaryIsGivenUp(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := joinedLab(t, labOptions{discover: true})
	l.loseWithPrimary()
	l.requorum("restore", "dcs", "--yes", "--agent-deadline", "10s").Exits(t, command.ExitAgents,
		"--accept-unverified /service/main")
	r := reported(t, l.requorum("-o", "json", "restore", "dcs", "--yes", "--accept-unverified", "/service/main",
		"--agent-deadline", "1m"))
	if v := r.verdict(t); v.Verdict == agents.NoLoss {
		t.Errorf("the restore calls the loss %s", v.Verdict)
	}
	l.node("c").start()
	l.streaming(l.leader().name)
	l.writer.more(20)
	l.requorum("check", "dcs", "--wait", "1m").Exits(t, command.ExitError, "runs acknowledge dcs "+r.Run)
	l.requorum("runs", "acknowledge", "dcs", r.Run).Exits(t, command.ExitOK)
	l.checksOK("1m")
	l.lossy()
}

// The primary is up, but no configuration names it: it is found by what it registers once etcd has opened.
func TestJoinedPrimaryIsFound(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := joinedLab(t, labOptions{discover: true})
	l.lose()
	l.demoted("c")
	done := l.restoring()
	l.reelected()
	l.letIn("a")
	l.letIn("b")
	done(agents.NoLoss)
	l.writer.more(20)
	l.accounted("c")
}

// Failsafe mode, and the power fails for everyone. The backup's failsafe key does not name c, whom Patroni would never
// promote then, and the others wait because c is ahead.
func TestFailsafeJoinedPrimary(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := joinedLab(t, labOptions{config: `"failsafe_mode": true`})
	l.loseAll()
	done := l.restoring()
	for _, n := range l.nodes {
		n.start()
	}
	l.reelected()
	l.letIn("a")
	l.letIn("b")
	done(agents.NoLoss)
	l.writer.more(20)
	l.accounted("c")
}
