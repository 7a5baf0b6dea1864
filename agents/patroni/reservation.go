package patroni

import (
	"errors"
	"slices"
	"syscall"

	"github.com/requorum/requorum/agents"
)

// This file decides the value of a reserved leader key. No node can take the key while it exists. If it is empty,
// Patroni sees no leader, and leaves the replication slots alone. DESIGN.md has the cases that need a placeholder.

// reservationFacts are what the plan knows about the safety of an empty leader key.
type reservationFacts struct {
	// Versions are those of Patroni that the nodes report, or had registered.
	Versions []string `json:"versions,omitempty"`
	// Strays are the nodes on which a replaced primary may run under a Patroni that has not seen the hold.
	Strays []string `json:"strays,omitempty"`
	// InPods reports that the keys are annotations of Kubernetes objects.
	InPods bool `json:"in_pods,omitempty"`
}

// gatherReservationFacts returns the facts for a baseline that has these answers already. stored is the restored state.
func (a *Scope) gatherReservationFacts(b baseline, stored *scope, answers []answer) *reservationFacts {
	facts := &reservationFacts{InPods: a.isInPods, Strays: b.findStrays(stored, answers)}
	for _, w := range answers {
		facts.Versions = append(facts.Versions, w.Patroni.Version)
	}
	for _, m := range stored.facts().Members {
		facts.Versions = append(facts.Versions, m.Version)
	}

	slices.Sort(facts.Versions)
	facts.Versions = slices.DeleteFunc(slices.Compact(facts.Versions), func(v string) bool { return v == "" })
	return facts
}

// findStrays returns reservationFacts.Strays. A Patroni that refuses connections is not among them, because it reads
// the keys before it serves or acts.
func (b baseline) findStrays(stored *scope, answers []answer) (strays []string) {
	placed := b.Silence
	if placed == nil {
		unread := make([]agents.PatroniNode, len(answers))
		placed = judgeSilence(answers, unread, stored, max(b.newestStored(), b.Furthest.Timeline))
	}

	last, _ := b.primary()
	answers, unasked := b.Gone.without(answers, b.withoutRetired(b.Unasked))
	for _, w := range answers {
		isOtherPrimary := w.err == nil && w.hasPrimaryData() && w.base != last.URL
		mayHang := w.err != nil && !errors.Is(w.err, syscall.ECONNREFUSED) && !b.isRetired(w.base)
		if isOtherPrimary || mayHang && !placed.isCurrent(w.base, b.Furthest) {
			strays = append(strays, w.label())
		}
	}

	isFormer := func(name string) bool { return slices.Contains(b.Former, name) }
	return append(strays, slices.DeleteFunc(unasked, isFormer)...)
}

// A placeholderCause is why an empty leader key would not protect the rows.
type placeholderCause string

const (
	emptyIsSafe     placeholderCause = ""
	freeInPods      placeholderCause = "pods"     // any node can take an empty annotation
	followsStray    placeholderCause = "failsafe" // without a leader, a node follows any primary that contacts it
	followsUpstream placeholderCause = "standby"  // before 3.1, it follows the upstream even during a pause
)

// findPlaceholderCause returns why a scope with these settings needs a placeholder. f is nil in the plans of earlier
// versions, which exclude nothing.
func (f *reservationFacts) findPlaceholderCause(settings config) placeholderCause {
	isOld := func(version string) bool { return isVersionBelow(version, 3, 1, 0) }
	switch {
	case f != nil && f.InPods:
		return freeInPods
	case settings.isOn(failsafeSetting) && (f == nil || len(f.Strays) > 0):
		return followsStray
	case settings.isStandby() && (f == nil || len(f.Versions) == 0 || slices.ContainsFunc(f.Versions, isOld)):
		return followsUpstream
	}
	return emptyIsSafe
}

// reservedFor returns the primary for which the restored leader key is reserved, or "" if no node may take it.
// isReserved is false if the key stays free. isUndecided is hold.Undecided.
func (b baseline) reservedFor(isUndecided bool, unreported []string) (primary string, isReserved bool) {
	if !isUndecided && b.Complete && len(unreported) == 0 && !slices.ContainsFunc(b.Agents, b.isBehind) {
		return "", false
	}

	last, isKnown := b.primary()
	isCurrent := isKnown && last.isPrimary() && last.Position.Timeline >= b.Then.Timeline && b.isElected(last)
	isInBackup := last.Name == b.Then.Leader && last.Position.Timeline == b.Then.Timeline
	if isCurrent && len(unreported) == 0 && (!isUndecided || isInBackup) {
		return last.Name, true
	}
	return "", true
}

// reserveLeader writes the leader key of a held scope with these settings, unless the key stays free.
func (t *scopeEdits) reserveLeader(known baseline, h hold, settings config) {
	value, isReserved := known.reservedFor(h.Undecided, t.opt.Baseline.Unreported)
	if !isReserved {
		return
	}

	isEarlierPlan := known.Reservation == nil // it must prepare the same database again
	if value == "" && (isEarlierPlan || known.Reservation.findPlaceholderCause(settings) != emptyIsSafe) {
		value = noNode
	}
	t.edits = slices.DeleteFunc(t.edits, func(e agents.Edit) bool { return e.Key == t.dir+"leader" })
	t.write("leader", []byte(value), "reserved, so that no primary takes it that was replaced and still runs")
}

// noLeader returns the value of a reserved leader key while no node may lead.
func (r *release) noLeader(s *scope, h hold) string {
	hasFoundStray := h.Split != "" && s.config.isOn(failsafeSetting)
	if r.isInPods || hasFoundStray || r.base.Reservation.findPlaceholderCause(s.config) != emptyIsSafe {
		return noNode
	}
	return ""
}

// isReservedForNoNode reports whether the leader key is reserved, and no node can take it.
func (s *scope) isReservedForNoNode() bool {
	return s.reserved != nil && (len(s.reserved.Value) == 0 || s.hasPlaceholder())
}

func (s *scope) hasPlaceholder() bool { return string(s.reserved.GetValue()) == noNode }

// correctReservation adds the change between an empty leader key and the placeholder to changes, if one is due.
func (r *release) correctReservation(changes []agents.Change, s *scope, h hold) []agents.Change {
	isChanged := slices.ContainsFunc(changes, func(c agents.Change) bool { return c.Key == s.dir+"leader" })
	if isChanged || !s.isReservedForNoNode() {
		return changes
	}
	return append(changes, s.reserveFor(r.noLeader(s, h))...)
}
