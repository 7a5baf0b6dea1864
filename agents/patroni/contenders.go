package patroni

import (
	"errors"
	"maps"
	"slices"
)

// A memory is what this process has learned about a node, and later answers may not show.
type memory struct {
	evidence evidence
	lastSeen position // the furthest
	answered bool     // since etcd opened
	examined bool     // stopped is known
	stopped  bool     // it had stopped before etcd was lost
	demoted  bool     // examineDemoted has run
	forkRead bool     // see noticeForks
	onDisk   int64    // the timeline that its disk has shown, or 0
}

// about returns the memory of the node with this URL.
func (r *release) about(url string) *memory {
	if r.memories[url] == nil {
		r.memories[url] = &memory{}
	}
	return r.memories[url]
}

func (m *memory) see(at position) {
	if m.lastSeen.less(at) {
		m.lastSeen = at
	}
}

// contenders returns the nodes of a sample. If the operator has accepted what cannot be verified, the registration of a
// node replaces a missing answer.
func (r *release) contenders(s *sample, h hold, accepted bool) (nodes []contender) {
	leader := string(s.scope.value("leader"))
	for _, w := range s.answers {
		n := contender{nodeState: nodeState{URL: w.base}, label: w.label(), knownName: w.knownName(), err: w.err}
		if w.err == nil {
			n.nodeState, n.presumed = w.nodeState(w.knownName()), w.name != w.knownName()
			n.leads = n.Name == leader && w.isPrimary() && w.lock.holds
			if fork := r.findings[w.base].Fork; fork.Timeline == w.Timeline {
				n.fork = fork.LSN
			}
			if w.endsOwnWAL() {
				n.evidence = ownWAL
			}
			if r.ledTimeline(w) {
				n.evidence = ledTimeline
			}
		}
		if slices.Contains(h.Primaries, w.base) {
			n.evidence, n.undecided = primaryData, h.Undecided
		}
		n.evidence, n.lastSeen = max(n.evidence, r.about(w.base).evidence), r.about(w.base).lastSeen
		n.chosen = h.Released != "" && h.Released == n.Name && n.evidence == proven || h.Split != "" && r.givesUp
		n.volume = r.findings[w.base].Volume
		n.HandedOver, n.handedOver = r.base.node(w.base).HandedOver, r.handedOver[w.base]
		nodes = append(nodes, n)
	}
	if !accepted {
		return nodes
	}
	for _, name := range slices.Sorted(maps.Keys(s.scope.members)) {
		m, _ := parseMember(s.scope.members[name].Value)
		_, answered := s.names[name]
		if answered || m.XlogLocation <= 0 || s.isSilent(name) && r.about(baseOf(m.APIURL)).answered {
			continue // the registration of a node that has fallen silent is old
		}
		n := contender{label: name, knownName: name, err: errors.New("only its registration is known")}
		n.nodeState = nodeState{Name: name, Role: m.Role, State: m.State, NoFailover: m.Tags.nofailover(),
			Position: position{Timeline: m.Timeline, LSN: uint64(m.XlogLocation)}}
		n.leads, n.lastSeen = name == leader && n.isPrimary(), n.Position
		nodes = append(nodes, n)
	}
	return nodes
}

// notice remembers what an answer shows that later ones do not show.
func (r *release) notice(w answer, h hold) {
	m := r.about(w.base)
	if at := w.nodeState("").Position; at.isKnown() {
		m.see(at)
	}
	gate, seen := r.base.node(w.base), noEvidence
	switch {
	case w.isPrimary() && h.Released != "" && h.Released == w.knownName():
		seen = proven
	case w.isPrimary(): // a person may have promoted it
		seen = primaryData
	// Once the hold has let PostgreSQL start, the time of a start proves nothing.
	case h.Mode == nil && gate.mayBeDemoted() && !gate.HandedOver && w.lsn() > 0 && !r.base.isBehind(w.nodeState("")) &&
		(gate.Position.Timeline == 0 || w.Timeline <= gate.Position.Timeline) && w.whyPrimary(gate.Seen) != "":
		seen = proven
	case w.hasPrimaryData():
		seen = primaryData
	}
	m.evidence, m.answered = max(m.evidence, seen), true
}
