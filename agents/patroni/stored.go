package patroni

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// This file compares the scope with the positions that its primaries had registered in stored states. These are
// evidence for the verdict alone: they never choose a primary.

// A mark is a position that a primary had registered. Role, timeline and LSN are from one value of its member key.
// The key status has no timeline, and a replica's timeline can be older than its LSN.
type mark struct {
	Node     string    `json:"node"`
	Position position  `json:"position"`
	Began    uint64    `json:"began,omitempty"` // the LSN at which its timeline has begun, or 0 if that is unknown
	SystemID string    `json:"system_identifier,omitempty"`
	Time     time.Time `json:"time,omitzero"` // at which etcd had this value, or zero
}

// mark returns the furthest position of a running primary. It is unknown if there is none.
func (f Facts) mark(at time.Time) (furthest mark) {
	for _, m := range f.Members {
		own := position{Timeline: m.Timeline, LSN: parseLSN(m.LSN)}
		if (status{Role: m.Role, State: m.State}).isPrimary() && own.isKnown() && furthest.Position.less(own) {
			furthest = mark{Node: m.Name, Position: own, SystemID: f.SystemIdentifier, Time: at}
		}
	}
	if furthest.Position.Timeline == f.Timeline {
		furthest.Began = parseLSN(f.TimelineBegan)
	}
	return furthest
}

// findMarks returns the mark of the keys in s, and the furthest one of the records, the furthest first.
func findMarks(s *scope, where agents.Known) []mark {
	marks := []mark{s.facts().mark(where.Time)}
	if where.Records != nil {
		marks = append(marks, furthestMark(s.dir, where.Records()))
	}
	marks = slices.DeleteFunc(marks, func(m mark) bool { return !m.Position.isKnown() })
	slices.SortFunc(marks, func(a, b mark) int {
		return cmp.Or(b.Position.compare(a.Position), b.Time.Compare(a.Time))
	})
	return marks
}

// furthestMark returns the furthest mark in the records of the scope in dir. A later record of a node does not replace
// it, because a node that has stopped registers no position.
func furthestMark(dir string, records []agents.Record) (furthest mark) {
	s, backup := newScope(dir), Facts{}
	for _, r := range records {
		var facts Facts
		if r.Put != nil {
			s.add(r.Put)
			facts = s.facts()
			facts.SystemIdentifier = cmp.Or(facts.SystemIdentifier, backup.SystemIdentifier)
			if facts.TimelineBegan == "" && facts.Timeline == backup.Timeline {
				facts.TimelineBegan = backup.TimelineBegan
			}
		} else if observed, found := s.findFacts(r.Observed); found {
			facts = observed
			backup = facts
		}
		if m := facts.mark(r.Time); m.Position.isKnown() && !m.Position.less(furthest.Position) {
			furthest = m
		}
	}
	return furthest
}

// isOf reports whether the mark may belong to the PostgreSQL cluster with this identifier, which can be "". Timelines
// begin again after a major upgrade.
func (m mark) isOf(systemID string) bool {
	return m.SystemID == "" || systemID == "" || m.SystemID == systemID
}

// A gap is WAL of a mark that a history lacks.
type gap struct {
	Mark mark   `json:"mark"`
	From uint64 `json:"from,omitempty"` // the LSN at which both part, or 0 if that is unknown

	isOfOldMachine bool // the mark's node is retired, and the primary can have its name now
}

// findFork returns the WAL that a history lacks because it has left that of the mark too early, or nil. After a clean
// switchover, the old timeline ends behind every position that its primary has reported.
func (m mark) findFork(history []change) *gap {
	began, ended := endOf(history, m.Position.Timeline-1), endOf(history, m.Position.Timeline)
	switch {
	case began > 0 && m.Began > 0 && began != m.Began: // a node that had missed the promotion was promoted too
		return &gap{Mark: m, From: min(began, m.Began)}
	case ended > 0 && ended < m.Position.LSN:
		return &gap{Mark: m, From: ended}
	}
	return nil
}

// noticeFork records a fork in the history that the nodes remember. The restored history can be older, and Patroni does
// not replace it if it has as many timelines.
func (b *baseline) noticeFork(history []change, answers []answer) {
	for _, m := range b.Marks {
		isForeign := slices.ContainsFunc(answers, func(w answer) bool { return !m.isOf(w.SystemID) })
		if b.Fork == nil && !isForeign {
			b.Fork = m.findFork(history)
		}
	}
}

// findGap returns the WAL of a mark that the leader of a sample lacks, or nil.
func (b baseline) findGap(s *sample) *gap {
	g := b.compareMarks(s)
	if g == nil {
		return nil
	}
	return &gap{Mark: g.Mark, From: g.From, isOfOldMachine: b.isRetired(g.Mark.Node)}
}

func (b baseline) compareMarks(s *sample) *gap {
	leader := s.names[string(s.scope.value("leader"))]
	now := position{Timeline: leader.Timeline, LSN: leader.lsn()}
	if !leader.isPrimary() || !now.isKnown() {
		return nil
	}
	// The restored history describes other nodes if the primary of a mark has stayed on its timeline.
	stayed := func(m mark) bool { return m.Node == leader.name && m.Position.Timeline == now.Timeline }
	for _, m := range b.Marks {
		if !m.isOf(leader.SystemID) {
			continue
		}
		if g := m.findFork(s.scope.history()); g != nil && !stayed(m) {
			return g
		}
		switch {
		case now.Timeline < m.Position.Timeline:
			return &gap{Mark: m, From: m.Began}
		case now.less(m.Position):
			return &gap{Mark: m, From: now.LSN}
		}
	}
	if b.Fork != nil && !stayed(b.Fork.Mark) {
		return b.Fork
	}
	return nil
}

// findUncompared returns a mark whose timeline has ended, at a place that history does not have yet; or nil.
func (b baseline) findUncompared(leader answer, history []change) *mark {
	for _, m := range b.Marks {
		at := m.Position.Timeline
		if m.isOf(leader.SystemID) && at < leader.Timeline && lastPromotion(history).Timeline <= at {
			return &m
		}
	}
	return nil
}

// findNameless returns a timeline after Then and before last whose primary is unknown, or 0. A history has names only
// for the promotions that its etcd has seen. A mark names the primary of its timeline too, if that node is asked.
func (b baseline) findNameless(history []change, last int64, answers []answer) int64 {
	for _, c := range history {
		began := c.Timeline + 1
		isNamed := c.Leader != "" || slices.ContainsFunc(b.Marks, func(m mark) bool {
			return m.Position.Timeline == began &&
				slices.ContainsFunc(answers, func(w answer) bool { return w.knownName() == m.Node && m.isOf(w.SystemID) })
		})
		if b.Then.Timeline > 0 && b.Then.Timeline < began && began < last && !isNamed {
			return began
		}
	}
	return 0
}

// hasSize reports whether it is known how much WAL is missing at least.
func (g gap) hasSize() bool { return g.From > 0 && g.From < g.Mark.Position.LSN }

// short names the node and the size of the loss.
func (g gap) short() string {
	node := g.Mark.Node
	if g.isOfOldMachine {
		node = "the old machine of " + node
	}
	if !g.hasSize() {
		return node + " had WAL that the primary lacks"
	}
	size := catalog.Size(int64(min(g.Mark.Position.LSN-g.From, unreachable)))
	return fmt.Sprintf("%s had at least %s of WAL that the primary lacks", node, size)
}

// String names the node, the size and the time of the loss.
func (g gap) String() string {
	text := g.short() + message.InDetail + "it had reported " + g.Mark.Position.String()
	if !g.Mark.Time.IsZero() {
		text += " by " + formatTime(g.Mark.Time)
	}
	if !g.hasSize() {
		return text + ", and the primary has another history"
	}
	return text + ", and the primary has that history only up to " + formatLSN(g.From)
}

// boundLoss returns which rows the leader is known to have, and when others may have been written; or "" without a
// mark. It requires that the leader lacks no WAL of the marks and of the gate. A reinstated scope has not lost etcd.
func (b baseline) boundLoss(leader answer, isReinstated bool) string {
	if len(b.Marks) == 0 || !b.Marks[0].isOf(leader.SystemID) {
		return ""
	}
	m, until := b.Marks[0], b.Marks[0].Time
	for _, n := range b.Agents { // a replica has all that came before its last commit
		if n.Position.Timeline == m.Position.Timeline && n.LastCommit.After(until) {
			until = n.LastCommit
		}
	}
	if until.IsZero() {
		return ""
	}
	known := fmt.Sprintf("%s has all that %s reported until %s", leader.name, m.Node, formatTime(until))
	if m.Node == leader.name {
		known = fmt.Sprintf("%s was the primary until at least %s", m.Node, formatTime(until))
	}
	lost := time.Unix(b.lostAt(), 0) // can be late, because a node does not notice the loss at once
	switch {
	case isReinstated:
		return known
	case b.lostAt() == 0 || lost.Add(b.TTL).Before(until):
		return known + ", and when etcd was lost is unknown"
	case m.Node == leader.name || m.Position.Timeline < b.Furthest.Timeline:
		return known + ", and etcd was lost at about " + formatTime(lost)
	case lost.Before(until): // a primary outlasts etcd for a moment
		lost = until
	}
	return fmt.Sprintf("%s; %s stopped by about %s, if it failed with etcd", known, m.Node, formatTime(lost))
}

// formatTime writes a moment for a person.
func formatTime(at time.Time) string { return at.UTC().Format("2006-01-02 15:04:05 MST") }
