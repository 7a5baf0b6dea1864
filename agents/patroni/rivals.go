package patroni

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/sys/patience"
)

// This file finds nodes with histories that exclude each other. Only a person knows which of them the clients used.

// findRivals returns the nodes that answer, and may have rows that they lose if they follow the candidate. Positions
// order only one history, so a later timeline counts only if something shows that Patroni has begun it.
func findRivals(candidate contender, nodes []contender, then promotion) (rivals []contender) {
	at := candidate.Position
	others := slices.DeleteFunc(slices.Clone(nodes), func(n contender) bool { return n.label == candidate.label })
	hasAllRows := !slices.ContainsFunc(others, func(n contender) bool { // as after a switchover
		return !n.tells() || n.lastSeen.Timeline != at.Timeline-1 || n.lastSeen.LSN > candidate.fork
	})
	isElected := candidate.chosen || hasAllRows || isConfirmed(candidate.nodeState, then) ||
		slices.ContainsFunc(others, func(n contender) bool {
			// It has followed, or has stopped for a switchover.
			return n.lastSeen.isKnown() && n.lastSeen.Timeline == at.Timeline ||
				n.HandedOver && n.evidence > noEvidence && n.lastSeen.Timeline == at.Timeline-1 &&
					(candidate.fork == 0 || n.lastSeen.LSN <= candidate.fork)
		})
	// It was started without standby.signal, or has missed a promotion.
	isSecond := candidate.evidence >= primaryData && at.Timeline == then.Timeline && then.Leader != "" &&
		then.Leader != candidate.Name
	for _, n := range others {
		isRival := false
		switch {
		case !n.Position.isKnown() || n.Position.Timeline > at.Timeline:
		case n.isGone() && n.Position == at: // a clone of the candidate, even if a node of its name has led
		case n.Position.Timeline < at.Timeline:
			hasLed := candidate.Name == then.Leader && n.Position.Timeline <= then.Timeline && n.evidence < primaryData
			isRival = !isElected && !hasLed || n.undecided && !candidate.chosen && !hasAllRows
		case candidate.evidence != proven: // a timeline has one primary, which no replica outruns
			isRival = n.evidence >= ledTimeline || isSecond || at.less(n.Position)
		}
		if isRival {
			rivals = append(rivals, n)
		}
	}
	return rivals
}

// isConfirmed reports whether etcd has known the timeline of a primary, or all nodes accept it in failsafe mode.
func isConfirmed(n nodeState, then promotion) bool {
	return n.Position.Timeline <= then.Timeline || n.Failsafe
}

// isElected reports whether the answers before etcd opened show that Patroni has promoted a primary.
func (b baseline) isElected(primary nodeState) bool {
	return isConfirmed(primary, b.Then) || slices.ContainsFunc(b.Agents, func(n nodeState) bool {
		return n.URL != primary.URL && n.Position.Timeline == primary.Position.Timeline
	})
}

// noticeOtherLeader withdraws all proofs if a node that was not released has led in the new etcd, as after a failover
// or a switchover while no process ended the hold. A leader replaces the unreachable position, and the name in sync.
func (r *release) noticeOtherLeader(s *scope, h *hold) {
	if s.keys["leader"] != nil || !r.base.Holds {
		return
	}
	at, _ := optime(s.value("status"))
	sync, _ := parseSync(s.value("sync"))
	if h.Released == "" && at != unreachable && !h.Rewritten || h.Released != "" && sync.Leader != h.Released {
		h.Overtaken, h.Released, h.GivenUp, h.Seen = true, "", "", nil
	}
	if !h.Overtaken || h.Released != "" {
		return
	}
	if last := lastPromotion(s.history()); last.Timeline > r.base.Then.Timeline {
		r.base.Then = last
	}
	for i := range r.base.Agents {
		r.base.Agents[i].Led, r.base.Agents[i].Seen = "", 0
	}
	for _, m := range r.memories {
		m.evidence = min(m.evidence, primaryData)
	}
}

// noticePromotion withdraws the proof of a primary that Patroni has not elected: an earlier hold had not accepted it,
// or its disk shows that it was promoted after it last saw etcd.
func (r *release) noticePromotion(ctx context.Context, s *sample, h hold) {
	if r.examined || h.Released != "" {
		return
	}
	for _, n := range r.base.Agents {
		k := slices.IndexFunc(s.answers, func(w answer) bool { return w.base == n.URL })
		if n.Led == "" || k < 0 || r.base.Then == (promotion{Timeline: n.Position.Timeline, Leader: n.Name}) {
			continue
		}
		if h.Undecided || !r.base.isElected(n) && r.readNode(ctx, s.answers[k]).Promoted.Unix() > n.Seen+1 {
			r.record(n.URL, finding{Promoted: true})
		}
	}
}

// noticeForks reads where the timelines in doubt have begun, while a node is on an earlier one.
func (r *release) noticeForks(ctx context.Context, s *sample, h hold) {
	for _, w := range s.answers {
		isEarlier := func(o answer) bool { return o.Timeline > 0 && o.Timeline < w.Timeline }
		m := r.about(w.base)
		if !m.forkRead && (h.Undecided || w.Timeline > r.base.Then.Timeline && m.evidence != proven) &&
			slices.ContainsFunc(s.answers, isEarlier) && s.scope.keys["leader"] == nil {
			m.forkRead = true
			if fork := (position{w.Timeline, r.readNode(ctx, w).Forks[w.Timeline]}); fork.isKnown() {
				r.record(w.base, finding{Fork: fork})
			}
		}
	}
}

// adviseChoice returns how to choose between a candidate and its rivals.
func adviseChoice(candidate contender, rivals []contender) string {
	var names []string
	for _, n := range rivals {
		at := "stopped as a primary"
		if n.Position.isKnown() {
			at = n.Position.String()
		}
		names = append(names, n.label+" ("+at+")")
	}
	return fmt.Sprintf("%s may have rows that %s (%s) lacks, as after a failover or a promotion by hand. Keep the node "+
		"that your clients used last: on each other one, stop Patroni and PostgreSQL, and copy the data directory. Then "+
		"continue with --accept-unverified", strings.Join(names, " and "), candidate.label, candidate.Position)
}

// findSplit reports whether a primary runs although another node has replaced it, and records that in h. lost reports
// that no node of the other side answers.
func findSplit(nodes []contender, then promotion, h *hold) (found, lost bool) {
	nodes = slices.Clone(nodes)
	slices.SortStableFunc(nodes, func(a, b contender) int {
		return cmp.Or(cmp.Compare(a.lastSeen.Timeline, b.lastSeen.Timeline), cmp.Compare(a.evidence, b.evidence))
	})
	i := slices.IndexFunc(nodes, contender.isPrimary)
	if i < 0 {
		return false, false
	}
	primary, lost, split := nodes[i], true, ""
	if then.isUnaccounted(primary.Position, nodes) {
		h.Successor = cmp.Or(then.Leader, "another node")
		split = fmt.Sprintf("%s was promoted to timeline %d", h.Successor, then.Timeline)
	}
	for _, n := range nodes[i+1:] {
		if n.isPrimary() || n.lastSeen.Timeline > primary.Position.Timeline && primary.Position.Timeline > 0 {
			split, lost = fmt.Sprintf("%s was on timeline %d", n.label, n.lastSeen.Timeline), lost && n.err != nil
			h.Successor = n.label
		}
	}
	if split != "" {
		h.Replaced, h.Split = primary.label, fmt.Sprintf("%s was found running as a primary on timeline %d, but %s",
			primary.label, primary.Position.Timeline, split)
	}
	return split != "", lost
}

// findSecondPrimary returns what to do if another node has been a primary beside the last one, as after a promotion by
// hand; else "". Nothing shows which of the two the clients have used, so a person must choose.
func (r *release) findSecondPrimary(s *sample, nodes []contender) string {
	last, known := r.base.primary()
	i := slices.IndexFunc(nodes, func(n contender) bool { return known && n.URL == last.URL && n.err == nil })
	if i < 0 {
		return ""
	}
	for _, n := range nodes {
		own := nodes[i].lastSeen.Timeline
		isRival := r.findings[n.URL].Wrote || own > 0 && n.lastSeen.Timeline > own && r.base.node(n.URL).Seen == 0
		if isRival && n.URL != "" && (n.err == nil || !r.givesUp || r.mayCome(n)) {
			later := ""
			if own > 0 && n.lastSeen.Timeline > own {
				later = fmt.Sprintf(", or has followed one, on the LATER timeline %d", n.lastSeen.Timeline)
			}
			return fmt.Sprintf("%s was a primary when it lost etcd, and %s has been a primary too%s: each may have rows "+
				"that the other lacks. Keep the one that your clients used last. Copy both data directories, stop Patroni "+
				"and PostgreSQL on the one to give up, let Patroni run on the other, and run the restore again with "+
				"--accept-unverified %s", nodes[i].label, n.label, later, s.scope.word())
		}
	}
	return ""
}

// noticeWriters asks the disks where answers are missing: for their timelines, and whether a node has written as a
// primary since the last one saw etcd.
func (r *release) noticeWriters(ctx context.Context, s *sample) {
	if r.examined {
		return
	}
	last, known := r.base.primary()
	ctx, cancel := patience.Limit(ctx, missingDiskTime, nil)
	defer cancel()
	wasAway := func(w answer) bool { return w.err != nil || r.base.node(w.base).Seen == 0 }
	unclear := slices.DeleteFunc(slices.Clone(s.answers), func(w answer) bool { return !wasAway(w) && w.Timeline > 0 })
	for i, n := range askAll(unclear, func(w answer) agents.PatroniNode { return r.readNode(ctx, w) }) {
		w := unclear[i]
		r.about(w.base).onDisk = n.Timeline
		r.recordPosition(w.base, position{Timeline: n.Timeline})
		if known && w.base != last.URL && wasAway(w) && !n.Standby && n.Timeline >= max(1, r.furthest.Timeline) &&
			n.Written.Unix() > last.Seen {
			r.record(w.base, finding{Wrote: true})
		}
	}
}
