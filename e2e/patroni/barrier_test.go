package patroni

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/requorum/requorum/internal/etcdtest"
)

// A step is a moment of a disaster. A restore can be kept waiting at planned, stopped and starting, because it calls a
// service command of etcd there.
type step int

const (
	beforeLoss step = iota
	inOutage        // etcd is lost, and the restore has not begun
	planned         // the plan is made, and a healthy etcd still serves
	stopped         // the restore has stopped a member that ran; the gate follows
	starting        // the gate has passed, and the data dirs are exchanged
	opened          // the new etcd serves
)

func (s step) String() string {
	return [...]string{"before the loss", "in the outage", "after the plan", "at etcd's stop", "at etcd's start",
		"after etcd opened"}[s]
}

func (l *lab) barrierFile(s step) string { return filepath.Join(l.dir, fmt.Sprintf("barrier-%d", s)) }

// withBarriers returns service commands that wait at the steps that are blocked.
func (l *lab) withBarriers(c etcdtest.Commands) etcdtest.Commands {
	l.t.Helper()
	wait := func(s step) string {
		return fmt.Sprintf("for i in $(seq 1000); do [ -e %[1]s ] || break; : >%[1]s.reached; sleep 0.25; done",
			l.barrierFile(s))
	}
	script := func(original, first, second string) string {
		path := original + "-with-barrier"
		if _, err := os.Stat(path); err != nil {
			etcdtest.WriteScript(l.t, path, "#!/bin/sh -e\n"+first+"\n"+second+"\n")
		}
		return path
	}
	c.Inhibit = script(c.Inhibit, wait(planned), c.Inhibit)
	c.Stop = script(c.Stop, c.Stop, wait(stopped))
	c.Start = script(c.Start, wait(starting), c.Start)
	return c
}

// block makes a restore wait at the step until unblock.
func (l *lab) block(s step) {
	l.t.Helper()
	if err := os.WriteFile(l.barrierFile(s), nil, 0o644); err != nil {
		l.t.Fatal(err)
	}
}

// unblock ends block.
func (l *lab) unblock(s step) {
	l.t.Helper()
	if err := os.RemoveAll(l.barrierFile(s)); err != nil {
		l.t.Fatal(err)
	}
}

// reached reports whether a restore has come to a blocked step.
func (l *lab) reached(s step) bool {
	_, err := os.Stat(l.barrierFile(s) + ".reached")
	return err == nil
}

// reach waits until the restore has come to a blocked step.
func (l *lab) reach(s step) {
	l.t.Helper()
	l.until("the restore "+s.String(), func() bool {
		if l.ended() {
			l.t.Fatalf("the restore has ended, and should wait %s:\n%s", s, l.begun.Wait(l.t))
		}
		return l.reached(s)
	})
}

// openWithoutRequorum kills a restore at etcd's start, and then starts etcd. The scope stays in the pause of its hold.
func (l *lab) openWithoutRequorum() {
	l.t.Helper()
	l.block(starting)
	begun := l.begin("restore", "dcs", "--yes")
	l.reach(starting)
	begun.Kill(l.t)
	l.unblock(starting)
	l.etcd.Start(l.t)
}
