package patroni

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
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
	need.Tier(t, need.Nightly)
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
			l.lagAfterBackup()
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

// leaveHeld kills a restore that waits in synchronous mode for the PostgreSQL of the replica. That of the primary has
// recovered, and runs without having replayed a commit.
func leaveHeld(l *lab) []string {
	repair := l.killInEarlierHold("a", "b")
	repair()
	return []string{"--open-paused"}
}

// killInEarlierHold kills a restore after a power failure, when PostgreSQL runs on one node and has failed to start on
// the other.
func (l *lab) killInEarlierHold(failing, running string) (repair func()) {
	l.t.Helper()
	l.loseAll()
	repair = l.node(failing).obstruct()
	begun := l.begin("restore", "dcs", "--yes", "--open-paused")
	l.serving()
	l.node("a").start()
	l.node("b").start()
	l.until("PostgreSQL to start on "+running+", and to fail on "+failing, func() bool {
		up, _ := l.node(running).ask("/patroni")
		down, _ := l.node(failing).ask("/patroni")
		return !up.Pause && up.State == "running" && down.Role == "replica" && down.State == "start failed"
	})
	begun.Kill(l.t)
	return repair
}

// The hold of the earlier program does not record the primary. If its crash recovery fails there, it starts as a
// replica, and nothing shows any more that it has led. No node is promoted before the flag that the restore names.
func TestEarlierHoldHidesThePrimary(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	earlier := command.AtCommit(t, racingCommit)
	l := newLab(t, labOptions{twoNodes: true})
	present := l.program
	l.program = earlier
	l.lagAfterBackup()
	// Every crash recovery must fail, also one that is under way at the repair. It takes its settings from this file,
	// and an ordinary start does not.
	options := filepath.Join(l.node("b").dataDir(), "postmaster.opts")
	if err := os.WriteFile(options, []byte(`postgres "-D" "." "--no_such_setting=1"`), 0o600); err != nil {
		t.Fatal(err)
	}
	repair := l.killInEarlierHold("b", "a")
	l.program = present
	repair()
	l.until("PostgreSQL to start on b", func() bool { r, _ := l.node("b").ask("/patroni"); return r.State == "running" })
	l.requorum("restore", "dcs", "--yes", "--open-paused", "--agent-deadline", "30s").Exits(t, command.ExitAgents,
		"none of the nodes that answer was the primary", "--accept-unverified /service/main")
	l.alone("a", "b")
	done := l.restoring("--open-paused", "--accept-unverified", "/service/main")
	l.reelected()
	l.letIn("a")
	if r := done(agents.Converged); !r.Resumed {
		t.Error("the command has begun a new run")
	}
	l.writer.more(20)
	l.accounted("b")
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
	need.Tier(t, need.Nightly)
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
