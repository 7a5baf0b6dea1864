package model

import (
	"context"
	"fmt"
	"slices"
)

// An Event happens after a repair.
type Event struct {
	name string
	// happen reports whether the event was possible.
	happen func(*World) bool
}

// The events beside [Outage].
var (
	// StoreReturns brings back the store that was away, or was not mounted.
	StoreReturns = Event{"the store returns", (*World).returnStore}
	// Backup is a scheduled backup, and one more batch of writes after it.
	Backup = Event{"a backup is taken", (*World).takeBackup}
)

// LaterValues are the values that [Outage] takes.
var LaterValues = []Value{Serving, Current, Wiped, Empty, Damaged}

// Outage returns a further outage, with a value for each member.
func Outage(values ...Value) Event {
	return Event{fmt.Sprintf("a second outage: %q", values), func(w *World) bool { return w.breakMembers(values) }}
}

// Continue lets events happen, and then repairs again. It skips those that are impossible.
func (p *Play) Continue(ctx context.Context, events ...Event) {
	hasChanged := false
	for _, e := range events {
		if e.happen(p.World) {
			p.tell("%s", e.name)
			hasChanged = true
		}
	}

	if hasChanged {
		p.Finish(ctx)
	}
}

func (w *World) returnStore() bool {
	if len(w.absent.lines) == 0 {
		return false
	}

	if w.isSecondAway {
		w.stored = w.stored.with(w.absent.lines[0], w.absent.newest())
	} else {
		w.stored = w.absent // this hides what was written to the mount point
	}
	w.store, w.absent, w.isSecondAway, w.queued = StoreCurrent, archive{}, false, nil
	w.isBelowMountPoint = false
	return true
}

func (w *World) takeBackup() bool {
	if !w.isWhole() || !w.isStoreKnown() || w.isSeenToGoBack() {
		return false
	}

	data := w.leader().disk.clone()
	w.stored = w.stored.with(unrecordedLine(data.cluster), data)

	w.writes++
	w.commit(w.writes)
	return true
}

// isWhole reports whether all members serve the newest cluster, and no run is unfinished.
func (w *World) isWhole() bool {
	newest := w.history[len(w.history)-1]
	isOutside := func(m *member) bool { return !m.serves || m.disk.cluster != newest }
	return w.unfinished == nil && !slices.ContainsFunc(w.members, isOutside)
}

// commit lets the cluster that serves acknowledge writes.
func (w *World) commit(writes ...write) {
	for _, m := range w.runningIn(w.leader().disk.cluster) {
		m.disk = m.disk.with(m.disk.term(), writes...)
	}
	w.acknowledged = append(w.acknowledged, writes...)
}

// breakMembers gives each member one of [LaterValues]. It does nothing and returns false unless the cluster is whole.
func (w *World) breakMembers(values []Value) bool {
	if !w.isWhole() {
		return false
	}

	// The first repair has answered for the writes that the cluster lacks.
	w.acknowledged = without(w.acknowledged, w.lacks(w.acknowledged))

	for i, m := range w.members {
		m.stop()
		m.runs = values[i] == Serving || values[i] == Empty

		switch values[i] {
		case Wiped:
			m.disk = nil
		case Empty:
			m.disk = found("first", m.disk.voters, nil)
		case Damaged:
			m.disk.isDamaged = true
		}
	}
	w.settle()
	return true
}
