package patroni

import (
	"fmt"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// racingCommit is the last version that lets the nodes race for the leader key, unless its plan pauses the scope.
const racingCommit = command.SecondRelease

// A released program is killed while it holds the scope, and the lagging node is back first. This one ends the hold.
func TestFinishesReleasedHold(t *testing.T) {
	t.Parallel()
	released := command.AtCommit(t, command.ThirdRelease)
	l := lagsAfterBackup(t, labOptions{twoNodes: true})
	settings, present := l.get("config"), l.program
	l.loseAll()
	l.program = released
	begun := l.begin("restore", "dcs", "--yes")
	l.serving()
	l.etcd.WaitHealthy(t)
	begun.Kill(t)
	l.program = present
	l.node("a").start()
	l.alone("a")
	l.node("b").start()
	l.finishes(settings)
}

// The earlier program has left a run unfinished, and this one finishes it with the same flags.
func TestFinishesEarlierRun(t *testing.T) {
	inLab(t)
	t.Parallel()
	for _, test := range []struct {
		name, commit string
		leave        func(*lab) (flags []string)
	}{
		{"opened paused", racingCommit, leavePaused},
		{"killed in its hold", racingCommit, leaveHeld},
		{"killed before the exchange", racingCommit, leavePlanned},
		{"first release opened paused", command.FirstRelease, leavePaused},
		{"first release killed before the exchange", command.FirstRelease, leavePlanned},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			earlier := command.AtCommit(t, test.commit)
			l := newLab(t, labOptions{twoNodes: true})
			present := l.program
			l.program = earlier
			l.writer.more(50)
			l.backup()
			l.switchover("b")
			l.shutOut("a")
			l.writer.more(150)
			settings := l.get("config")
			flags := test.leave(l)
			l.program = present
			l.finishes(settings, flags...)
		})
	}
}

// leavePaused lets a restore end at its deadline after a power failure. Then the lagging node is back first.
func leavePaused(l *lab) []string {
	l.loseAll()
	l.requorum("restore", "dcs", "--yes", "--open-paused", "--agent-deadline", "1s").Exits(l.t, command.ExitAgents)
	l.node("a").start()
	l.alone("a")
	l.node("b").start()
	return []string{"--open-paused"}
}

// leaveHeld kills a restore that waits in synchronous mode for the PostgreSQL of the primary.
func leaveHeld(l *lab) []string {
	l.loseAll()
	repair := l.node("b").obstruct()
	begun := l.begin("restore", "dcs", "--yes", "--open-paused")
	l.serving()
	l.node("a").start()
	l.node("b").start()
	l.fenced()
	begun.Kill(l.t)
	timer := time.AfterFunc(15*time.Second, repair) // that hold does not record the primary, and a start hides it
	l.t.Cleanup(func() { timer.Stop() })
	return []string{"--open-paused"}
}

// leavePlanned kills a restore whose plan has no pause. Then the primary's PostgreSQL goes down, so that it would lose
// a race.
func leavePlanned(l *lab) []string {
	l.lose()
	l.demoted("b")
	l.block(planned)
	begun := l.begin("restore", "dcs", "--yes")
	l.reach(planned)
	begun.Kill(l.t)
	l.unblock(planned)
	repair := l.node("b").obstruct()
	l.node("b").killPostgres()
	timer := time.AfterFunc(20*time.Second, repair)
	l.t.Cleanup(func() { timer.Stop() })
	return nil
}

// TestTimeUntilWritable prints how long the plain case is read-only with the earlier program and with this one, with
// Patroni's default timers. It takes several rounds, because the time depends on the phase of Patroni's loop.
func TestTimeUntilWritable(t *testing.T) {
	inLab(t)
	t.Parallel()
	for _, name := range []string{racingCommit, "present"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, labOptions{defaultTimers: true})
			if name == racingCommit {
				l.program = command.AtCommit(t, racingCommit)
			}
			var times []string
			for range 3 {
				l.writer.more(50)
				l.backup()
				last := l.leader().name
				l.lose()
				l.demoted(last)
				begun, done := time.Now(), l.restoring()
				l.writer.more(1)
				times = append(times, fmt.Sprintf("%.1f", time.Since(begun).Seconds()))
				done(agents.NoLoss)
			}
			parts := fmt.Sprintf("seconds from the command until a client's first row: %v", times)
			t.Log(parts)
			record(t, func(o *outcome) { o.parts = parts })
			l.accounted()
		})
	}
}
