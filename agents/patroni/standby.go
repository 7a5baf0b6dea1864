package patroni

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
)

// This file is about standby clusters, which follow a primary elsewhere. Only the settings make a scope one, and a
// switch of sites may have changed them since the backup.

// endStandby ends the hold of a standby cluster, which any node may lead, unless one of them may have been a primary.
func (r *release) endStandby(s *sample, h hold, nodes []contender) ([]agents.Change, string) {
	var missing []string
	for _, n := range nodes {
		if n.err != nil || n.isGone() {
			missing = append(missing, n.label)
		}
	}
	doubt, accepted := "", r.givesUp && s.at.Sub(r.done.HealthyAt) >= r.wait
	mayHaveLed := func(w answer) bool { // a promotion begins a timeline
		timeline := cmp.Or(w.Timeline, r.about(w.base).onDisk)
		return (w.lsn() == 0 || w.endsOwnWAL()) && (timeline == 0 || timeline > max(1, r.base.Then.Timeline))
	}
	switch i := slices.IndexFunc(nodes, func(n contender) bool { return n.evidence >= primaryData }); {
	case i >= 0: // a flag from the start of the run was meant for lost nodes
		doubt, accepted = nodes[i].label+" was a primary and would be rewound", accepted && r.done.Later != nil
	case len(missing) > 0:
		doubt = strings.Join(missing, ", ") + " may have been a primary since: start what is down"
	case r.mayHaveOldSettings(s) && slices.ContainsFunc(s.answers, mayHaveLed):
		doubt = "they may be outdated"
	}
	if doubt != "" && !accepted {
		return nil, fmt.Sprintf("the settings are those of a standby cluster, but %s. If the scope has been promoted: "+
			"`patronictl edit-config %s --set standby_cluster=null`. If it still follows a primary elsewhere, "+
			"--accept-unverified %s gives up the rows that this primary lacks", doubt, ctlWord(r.dir), s.scope.word())
	}
	r.mayBeNoStandby = doubt != ""
	return s.scope.endHold(h, 0), "it is a standby cluster"
}

// noticeStandbys reads the timelines of the nodes of a standby cluster that the pause keeps down.
func (r *release) noticeStandbys(ctx context.Context, s *sample) {
	for _, w := range s.answers {
		if m := r.about(w.base); s.scope.config.isStandby() && w.err == nil && !m.answered && w.Timeline+m.onDisk == 0 {
			m.onDisk = r.readNode(ctx, w).Timeline
		}
	}
}

// mayHaveOldSettings reports whether the nodes may have had newer settings. The plan protects the slots then.
func (r *release) mayHaveOldSettings(s *sample) bool {
	return r.done.KeysInDoubt || protectsSlots(withoutHold(s.scope.value("config")))
}

// adviseStandby returns a sentence if a node may have its timeline from a primary elsewhere, or "".
func (r *release) adviseStandby(s *sample, n *contender) string {
	if n == nil || n.evidence >= primaryData || n.Position.Timeline == r.base.Then.Timeline || !r.mayHaveOldSettings(s) {
		return ""
	}
	return "If the scope has become a standby cluster since the backup, FIRST put standby_cluster back with " +
		"`patronictl edit-config " + ctlWord(r.dir) + "`, or both sites will accept writes. "
}
