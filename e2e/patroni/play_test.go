package patroni

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
)

// shortSenderTimeout is the wal_sender_timeout with which a frozen replica delays a shutdown only a little.
const shortSenderTimeout = 4 * time.Second

// A play lets a story happen in a lab.
type play struct {
	*lab
	story story

	settings string  // the key config before the loss
	last     *node   // the last primary
	gone     *node   // for good, or nil
	behind   []*node // the replicas that lag
	off      []*node // after a power failure, until they are switched on
	excused  []int64 // the rows that only the node that is gone had
	pending  []event

	openedAt time.Time // when the new etcd was first seen to serve
	lockedAt time.Time // when it was first seen to have a leader key
}

// newPlay starts a lab with the story's topology, takes the backup, and lets replicas fall behind.
func newPlay(t *testing.T, s story) *play {
	t.Helper()
	o := labOptions{twoNodes: s.nodes == 2, defaultTimers: s.defaultTimers, etcd: etcdtest.Options{
		ExtraFlags: []string{"--heartbeat-interval=200"}, // an idle member costs half as much
	}}
	o.config = fmt.Sprintf(`"failsafe_mode": %t, "synchronous_mode": %s`, s.failsafe,
		strings.Replace(s.synchronous, "quorum", `"quorum"`, 1))
	if !s.patient {
		o.senderTimeout = shortSenderTimeout
	}
	l := newLab(t, o)
	p := &play{lab: l, story: s, settings: l.get("config"), last: l.node("a"), pending: slices.Clone(s.events)}
	if s.synchronous != "false" {
		p.successor() // the backup has a key sync
	}
	p.backup()
	if s.moved {
		p.last = p.successor()
		p.switchover(p.last.name)
		p.successor() // Patroni 3.0.2 blocks all commits if a standby leaves while it is made synchronous
	}
	p.writer.more(10)
	p.behind = p.replicas()[:s.lagging]
	for _, n := range p.behind {
		if s.frozen {
			n.freeze()
		} else {
			p.shutOut(n.name)
		}
	}
	p.writer.more(60)
	return p
}

// replicas returns the nodes other than the last primary.
func (p *play) replicas() []*node {
	return slices.DeleteFunc(slices.Clone(p.nodes), func(n *node) bool { return n == p.last })
}

// successor waits for a replica to which a switchover loses nothing.
func (p *play) successor() (next *node) {
	p.t.Helper()
	p.until("a replica that can take over", func() bool {
		for _, next = range p.replicas() {
			if !slices.Contains(p.behind, next) &&
				(p.story.synchronous == "false" || slices.Contains(strings.Split(p.syncStandby(), ","), next.name)) {
				return true
			}
		}
		return false
	})
	return next
}

// disaster lets everything happen that comes before the restore.
func (p *play) disaster() {
	p.t.Helper()
	p.fire(beforeLoss)
	p.standing("before")
	switch p.story.loss {
	case disksLost, powerFailure:
		p.lose()
	case quorumLost:
		for _, m := range p.etcd.Members[1:] {
			m.Kill(p.t)
			m.Wipe(p.t)
		}
	}
	lost := time.Now()
	if p.story.loss == powerFailure {
		p.fire(inOutage) // the nodes must run to show which rows they have
		for _, n := range p.nodes {
			n.kill()
			if n != p.gone {
				p.off = append(p.off, n)
			}
		}
		if p.story.early {
			p.switchOn(func(n *node) bool { return n != p.last })
		}
	}
	time.Sleep(p.story.delay / 2) // the delay is part of the story
	p.fire(inOutage)
	time.Sleep(p.story.delay - time.Since(lost))
	for _, s := range []step{planned, stopped, starting} {
		p.block(s)
	}
}

// advance does what is due while a restore runs. It is called often.
func (p *play) advance() {
	p.t.Helper()
	if p.openedAt.IsZero() {
		for _, s := range []step{planned, stopped, starting} {
			if p.reached(s) {
				p.fire(s)
				p.unblock(s)
			}
		}
		down := func(m *etcdtest.Member) bool { return !listening(port(m.ClientURL)) }
		if !p.reached(starting) || slices.ContainsFunc(p.etcd.Members, down) {
			return
		}
		p.openedAt, p.etcdClient = time.Now(), nil // the old client waits long between its attempts
	}
	p.switchOn(func(n *node) bool { return n != p.last || time.Since(p.openedAt) >= p.story.late })
	p.fire(opened)
	// The lag lasts until the choice is made, and the chosen node has begun its promotion.
	switch {
	case len(p.behind) == 0:
	case time.Since(p.openedAt) > time.Minute: // a PostgreSQL whose receiver is frozen cannot finish a restart
		p.endLag()
	case p.lockedAt.IsZero() && p.peek("leader") != "" && !strings.Contains(p.peek("leader"), "requorum"):
		p.lockedAt = time.Now()
	case !p.lockedAt.IsZero() && time.Since(p.lockedAt) > 2*time.Second:
		p.endLag()
	}
}

// switchOn switches on the nodes that are off and due.
func (p *play) switchOn(due func(*node) bool) {
	p.t.Helper()
	for _, n := range p.off {
		if due(n) {
			n.start()
		}
	}
	p.off = slices.DeleteFunc(p.off, func(n *node) bool { return n.program.Running() })
}

func (p *play) endLag() {
	p.t.Helper()
	for _, n := range p.behind {
		if p.story.frozen {
			n.thaw()
		} else {
			p.letIn(n.name)
		}
	}
	p.behind = nil
}

// fire lets the pending events happen that are due at the step.
func (p *play) fire(now step) {
	p.t.Helper()
	for len(p.pending) > 0 {
		e := p.pending[0]
		if e.step > now || e.step == opened && time.Since(p.openedAt) < e.time {
			return
		}
		p.pending = p.pending[1:]
		p.happen(e)
	}
}

func (p *play) happen(e event) {
	p.t.Helper()
	n := p.replicas()[e.replica]
	if e.onPrimary {
		n = p.last
	}
	p.t.Logf("%s: %s", time.Now().Format("15:04:05.000"), e)
	switch e.action {
	case postgresKilled:
		n.killPostgres()
	case postgresRestarted:
		n.restartPostgres()
	case patroniKilled:
		n.killPatroni()
	case patroniRestarted:
		n.restartPatroni()
	case machineGone:
		p.destroy(n)
	case switchedOver:
		p.last = p.successor()
		p.switchoverAlone(p.last.name)
	case etcdSlow:
		time.Sleep(e.time) // the restore waits at a barrier
	case requorumKilled:
		p.begun.Signal(p.t, syscall.SIGKILL)
	}
}

// destroy switches a node off for good. If it is the primary, the rows that no replica has are excused.
func (p *play) destroy(n *node) {
	p.t.Helper()
	n.kill()
	p.gone = n
	if n != p.last {
		return
	}
	p.excused = p.writer.rows()
	for _, replica := range p.replicas() {
		if _, err := replica.sql("SELECT 1"); err == nil { // another event may have ended its PostgreSQL
			p.excused = missing(p.excused, replica.rows())
		}
	}
}
