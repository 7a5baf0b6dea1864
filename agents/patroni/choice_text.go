package patroni

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// describeRisk returns why the best node may lack rows, or "".
func (c choice) describeRisk(s *scope) string {
	if len(c.missing) == 0 {
		return c.describeDoubt(s)
	}
	return c.describeMissing(contender.String)
}

// describeGone is like describeRisk if all missing nodes are on gone machines. It omits how each fails to answer.
func (c choice) describeGone() string {
	return c.describeMissing(func(n contender) string { return n.label })
}

func (c choice) describeMissing(describe func(contender) string) string {
	missing := c.missing
	primary := slices.IndexFunc(missing, func(n contender) bool { return n.evidence == proven })
	if primary >= 0 {
		missing = missing[primary : primary+1] // it has the rows of the others
	}

	var parts []string
	for _, n := range missing {
		parts = append(parts, describe(n))
	}
	if c.unknownTimeline > 0 {
		parts = append(parts, c.describeUnknown()+" (if you give it up, copy its data directory before it starts)")
	}
	return "the newest rows may be on " + strings.Join(parts, ", or on ")
}

func (c choice) describeUnknown() string {
	return fmt.Sprintf("the primary of timeline %d, which may have joined after the backup", c.unknownTimeline)
}

// describeDoubt returns the doubt, or "". For a barred choice, it includes what to do.
func (c choice) describeDoubt(s *scope) string {
	if c.isBarred() && c.unknownTimeline > 0 {
		return "FIRST start " + c.describeUnknown() + ". Only if it is lost: " + c.doubt.describe(s)
	}
	return c.doubt.describe(s)
}

func (d doubt) describe(s *scope) string {
	switch d.kind {
	case unnamedNode:
		return d.node.URL + " has not registered under this address"
	case noPosition:
		return "no node reports its position"
	case promotionForbidden:
		return d.node.label + " has the newest rows, and its tags forbid a promotion. " +
			"Remove nofailover or failover_priority in its patroni.yml, and reload its Patroni"
	case rivalHistories:
		return adviseChoice(d.node, d.rivals, s)
	case missedPromotion:
		return fmt.Sprintf("%s was promoted to timeline %d, and the nodes that answer are on %d",
			cmp.Or(d.promotion.Leader, "a node"), d.promotion.Timeline, d.node.Position.Timeline)
	case possibleHandover:
		return d.node.label + " had stopped before etcd was lost, as in a switchover, or in that moment, " +
			"so a node that joined after the backup may have succeeded it, and may have newer rows"
	case noFormerPrimary:
		return "none of the nodes that answer was the primary, so a node that joined after the backup may be missing"
	}
	return string(d.kind)
}

// adviseChoice returns how to choose between a candidate and its rivals.
func adviseChoice(candidate contender, rivals []contender, s *scope) string {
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
		"continue with --accept-unverified %s", strings.Join(names, " and "), candidate.label, candidate.Position, s.word())
}
