package patroni

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
)

// This file names the replication slots that a placeholder in the leader key endangers, and those that it has cost.

const droppedSlots = "physical slots that have an xmin (hot_standby_feedback), and logical slots with failover=true"

// A slotRisk is what the plan knows of the slots of the nodes that may lead, if the hold needs a placeholder.
type slotRisk struct {
	Cause placeholderCause `json:"cause"`
	Names []string         `json:"names,omitempty"` // from disks, or else from the keys
	// Disks has agents.PatroniNode.Slots of the nodes whose disks were read, by URL.
	Disks map[string]map[string]time.Time `json:"disks,omitempty"`
}

// ignoresPlaceholder reports whether a version of Patroni treats slots alike with and without a leader.
func ignoresPlaceholder(version string) bool { return isVersionBelow(version, 4, 0, 5) }

// assessSlots returns baseline.SlotRisk. disks are in the order of answers, and nil if none was read yet.
func (a *Scope) assessSlots(ctx context.Context, b baseline, stored *scope, answers []answer,
	disks []agents.PatroniNode, read machineReader,
) *slotRisk {
	facts := b.Reservation
	primary, isReserved := b.reservedFor(b.Earlier != nil && b.Earlier.isOpen(), b.findUnreported(answers))
	mayDrop := len(facts.Versions) == 0 ||
		slices.ContainsFunc(facts.Versions, func(v string) bool { return !ignoresPlaceholder(v) })
	if !isReserved || primary != "" || b.Unused || !mayDrop {
		return nil
	}

	cause := facts.findPlaceholderCause(b.settings)
	mayBeInFailsafe := !b.Remembers && len(facts.Strays) > 0 // since the backup
	if disks == nil && (cause != emptyIsSafe || mayBeInFailsafe) {
		answers = slices.DeleteFunc(slices.Clone(answers), func(w answer) bool { return w.err != nil })
		disks = a.readSilentDisks(ctx, answers, read)
	}
	for _, d := range disks {
		if cause == emptyIsSafe && !b.Remembers {
			cause = facts.findPlaceholderCause(parseConfig(d.Config))
		}
	}
	if cause == emptyIsSafe {
		return nil
	}

	risk := b.findSlotRisk(stored, answers, disks)
	risk.Cause = cause
	return risk
}

// warnOfSlots returns the plan's warning about the slots at risk, or nil.
func (b baseline) warnOfSlots() []string {
	if b.SlotRisk == nil || len(b.SlotRisk.Names) == 0 {
		return nil
	}
	return []string{"These replication slots are at risk: " + b.SlotRisk.String() + ". To protect the rows, the hold " +
		"writes a name into the leader key, because " + b.Reservation.describe(b.SlotRisk.Cause) + ". On a demoted " +
		"primary, Patroni then drops " + droppedSlots}
}

// findSlotRisk returns the slots of the last primary, or those of all nodes if the last primary is unknown.
func (b baseline) findSlotRisk(stored *scope, answers []answer, disks []agents.PatroniNode) *slotRisk {
	risk := &slotRisk{Disks: map[string]map[string]time.Time{}}
	last, isKnown := b.primary()
	for i, w := range answers {
		switch d := disks[i]; {
		case isKnown && w.base != last.URL:
		case d.Slotless || len(d.Slots) > 0:
			risk.Disks[w.base] = d.Slots
			risk.Names = slices.AppendSeq(risk.Names, maps.Keys(d.Slots))
		default:
			risk.Names = append(risk.Names, slotsIn(parseConfig(stored.value("status")), b.settings)...)
		}
	}
	slices.Sort(risk.Names)
	risk.Names = slices.Compact(risk.Names)
	return risk
}

// slotsIn returns the names of the slots in the values of the keys status and config.
func slotsIn(values ...config) (names []string) {
	for _, value := range values {
		var slots map[string]json.RawMessage
		_ = json.Unmarshal(value["slots"], &slots) // any other value names no slot
		names = slices.AppendSeq(names, maps.Keys(slots))
	}
	return names
}

func (r *slotRisk) String() string { return message.SafeLine(strings.Join(r.Names, ", ")) }

func (f *reservationFacts) describe(cause placeholderCause) string {
	switch cause {
	case freeInPods:
		return "in Kubernetes, any pod can take an empty one"
	case followsStray:
		return "failsafe mode is on, and a replaced primary may still run on " + strings.Join(f.Strays, ", ") +
			" (to avoid this, stop Patroni there, or name a lost machine with --gone)"
	default:
		return "a standby cluster may run a Patroni before 3.1"
	}
}

// checkSlots compares the slots of the leader with those before the hold. It returns nil until a node leads, and if no
// placeholder can have cost a slot.
func (p *proof) checkSlots(ctx context.Context, s *sample) *agents.Check {
	r, leader := p.release, s.names[string(s.scope.value("leader"))]
	hadPlaceholder := r.hadPlaceholder || !r.wasHeld && p.base.SlotRisk != nil
	if !r.ended || !leader.lock.holds || !hadPlaceholder || ignoresPlaceholder(leader.Patroni.Version) {
		return nil
	}

	hasKeptRunning := r.primary != "" && r.last.Released == "" && p.base.node(leader.base).isPrimary()
	if hasKeptRunning {
		return nil
	}
	return p.base.SlotRisk.compare(leader, r.readNode(ctx, leader))
}

// compare returns the check that the leader, which has this disk now, has lost no slot. Patroni creates a dropped slot
// again, so the time of its creation decides. r is nil if the plan has foreseen no risk.
func (r *slotRisk) compare(leader answer, now agents.PatroniNode) *agents.Check {
	if r == nil {
		r = &slotRisk{}
	}
	before, wasRead := r.Disks[leader.base]
	isComparable := wasRead && (now.Slotless || len(now.Slots) > 0 || len(before) == 0)

	var lost slotRisk
	for _, name := range slices.Sorted(maps.Keys(before)) {
		switch created, exists := now.Slots[name]; {
		case exists && (created.IsZero() || before[name].IsZero()):
			isComparable = false
		case !created.Equal(before[name]) || !exists:
			lost.Names = append(lost.Names, name)
		}
	}

	c := &agents.Check{Name: "replication slots stayed"}
	switch {
	case !isComparable:
		c.Detail = "unknown: the leader key had a name during the hold, so Patroni may have dropped " + droppedSlots +
			" on " + leader.label() + ". Check the consumers of its slots"
		if len(r.Names) > 0 {
			c.Detail += ": " + r.String()
		}
	case len(lost.Names) > 0:
		c.Detail = "Patroni has dropped these slots on " + leader.label() + ": " + lost.String() + ". A slot that it " +
			"has created again lacks the earlier WAL, so check each consumer"
	default:
		c.OK, c.Detail = true, "the disk of "+leader.label()+" has every slot that it had before"
	}
	return c
}
