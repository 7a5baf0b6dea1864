package patroni

import (
	"cmp"
	"slices"
)

// This file decides which node of a held scope has the newest rows, and how certain that is. admit.go decides whether
// this node is promoted.

// A choice is the node to release, and why it may lack rows.
type choice struct {
	best    *contender  // the most advanced node whose tags allow a promotion, or nil
	proven  bool        // a node on the newest reported timeline is proven to be the last primary
	missing []contender // nodes that may have more rows than best, and do not report their own positions
	doubt   doubt       // what else speaks against best

	// unknownTimeline is the newest timeline if nothing shows which node was its primary, and otherwise 0.
	unknownTimeline int64
}

// mayLoseRows reports whether best may lack rows, or is nil.
func (c choice) mayLoseRows() bool { return len(c.missing) > 0 || c.doubt.kind != noDoubt }

// isBarred reports whether a node that answers is in the way. No flag helps then: a person must change or stop it.
func (c choice) isBarred() bool {
	return c.doubt.kind == promotionForbidden || c.doubt.kind == rivalHistories
}

// doubtsOtherNode reports whether the doubt is about the rows of a certain node that is not among the missing ones.
func (c choice) doubtsOtherNode() bool {
	if c.doubt.kind != missedPromotion {
		return c.doubt.kind == unnamedNode
	}

	promoted := c.doubt.promotion.Leader
	mayBePromoted := func(n contender) bool { return n.knownName == promoted || n.knownName == "" }
	return promoted != "" && !slices.ContainsFunc(c.missing, mayBePromoted)
}

// A doubt is a reason against a release that the answers of the nodes show.
type doubt struct {
	kind      doubtKind
	node      contender   // the node that the kind speaks of
	rivals    []contender // for rivalHistories
	promotion promotion   // for missedPromotion
}

type doubtKind string

const (
	noDoubt            doubtKind = ""
	unnamedNode        doubtKind = "unnamed-node"        // the node reports a position, but its name is unknown
	noPosition         doubtKind = "no-position"         // no node reports a position
	promotionForbidden doubtKind = "promotion-forbidden" // the node has the newest rows, and the tag nofailover
	rivalHistories     doubtKind = "rival-histories"     // other nodes may lose rows if they follow the node
	missedPromotion    doubtKind = "missed-promotion"    // even the most advanced node is before a known promotion
	possibleHandover   doubtKind = "possible-handover"   // the node had stopped early, so it may have a successor
	noFormerPrimary    doubtKind = "no-former-primary"   // no node is known to have led the newest reported timeline
)

// choose returns the most advanced node that may be promoted, and why it may lack rows of the last primary. That node
// can be a replica. then is the last promotion that was known before etcd opened.
//
// A primary has every row that its replicas have. So if it is proven to be the last one, no other node has to answer.
// Otherwise all nodes must report their positions, and one on the newest timeline must have been a primary: if none
// was, the primary is a node that requorum does not know.
func choose(nodes []contender, then promotion) choice {
	ranked := rank(nodes)

	var missing []contender
	for _, n := range nodes {
		if ranked.mustHear(n) {
			missing = append(missing, n)
		}
	}

	return choice{
		best:            ranked.best(),
		proven:          ranked.isProven(),
		missing:         missing,
		doubt:           findDoubt(ranked, nodes, then),
		unknownTimeline: findUnknownTimeline(nodes, then),
	}
}

// A ranking orders the nodes that have a name and report a position.
type ranking struct {
	nodes    []contender // the most advanced one first; at the same position, the one with more evidence
	top      position    // of the first node; zero without nodes
	evidence evidence    // the strongest among the nodes on the timeline of top
}

func rank(nodes []contender) (r ranking) {
	for _, n := range nodes {
		if n.tells() && n.Name != "" {
			r.nodes = append(r.nodes, n)
		}
	}
	if len(r.nodes) == 0 {
		return r
	}

	slices.SortStableFunc(r.nodes, func(a, b contender) int {
		return cmp.Or(b.Position.compare(a.Position), cmp.Compare(b.evidence, a.evidence))
	})
	r.top = r.nodes[0].Position

	for _, n := range r.nodes {
		if n.Position.Timeline == r.top.Timeline {
			r.evidence = max(r.evidence, n.evidence)
		}
	}
	return r
}

// isProven reports whether a node on the top timeline is proven to be the last primary.
func (r ranking) isProven() bool { return r.evidence == proven }

// best returns the first node whose tags allow a promotion, or nil.
func (r ranking) best() *contender {
	for _, n := range r.nodes {
		if !n.NoFailover {
			return &n
		}
	}
	return nil
}

// mustHear reports whether a node has no position that can be compared with the top, and may be ahead of the top.
func (r ranking) mustHear(n contender) bool {
	lacksOwnPosition := !n.tells() || n.hasVanished()
	lacksOnlyTimeline := n.tells() && n.Position.Timeline == 0 && r.top.Timeline > 0
	if !r.isProven() {
		return lacksOwnPosition || lacksOnlyTimeline
	}

	// Beside a proven primary, a node matters only if it has a proof too, or was seen further.
	hasProof := n.evidence == proven
	if lacksOnlyTimeline && hasProof {
		return true
	}

	mayHaveReachedTopTimeline := n.lastSeen.Timeline == 0 || n.lastSeen.Timeline >= r.top.Timeline
	mayHaveLedLast := hasProof && mayHaveReachedTopTimeline
	mayBeAhead := mayHaveLedLast || r.top.less(n.lastSeen)
	return lacksOwnPosition && mayBeAhead
}

// findDoubt returns the first doubt that applies, or the zero value. all includes the nodes that are not ranked.
func findDoubt(ranked ranking, all []contender, then promotion) doubt {
	for _, n := range all {
		if n.tells() && n.Name == "" {
			return doubt{kind: unnamedNode, node: n}
		}
	}
	if len(ranked.nodes) == 0 {
		return doubt{kind: noPosition}
	}

	// A node that answers would lose rows. first differs from best only if its tags forbid a promotion.
	first, best := ranked.nodes[0], ranked.best()
	if best == nil || best.Position.less(ranked.top) {
		return doubt{kind: promotionForbidden, node: first}
	}
	rivals := findRivals(first, all, then)
	if len(rivals) > 0 {
		return doubt{kind: rivalHistories, node: first, rivals: rivals}
	}

	// A later promotion counts even against a proof.
	if then.isUnaccounted(ranked.top, ranked.nodes) {
		return doubt{kind: missedPromotion, node: first, promotion: then}
	}
	if ranked.isProven() {
		return doubt{}
	}

	// Without a proof, the last primary may be a node that joined after the backup.
	for _, n := range ranked.nodes {
		hasLeftTopTimeline := n.handedOver > 0 && n.handedOver >= ranked.top.Timeline
		if hasLeftTopTimeline {
			return doubt{kind: possibleHandover, node: n}
		}
	}
	if ranked.evidence == noEvidence || ranked.top.Timeline == 0 {
		return doubt{kind: noFormerPrimary}
	}
	return doubt{}
}

// findUnknownTimeline returns the newest timeline if nothing shows which node was its primary, and otherwise 0.
func findUnknownTimeline(nodes []contender, then promotion) int64 {
	newest, newestWithPrimary := int64(0), then.Timeline
	for _, n := range nodes {
		newest = max(newest, n.lastSeen.Timeline)
		if n.evidence > noEvidence {
			newestWithPrimary = max(newestWithPrimary, n.lastSeen.Timeline)
		}
	}

	if newest <= newestWithPrimary {
		return 0
	}
	return newest
}

// isUnaccounted reports whether the promotion began a later timeline than that of top, and its node does not report a
// position. If that node reports one, the timelines have begun again, as after an upgrade.
func (p promotion) isUnaccounted(top position, nodes []contender) bool {
	return top.Timeline > 0 && top.Timeline < p.Timeline &&
		!slices.ContainsFunc(nodes, func(n contender) bool { return n.Name == p.Leader && n.tells() })
}
