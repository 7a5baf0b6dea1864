package patroni

import (
	"fmt"
	"slices"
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
	knownName  string   // unlike Name, also of a node that does not answer; "" if unknown
	err        error    // why it does not answer, or nil
	lastSeen   position // the furthest that it has ever reported; zero if unknown
	evidence   evidence
	presumed   bool   // only its address speaks for its name
	leads      bool   // it runs a primary and has the leader key
	chosen     bool   // the hold has released it, or a person was asked
	undecided  bool   // an earlier hold has found the data of a primary on it, and has released no node
	handedOver int64  // the timeline on which it had stopped before etcd was lost, or 0
	fork       uint64 // the LSN at which its timeline has begun, or 0
	volume     volume
}

// tells reports whether the node reports an LSN now. Its timeline can still be unknown.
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
