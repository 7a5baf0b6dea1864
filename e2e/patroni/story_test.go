package patroni

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// A story is a disaster that a seed has drawn. A change of draw gives every seed another story.
type story struct {
	nodes       int
	failsafe    bool
	synchronous string // the value of synchronous_mode
	moved       bool   // a switchover follows the backup
	lagging     int    // how many replicas
	frozen      bool   // they lag because their WAL receivers are stopped, not because they are shut out
	patient     bool   // wal_sender_timeout has its default of a minute
	loss        loss
	delay       time.Duration // from the loss until the restore
	early       bool          // after a power failure, the replicas are switched on before the restore
	late        time.Duration // after a power failure, the primary is switched on so long after etcd has opened
	events      []event       // in the order of their steps

	defaultTimers bool // Patroni has its own timers, which are too slow for a seed
}

// A loss is what happens to etcd.
type loss string

const (
	disksLost    loss = "disks lost"
	quorumLost   loss = "quorum lost"
	powerFailure loss = "power failure"
	healthy      loss = "healthy etcd replaced"
)

// An action is what an event does.
type action string

const (
	postgresKilled    action = "PostgreSQL killed"
	postgresRestarted action = "PostgreSQL restarted"
	patroniKilled     action = "Patroni killed"
	patroniRestarted  action = "Patroni restarted"
	machineGone       action = "machine gone for good"
	switchedOver      action = "switchover"
	etcdSlow          action = "slow etcd"
	requorumKilled    action = "requorum killed"
)

// An event is an action at a step.
type event struct {
	action    action
	step      step
	onPrimary bool          // for an action on a node; otherwise it hits a replica
	replica   int           // which one
	time      time.Duration // how long etcd is slow, or how long after it has opened the event happens
}

func (e event) hitsNode() bool {
	return e.action != switchedOver && e.action != etcdSlow && e.action != requorumKilled
}

func (e event) String() string {
	text := string(e.action)
	switch {
	case e.hitsNode() && e.onPrimary:
		text = "primary's " + text
	case e.hitsNode():
		text = fmt.Sprintf("replica %d's %s", e.replica+1, text)
	}
	if e.time > 0 {
		text += " " + e.time.String()
	}
	return text + " " + e.step.String()
}

func (s story) String() string {
	parts := []string{fmt.Sprintf("%d nodes", s.nodes)}
	add := func(applies bool, text string) {
		if applies {
			parts = append(parts, text)
		}
	}
	add(s.failsafe, "failsafe")
	add(s.synchronous == "true", "synchronous")
	add(s.synchronous == "quorum", "quorum")
	add(s.moved, "old leader in the backup")
	add(s.lagging > 0 && s.frozen, fmt.Sprintf("%d frozen", s.lagging))
	add(s.lagging > 0 && !s.frozen, fmt.Sprintf("%d shut out", s.lagging))
	add(s.patient, "default wal_sender_timeout")
	text := strings.Join(parts, ", ")
	parts = []string{string(s.loss)}
	add(s.loss != healthy, "restore after "+s.delay.String())
	add(s.early, "replicas back first")
	add(s.loss == powerFailure, "primary back "+s.late.String()+" after etcd")
	text += "; " + strings.Join(parts, ", ")
	for _, e := range s.events {
		text += "; " + e.String()
	}
	return text
}

// pick returns one of the values. A value that is given twice is twice as likely.
func pick[T any](rnd *rand.Rand, values ...T) T { return values[rnd.IntN(len(values))] }

// between returns whole seconds from least to most.
func between(rnd *rand.Rand, least, most int) time.Duration {
	return time.Duration(least+rnd.IntN(most-least+1)) * time.Second
}

// draw returns the story of a seed.
func draw(seed uint64) story {
	rnd := rand.New(rand.NewPCG(seed, seed))
	s := story{
		nodes:       pick(rnd, 2, 3),
		failsafe:    pick(rnd, false, false, true),
		synchronous: pick(rnd, "false", "false", "false", "false", "true", "quorum"),
		moved:       pick(rnd, false, false, true),
		loss:        pick(rnd, disksLost, disksLost, quorumLost, powerFailure, healthy),
	}
	s.lagging = pick(rnd, 0, 1, 1, s.nodes-1, s.nodes-1, s.nodes-1)
	s.frozen = s.lagging > 0 && pick(rnd, false, true)
	// A frozen synchronous standby stops all writes until the timeout.
	s.patient = s.frozen && s.synchronous == "false" && pick(rnd, false, false, true)
	if s.loss != healthy {
		s.delay = between(rnd, 0, pick(rnd, 3, 3, 5, 10, 10, 20, 30, 90))
	}
	if s.loss == powerFailure {
		s.early, s.late = pick(rnd, false, true), between(rnd, 0, 15)
	}
	count := pick(rnd, 1, 2)
	for range 1000 {
		if e := s.drawEvent(rnd); len(s.events) < count && s.allows(e) {
			s.events = append(s.events, e)
		}
	}
	slices.SortStableFunc(s.events, func(a, b event) int {
		return cmp.Or(cmp.Compare(a.step, b.step), cmp.Compare(a.time, b.time))
	})
	return s
}

// drawEvent returns an event that the story may not allow.
func (s story) drawEvent(rnd *rand.Rand) event {
	e := event{
		action: pick(rnd, postgresKilled, postgresKilled, postgresRestarted, patroniKilled, patroniRestarted,
			machineGone, switchedOver, etcdSlow, requorumKilled, requorumKilled),
		onPrimary: pick(rnd, false, true, true),
		replica:   rnd.IntN(s.nodes - 1),
		step:      pick(rnd, inOutage, planned, stopped, starting, opened, opened),
	}
	switch {
	case e.action == machineGone:
		e.step = inOutage
	case e.action == switchedOver && s.loss == healthy:
		e.step = planned
	case e.action == switchedOver:
		e.step = beforeLoss
	case e.action == etcdSlow:
		e.step, e.time = pick(rnd, stopped, starting), between(rnd, 8, 25)
	case e.step == opened:
		e.time = between(rnd, 0, 8)
	}
	if s.loss == powerFailure && e.step == opened && e.hitsNode() && e.onPrimary {
		e.time += s.late + 2*time.Second
	}
	return e
}

// allows reports whether an event can happen in the story, and is free of losses that are Patroni's own: while etcd
// serves and the scope is not held, Patroni may promote a replica that lags if the primary gives up its lock.
func (s story) allows(e event) bool {
	etcdServes := e.step == opened || s.loss == healthy && e.step <= planned
	switch {
	case s.has(e.action), e.step == stopped && s.loss != healthy && s.loss != quorumLost:
		return false
	case e.action == requorumKilled:
		return e.step >= planned
	case e.action == switchedOver:
		return s.lagging < s.nodes-1 && !s.patient && !s.has(machineGone)
	case e.action == machineGone:
		return !s.has(switchedOver) && !(e.onPrimary && etcdServes)
	case !e.hitsNode():
		return true
	case s.loss == powerFailure && e.step != opened:
		return false // PostgreSQL does not run, and Patroni has no state
	}
	return !e.onPrimary || !etcdServes || e.action == postgresKilled || e.action == patroniKilled
}

func (s story) has(a action) bool {
	return slices.ContainsFunc(s.events, func(e event) bool { return e.action == a })
}

// A few hundred seeds contain every kind of loss, every action and every step.
func TestStoriesCoverEverything(t *testing.T) {
	t.Parallel()
	seen := map[any]bool{}
	for seed := range uint64(300) {
		s := draw(seed)
		if n := len(s.events); n < 1 || n > 2 || s.delay > 90*time.Second || s.String() != draw(seed).String() {
			t.Errorf("seed %d: %s, and again: %s", seed, s, draw(seed))
		}
		seen[s.loss] = true
		for _, e := range s.events {
			seen[e.action], seen[e.step] = true, true
		}
	}
	for _, want := range []any{disksLost, quorumLost, powerFailure, healthy, postgresKilled, postgresRestarted,
		patroniKilled, patroniRestarted, machineGone, switchedOver, etcdSlow, requorumKilled, beforeLoss, inOutage,
		planned, stopped, starting, opened} {
		if !seen[want] {
			t.Errorf("no story has %q", want)
		}
	}
}
