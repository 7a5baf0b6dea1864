package patroni

import (
	"cmp"
	"fmt"
	"slices"
)

// This file finds two primaries in one scope. Each may have rows that the other lacks.

// A split is a primary that runs although another node has replaced it.
type split struct {
	replaced contender
	// successor is a further primary, or a node on a later timeline. It is nil if only promotion shows the split.
	successor *contender
	promotion promotion
	// otherSideAnswers reports that a further primary or a node on a later timeline answers.
	otherSideAnswers bool
}

// findSplit returns the split among the nodes, or nil. then is the last promotion that was known before etcd opened.
func findSplit(nodes []contender, then promotion) *split {
	// Of several primaries, the replaced one has the earliest timeline, or else the least evidence.
	nodes = slices.Clone(nodes)
	slices.SortStableFunc(nodes, func(a, b contender) int {
		return cmp.Or(cmp.Compare(a.lastSeen.Timeline, b.lastSeen.Timeline), cmp.Compare(a.evidence, b.evidence))
	})
	i := slices.IndexFunc(nodes, contender.isPrimary)
	if i < 0 {
		return nil
	}

	found := &split{replaced: nodes[i], promotion: then}
	at := found.replaced.Position
	for _, n := range nodes[i+1:] {
		isOnLaterTimeline := at.Timeline > 0 && n.lastSeen.Timeline > at.Timeline
		if n.isPrimary() || isOnLaterTimeline {
			found.successor = &n
			found.otherSideAnswers = found.otherSideAnswers || n.err == nil
		}
	}

	if found.successor == nil && !then.isUnaccounted(at, nodes) {
		return nil
	}
	return found
}

// withSplit returns the hold with a record of the split. If found is nil, an earlier record stays.
func (h hold) withSplit(found *split) hold {
	if found == nil {
		return h
	}

	var reason string
	if found.successor != nil {
		h.Successor = found.successor.label
		reason = fmt.Sprintf("%s was on timeline %d", h.Successor, found.successor.lastSeen.Timeline)
	} else {
		h.Successor = cmp.Or(found.promotion.Leader, "another node")
		reason = fmt.Sprintf("%s was promoted to timeline %d", h.Successor, found.promotion.Timeline)
	}

	h.Replaced = found.replaced.label
	h.Split = fmt.Sprintf("%s was found running as a primary on timeline %d, but %s",
		h.Replaced, found.replaced.Position.Timeline, reason)
	return h
}

// isReplaced reports whether the node with this name and URL is the replaced primary. The label of a node changes with
// its registration, so each form counts.
func (h hold) isReplaced(name, url string) bool {
	return h.Replaced != "" && slices.Contains([]string{name, url, labelUnregistered(name, url)}, h.Replaced)
}

// A primaryPair is the proven last primary, and a node that has been a primary beside it, as after a promotion by hand.
// Unlike in a split, neither has to run as a primary now.
type primaryPair struct{ last, second contender }

// isSecondLater reports whether the second node is known to be on a later timeline than the last primary.
func (p primaryPair) isSecondLater() bool {
	return p.last.lastSeen.Timeline > 0 && p.second.lastSeen.Timeline > p.last.lastSeen.Timeline
}

// findSecondPrimary returns a pair whose last primary answers, and whose second node is not given up, or nil.
func (r *release) findSecondPrimary(nodes []contender) *primaryPair {
	last, known := r.base.primary()
	i := slices.IndexFunc(nodes, func(n contender) bool { return n.URL == last.URL && n.err == nil })
	if !known || i < 0 {
		return nil
	}

	for _, n := range nodes {
		isOnlyRegistered := n.URL == ""
		isGivenUp := n.err != nil && r.givesUp && !r.mayCome(n)
		if isOnlyRegistered || isGivenUp {
			continue
		}

		pair := primaryPair{last: nodes[i], second: n}
		hasAdvancedUnseen := pair.isSecondLater() && r.base.node(n.URL).Seen == 0
		if hasAdvancedUnseen || r.findings[n.URL].Wrote {
			return &pair
		}
	}
	return nil
}
