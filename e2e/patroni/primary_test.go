package patroni

import (
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// In these scenarios the primary cannot take part in an election when etcd opens, and the replicas lag. It must stay
// the primary, with one command and no flag.

// keepsPrimary plays a story, which must end well after one command.
func keepsPrimary(t *testing.T, s story) {
	t.Helper()
	t.Log(s)
	p := newPlay(t, s)
	p.disaster()
	results := p.operate()
	p.judge(results, &seedRow{})
	reported(t, results[0].Exits(t, command.ExitOK)).verdict(t)
}

// The primary's demotion waits for a frozen replica, so the primary has no position for a minute. The restore begins
// just before the demotion, or during it.
func TestDemotionHangs(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	for _, delay := range []time.Duration{5 * time.Second, 25 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			t.Parallel()
			keepsPrimary(t, story{nodes: 2, synchronous: "false", lagging: 1, frozen: true, patient: true,
				defaultTimers: true, loss: disksLost, delay: delay})
		})
	}
}

// The primary's Patroni answers, and its PostgreSQL is down.
func TestPostgresKilledInFailsafeMode(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	keepsPrimary(t, story{nodes: 3, failsafe: true, synchronous: "false", lagging: 2, loss: disksLost,
		delay: 2 * time.Second, events: []event{{action: postgresKilled, onPrimary: true, step: inOutage}}})
}

// The restore itself stops etcd, and Patroni demotes the primary before etcd is back.
func TestHealthyEtcdIsSlow(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	keepsPrimary(t, story{nodes: 2, synchronous: "false", lagging: 1, frozen: true, patient: true, loss: healthy,
		events: []event{
			{action: etcdSlow, step: stopped, time: 24 * time.Second},
			{action: etcdSlow, step: starting, time: 10 * time.Second},
		}})
}

// A Patroni that has answered for the plan is restarted, and does not answer again without etcd.
func TestPatroniRestartedAfterPlan(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := lagsAfterBackup(t, labOptions{})
	l.lose()
	l.demoted("b")
	l.block(planned)
	done := l.restoring()
	l.reach(planned)
	b := l.node("b")
	b.restartPatroni()
	l.until("Patroni of b to end", func() bool { return !listening(b.rest) })
	l.unblock(planned)
	l.reelected()
	l.letIn("a")
	done(agents.NoLoss)
	l.writer.more(20)
	l.accounted("b")
}

// In synchronous mode there is no question if all nodes answer, and the mode works afterwards.
func TestSynchronousAsksNothing(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	keepsPrimary(t, story{nodes: 3, synchronous: "true", loss: disksLost, delay: 15 * time.Second})
}

// lagsAfterBackup is a scope whose backup names a as the leader. Now b leads, and a lags behind.
func lagsAfterBackup(t *testing.T, o labOptions) *lab {
	t.Helper()
	l := newLab(t, o)
	l.lagAfterBackup()
	return l
}

// lagAfterBackup brings a new lab into the state of lagsAfterBackup.
func (l *lab) lagAfterBackup() {
	l.t.Helper()
	l.writer.more(50)
	l.backup()
	l.switchover("b")
	l.shutOut("a")
	l.writer.more(150)
	l.standing("before")
}

// The default output names the primary before and after, in at most 20 lines.
func TestDefaultOutput(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{})
	l.writer.more(50)
	l.backup()
	l.lose()
	l.demoted("a")
	r := l.requorum("restore", "dcs", "-y")
	r.Exits(t, command.ExitOK, ": a was the primary, and will be again.\n",
		"PostgreSQL accepts writes on a; the checks continue\n", ": a accepts writes; replicated to b, c; no loss detected\n")
	if strings.Count(r.Stdout+r.Stderr, "\n") >= 20 {
		t.Errorf("with the question, these are more than 20 lines:\n%s", r)
	}
}
