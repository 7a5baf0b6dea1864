package patroni

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// whyPrimary returns what proves that a node was the primary when it last saw etcd, or "". The proof is valid only for
// a Patroni that has run since then: one that was started later also reports a primary that was replaced long ago.
func (s status) whyPrimary(lastSeen int64) string {
	switch {
	case s.isPrimary():
		return "it runs as the primary"
	case s.wasPrimary() && !s.Pause: // in a pause, a stopped primary keeps its role after a failover
		return "its PostgreSQL went down as the primary"
	case lastSeen > 0 && parseTime(s.Started).After(time.Unix(lastSeen+1, 0)) && s.endsOwnWAL(): // one clock, in seconds
		return "it was demoted when etcd was lost"
	}
	return ""
}

// endsOwnWAL reports whether PostgreSQL runs as a demoted primary does: it has replayed no commit since its start, and
// receives no WAL.
func (s status) endsOwnWAL() bool {
	return s.Xlog.Replayed > 0 && s.Xlog.Received == s.Xlog.Replayed && s.Xlog.LastCommit == "" &&
		s.ReplicationState != "streaming"
}

// evidence is how much shows that a node was the last primary.
type evidence int

const (
	noEvidence evidence = iota
	// The next three show that a node was a primary, but not that it was the last one.
	ownWAL      // see endsOwnWAL
	ledTimeline // the backup or the history names it as the leader of its timeline
	primaryData // its data directory was a primary's
	proven      // see whyPrimary
)

// A contender is a node of a held scope. Its position is the present one, and is zero if the node does not report it.
type contender struct {
	nodeState
	label      string
	err        error    // why it does not answer, or nil
	lastSeen   position // zero if unknown
	evidence   evidence
	presumed   bool   // only its address speaks for its name
	leads      bool   // it runs a primary and has the leader key
	chosen     bool   // the hold has released it, or a person was asked
	undecided  bool   // an earlier hold has found the data of a primary on it, and has released no node
	handedOver int64  // the timeline on which it had stopped before etcd was lost, or 0
	fork       uint64 // the LSN at which its timeline has begun, or 0
	volume     volume
}

func (c contender) tells() bool { return c.Position.LSN > 0 }

// isChanging reports whether Patroni stops or starts PostgreSQL.
func (c contender) isChanging() bool {
	return slices.Contains([]string{"stopping", "starting", "restarting"}, c.State)
}

// isDown reports whether PostgreSQL does not run, and a paused Patroni leaves it so.
func (c contender) isDown() bool {
	return c.err == nil && !c.tells() && !c.isEmpty() && !c.isChanging() && c.State != "running" && c.State != "unknown"
}

// mustStart reports whether the node is the last primary, and only the pause keeps it down.
func (c contender) mustStart() bool { return c.evidence == proven && c.isDown() }

// String describes a node that does not report its position.
func (c contender) String() string {
	text := c.label
	if c.evidence == proven {
		text += ", a primary until it lost etcd"
	}
	if c.lastSeen.isKnown() {
		text += " (last seen at " + c.lastSeen.String() + ")"
	}
	switch {
	case c.err != nil:
		return fmt.Sprintf("%s, which does not answer (%v)", text, c.err)
	case c.isEmpty():
		return text + ", which answered without data" + copyVolume
	case c.isGone():
		return text + ", which had no data, and may be a clone by now" + copyVolume
	case c.tells() && c.Position.Timeline == 0:
		return text + ", which does not report its timeline"
	}
	return fmt.Sprintf("%s, whose PostgreSQL is in state %q", text, c.State)
}

// A choice is the node to release, and why it may lack rows.
type choice struct {
	best    *contender  // the most advanced node that can be promoted, or nil
	proven  bool        // the last primary is known, and best has its rows
	missing []contender // nodes that may have more rows than best, and do not report their positions
	unknown string      // such a node that may be none of the known ones, or ""
	barred  bool        // a node that answers is in the way, so no flag helps; doubt says what does
	doubt   string      // another reason why rows may be missing, or ""
}

// choose returns the node that was the primary last. then is the last promotion that was known before etcd opened.
//
// A primary has every row that its replicas have. So if it is proven to be the last one, no other node has to answer.
// Otherwise all nodes must report their positions, and one on the newest timeline must have been a primary: if none
// was, the primary is a node that requorum does not know.
func choose(nodes []contender, then promotion) (c choice) {
	told := slices.DeleteFunc(slices.Clone(nodes), func(n contender) bool { return !n.tells() || n.Name == "" })
	slices.SortStableFunc(told, func(a, b contender) int {
		return cmp.Or(b.Position.compare(a.Position), cmp.Compare(b.evidence, a.evidence))
	})
	var top position
	var rivals []contender
	if len(told) > 0 {
		top, rivals = told[0].Position, findRivals(told[0], nodes, then)
	}
	most := noEvidence
	for _, n := range told {
		if n.Position.Timeline == top.Timeline {
			most = max(most, n.evidence)
		}
	}
	c.proven = most == proven
	for _, n := range nodes {
		mayBeAhead := top.less(n.lastSeen) || n.evidence == proven && (n.lastSeen.Timeline == 0 ||
			n.lastSeen.Timeline >= top.Timeline)
		if (!n.tells() || n.hasVanished()) && (mayBeAhead || !c.proven) ||
			n.tells() && n.Position.Timeline == 0 && top.Timeline > 0 && (!c.proven || n.evidence == proven) {
			c.missing = append(c.missing, n)
		}
	}
	if i := slices.IndexFunc(told, func(n contender) bool { return !n.NoFailover }); i >= 0 {
		c.best = &told[i]
	}
	unnamed := slices.IndexFunc(nodes, func(n contender) bool { return n.tells() && n.Name == "" })
	left := slices.IndexFunc(told, func(n contender) bool { return n.handedOver > 0 && n.handedOver >= top.Timeline })
	switch {
	case unnamed >= 0:
		c.doubt = nodes[unnamed].URL + " has not registered under this address"
	case len(told) == 0:
		c.doubt = "no node reports its position"
	case c.best == nil || c.best.Position.less(top):
		c.barred, c.doubt = true, told[0].label+" has the newest rows, and its tags forbid a promotion. "+
			"Remove nofailover or failover_priority in its patroni.yml, and reload its Patroni"
	case len(rivals) > 0:
		c.barred, c.doubt = true, adviseChoice(told[0], rivals)
	case then.isUnaccounted(top, told):
		c.doubt = fmt.Sprintf("%s was promoted to timeline %d, and the nodes that answer are on %d",
			cmp.Or(then.Leader, "a node"), then.Timeline, top.Timeline)
	case left >= 0 && !c.proven:
		c.doubt = told[left].label + " had stopped before etcd was lost, as in a switchover, or in that moment, " +
			"so a node that joined after the backup may have succeeded it, and may have newer rows"
	case most == noEvidence || top.Timeline == 0 && !c.proven:
		c.doubt = "none of the nodes that answer was the primary, so a node that joined after the backup may be missing"
	}
	if c.unknown = findUnknown(nodes, then); c.barred && c.unknown != "" {
		c.doubt = "FIRST start " + c.unknown + ". Only if it is lost: " + c.doubt
	}
	return c
}

// findUnknown describes the primary of the newest timeline if nothing shows which node that was, or returns "".
func findUnknown(nodes []contender, then promotion) string {
	newest, led := int64(0), then.Timeline
	for _, n := range nodes {
		if newest = max(newest, n.lastSeen.Timeline); n.evidence > noEvidence {
			led = max(led, n.lastSeen.Timeline)
		}
	}
	if newest <= led {
		return ""
	}
	return fmt.Sprintf("the primary of timeline %d, which may have joined after the backup", newest)
}

// isUnaccounted reports whether the promotion began a later timeline than that of top, and its node does not report a
// position. If it does, the timelines have begun again, as after an upgrade.
func (p promotion) isUnaccounted(top position, nodes []contender) bool {
	return top.Timeline > 0 && top.Timeline < p.Timeline &&
		!slices.ContainsFunc(nodes, func(n contender) bool { return n.Name == p.Leader && n.tells() })
}

// risk returns why the best node may lack rows, or "".
func (c choice) risk() string { return c.describeRisk(contender.String) }

// riskOfGone is like risk for nodes that are known to be gone, so it does not say how each fails to answer.
func (c choice) riskOfGone() string {
	return c.describeRisk(func(n contender) string { return n.label })
}

func (c choice) describeRisk(describe func(contender) string) string {
	missing := c.missing
	if i := slices.IndexFunc(missing, func(n contender) bool { return n.evidence == proven }); i >= 0 {
		missing = missing[i : i+1] // with it, the others do not matter
	}
	var parts []string
	for _, n := range missing {
		parts = append(parts, describe(n))
	}
	if len(parts) == 0 {
		return c.doubt
	}
	if c.unknown != "" {
		parts = append(parts, c.unknown+" (if you give it up, copy its data directory before it starts)")
	}
	return "the newest rows may be on " + strings.Join(parts, ", or on ")
}
