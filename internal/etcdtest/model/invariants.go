package model

import (
	"slices"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair"
)

// The invariants:
//
//  1. No acknowledged write that a readable copy has is given up without a question, and the stated loss is never too
//     small.
//  2. Hiding a fact never makes the verdict more confident.
//  3. A repair ends: healthy, or with a named task for a person.
//  4. There is no restore and no question where the facts show that a start or a replacement loses nothing.
//  5. A cluster that is called healthy with all stores present lacks no stored write, unless a person has given it up
//     while its store was there.

// givenUpIn returns the acknowledged writes that a remedy has given up: a cluster that it has opened lacks them, or
// they have left the data dirs.
func (w *World) givenUpIn(after *World) []write {
	leader, was := after.leader(), w.leader()
	if leader != nil && (was == nil || was.disk.cluster != leader.disk.cluster) {
		return after.lacks(w.readable())
	}
	return without(w.onDisks(), after.onDisks())
}

// onlyOn returns the acknowledged writes that only the disks of these members have.
func (w *World) onlyOn(names []string) []write {
	others := w.clone()
	others.members = slices.DeleteFunc(others.members, func(m *member) bool { return slices.Contains(names, m.name) })
	return without(w.onDisks(), others.onDisks())
}

// hidesFork reports whether a disk has reached the revision of the backup by other writes.
func (w *World) hidesFork() bool {
	return w.isStoreKnown() && slices.ContainsFunc(w.members, func(m *member) bool {
		backup := w.backup()
		reaches := m.disk != nil && m.disk.cluster == backup.cluster && m.disk.revision() >= backup.revision()
		return reaches && len(without(backup.writes(), m.disk.writes())) > 0
	})
}

func losesNothing(c diagnosis.Cause) bool {
	return c.Remedy != nil && (c.Remedy.Loses == diagnosis.NoLoss || c.Remedy.Loses == diagnosis.NoLossOfDisks)
}

// checkLoss checks invariant 1 after a remedy.
func (p *Play) checkLoss(before *World, c diagnosis.Cause) {
	w := p.World
	excused := p.waived

	// Such a start reopens a history that has served before, and leaves the backup as it is. Invariant 5 demands that
	// the comparison after the start finds the writes of the backup.
	if c.Remedy.Action == diagnosis.StartMembers && before.hidesFork() {
		excused = slices.Concat(excused, w.backup().writes())
		if before.leader() == nil && c.Remedy.Loses == diagnosis.NoLoss {
			p.violate(1, "nothing is said to be lost, although the disks lack writes of the backup")
		}
	}
	if lost := without(before.givenUpIn(w), excused); len(lost) > 0 && !p.isAsked {
		p.violate(1, "the writes %v are given up without a question", lost)
	}
	if p.isAsked && before.isStoreKnown() {
		inQuestion := before.givenUpIn(w)
		p.dropped = append(p.dropped, without(inQuestion, without(inQuestion, before.backup().writes()))...)
	}
	if before.leader() != nil || w.leader() == nil {
		return
	}
	if before.queued != nil && len(w.lacks(before.queued.writes())) > 0 && !p.isAsked && len(before.onDisks()) > 0 {
		p.violate(1, "the queue knows later writes, and there was no question")
	}
	isStated := c.Remedy.Loses != "" && !losesNothing(c) || p.isAsked || len(p.gone) > 0
	if lost := w.lacks(before.acknowledged); len(lost) > 0 && !isStated && !before.hasLiar {
		p.violate(1, "the writes %v are lost, and the stated loss is %q", lost, c.Remedy.Loses)
	}
	isAnyUnseen := before.isAnyStoreUnseen() ||
		slices.ContainsFunc(before.members, func(m *member) bool { return m.isGone })
	if isAnyUnseen && losesNothing(c) {
		p.violate(1, "nothing is said to be lost, although a copy is unseen")
	}
	if before.store == StoreNone || before.isStoreKnown() {
		w.acknowledged = without(w.acknowledged, w.lacks(before.acknowledged)) // what is given up is not missed again
	}
}

// checkVerdict checks the invariants 1 and 5 at the end of a repair.
func (p *Play) checkVerdict(result repair.Result) {
	w := p.World
	if result.Verdict() != diagnosis.Healthy {
		return
	}
	isOutside := func(m *member) bool { return !m.serves || m.disk.cluster != w.leader().disk.cluster }
	forgotten := without(w.lacks(w.stored.writes()), p.dropped)
	switch {
	case slices.ContainsFunc(w.members, isOutside):
		p.violate(1, "it is called healthy, and a member does not serve")
	case w.isAnyStoreUnseen(), len(w.absent.lines) > 0:
		p.violate(1, "it is called healthy, although the store is unseen")
	case len(w.lacks(w.readable())) > 0:
		p.violate(1, "it is called healthy, and lacks the writes %v", w.lacks(w.readable()))
	case len(forgotten) > 0:
		p.violate(5, "it is called healthy, and lacks the stored writes %v", forgotten)
	}
}

// checkHiding checks invariant 2: it hides the stores, the hosts, each disk, and the entries of the best log.
func (p *Play) checkHiding(f diagnosis.Facts) {
	hide := map[string]func(*diagnosis.Facts){
		"the stores": func(f *diagnosis.Facts) {
			f.Stores, f.WentBack, f.Missed = history.HoldingsSummary{Unseen: []string{"store main does not answer"}}, nil, nil
			for i := range f.Members {
				f.Members[i].Disk.Stored = 0
			}
		},
		"the hosts": func(f *diagnosis.Facts) {
			f.Hosts = diagnosis.Hosts{Access: diagnosis.HostsFail}
			for i := range f.Members {
				f.Members[i].Machine, f.Members[i].Disk = nil, diagnosis.Disk{}
			}
		},
		"the entries": func(f *diagnosis.Facts) {
			for i := range f.Members {
				f.Members[i].Disk.Entries = nil
			}
		},
	}
	for i, m := range f.Members {
		hide["the disk of "+m.Name] = func(f *diagnosis.Facts) { f.Members[i].Disk = diagnosis.Disk{} }
	}
	whole := diagnosis.Find(f)
	for what, hide := range hide {
		less := f
		less.Members = slices.Clone(f.Members)
		hide(&less)
		part := diagnosis.Find(less)
		if part.Verdict() == diagnosis.Healthy && whole.Verdict() != diagnosis.Healthy {
			p.violate(2, "without %s, it is called healthy", what)
		}
		for _, c := range part.Causes {
			isSame := func(o diagnosis.Cause) bool {
				return losesNothing(o) && len(slices.DeleteFunc(slices.Clone(c.Members), func(name string) bool {
					return slices.Contains(o.Members, name)
				})) == 0
			}
			if losesNothing(c) && !slices.ContainsFunc(whole.Causes, isSame) {
				p.violate(2, "without %s, a start of %v is said to lose nothing", what, c.Members)
			}
		}
	}
}

// checkEnd checks invariant 3 at the end of a repair, and reports whether it holds.
func (p *Play) checkEnd(result repair.Result) bool {
	isTask := func(c message.Choice) bool { return c.First != "" || c.If != "" }
	isUnseen := func(m *member) bool { return m.isGone || m.isRefusing() }
	namesTask := false
	for _, c := range result.Causes {
		p.tell("left: %s: %s", c.Kind, c.What)
		namesTask = namesTask || slices.ContainsFunc(c.Choices(), isTask)
		if c.Kind == diagnosis.Unknown && !slices.ContainsFunc(p.World.members, isUnseen) {
			p.violate(3, "a cause is unknown, although all was read")
			return false
		}
	}
	if len(result.Causes) > 0 && !namesTask {
		p.violate(3, "it ends without a task")
		return false
	}
	return true
}

// checkEconomy checks invariant 4, and that a refusal leads to no change.
func (p *Play) checkEconomy(d diagnosis.Diagnosis, known repair.Known) {
	w := p.World
	isRefused := slices.ContainsFunc(w.members, (*member).isRefusing)
	for _, c := range d.Causes {
		switch {
		case c.Remedy == nil, w.unfinished != nil, c.Kind == diagnosis.MissingWrites:
		case c.Kind != diagnosis.Stopped && isRefused:
			p.violate(4, "%s is proposed while a member refuses the login", c.Remedy.Command())
		case c.Remedy.Condition == "" && c.Remedy.Action != diagnosis.Restore:
		case w.leader() == nil && w.canStartWithoutLoss(known):
			p.violate(4, "a start loses nothing, and the remedy is %s %s", c.Remedy.Choice().Intro(), c.Remedy.Command())
		case w.leader() != nil && w.canRejoinWithoutLoss(c):
			p.violate(4, "a replacement loses nothing, and the remedy is %s %s", c.Remedy.Choice().Intro(), c.Remedy.Command())
		}
	}
}

// mayBeAcknowledged returns the writes of a disk, without a last one that enough logs prove to be overruled.
func (w *World) mayBeAcknowledged(d *disk) []write {
	denials := w.membersWith(func(m *member) bool {
		isLater := !m.isGone && m.disk != nil && m.disk.cluster == d.cluster && m.disk.since == d.since &&
			m.disk.term() > d.term()
		return isLater && (w.leader() == nil || len(w.lacks(m.disk.writes())) == 0) // only the best log is searched
	})
	if len(d.voters)-len(denials) < history.Majority(len(d.voters)) {
		return d.writesUpTo(d.commit)
	}
	return d.writes()
}

// canStartWithoutLoss reports whether the world shows that some members can be started, so that whoever wins the
// election has every acknowledged write. It tries every set of members.
func (w *World) canStartWithoutLoss(known repair.Known) bool {
	cluster := w.history[len(w.history)-1]
	witnesses := w.membersWith(func(m *member) bool {
		return !m.isGone && m.disk != nil && m.disk.cluster == cluster && m.disk.since > 0
	})
	isUnread := func(m *member) bool { return m.isGone && !slices.Contains(known.Gone, m.name) }
	areStoresWitness := w.isStoreKnown() && !w.isAnyStoreUnseen() && w.backup().cluster == cluster
	isUnconfirmed := !areStoresWitness && slices.ContainsFunc(w.members, isUnread)
	if len(witnesses) == 0 || isUnconfirmed {
		return false
	}
	if voters := len(witnesses[0].disk.voters); voters-len(witnesses) >= history.Majority(voters) {
		return false
	}
	wanted := w.readable()
	for _, m := range witnesses {
		wanted = append(wanted, w.mayBeAcknowledged(m.disk)...)
	}
	if w.queued != nil {
		wanted = append(wanted, w.queued.writes()...)
		// The queue has only revisions, and the database of a member that runs without a quorum cannot be read.
		showsRevision := func(m *member) bool { return !m.runs && len(without(wanted, m.disk.writes())) == 0 }
		if !slices.ContainsFunc(witnesses, showsRevision) {
			return false
		}
	}
	startable := slices.DeleteFunc(slices.Clone(witnesses), func(m *member) bool {
		_, isTried := known.Started[m.name]
		return m.runs || m.isBlocked || m.disk.isDamaged || isTried || m.lastEnd != nil // an earlier repair has tried
	})
	for set := 1; set < 1<<len(startable); set++ {
		members := w.runningIn(cluster)
		for i, m := range startable {
			if set>>i&1 == 1 {
				members = append(members, m)
			}
		}
		winners := electable(members)
		lacks := func(m *member) bool { return len(without(wanted, m.disk.writes())) > 0 }
		if len(winners) > 0 && !slices.ContainsFunc(winners, lacks) {
			return true
		}
	}
	return false
}

// canRejoinWithoutLoss reports whether a cause is about members of the cluster that serves, and the world shows that
// the cluster has all their writes, and those of the stores.
func (w *World) canRejoinWithoutLoss(c diagnosis.Cause) bool {
	leader := w.leader().disk
	lacksStoredWrites := w.isStoreKnown() && len(w.lacks(w.backup().writes())) > 0
	if len(c.Members) == 0 || lacksStoredWrites {
		return w.isStoreKnown() && w.backup().cluster == leader.cluster && len(w.lacks(w.readable())) == 0
	}
	m := w.member(c.Members[0])
	isKnownCause := !m.dies || m.deathLine != nil
	isOwn := m.disk == nil || m.disk.cluster == leader.cluster && len(w.lacks(w.mayBeAcknowledged(m.disk))) == 0
	return slices.Contains(leader.voters, m.name) && !m.isGone && isKnownCause && isOwn
}
