package patroni

import (
	"fmt"
	"slices"

	"github.com/requorum/requorum/agents"
)

// This file decides when a node is released in a held scope in which no primary runs. To release a node means to let
// Patroni promote this node and no other. choice.go decides which node that is.

// admit lets the last primary be promoted. Until that node is known, it lets PostgreSQL start where it is down.
func (r *release) admit(s *sample, h hold, nodes []contender) ([]agents.Change, string) {
	facts := r.gatherAdmissionFacts(s, h, nodes)
	return r.applyAdmission(decideAdmission(facts), s, h, nodes)
}

// admissionFacts are all that decideAdmission knows.
type admissionFacts struct {
	nodes  []contender
	choice choice

	hasWaited      bool // the nodes have had registerTime to find etcd
	isAnswered     bool // the Patroni of a node answers
	hasEndedPause  bool // the hold has let PostgreSQL start
	mayClone       bool // without the pause, Patroni could fill an empty data directory of a missing node
	missingMayCome bool // a missing node is not lost, so --accept-unverified does not cover it; see release.mayCome

	givesUp bool     // --accept-unverified gives up lost nodes in this call
	gone    []string // the URLs of the nodes that --gone gives up

	released       string // the name of the node that an earlier step has released, or ""
	hasGivenUpRows bool   // an earlier step has accepted that rows may be lost
}

func (r *release) gatherAdmissionFacts(s *sample, h hold, nodes []contender) admissionFacts {
	waited := s.at.Sub(r.done.HealthyAt)
	hasGivenUpRows := h.GivenUp != ""

	// Even a proven primary can have to wait for other nodes, unless it was released without a risk already.
	c := choose(nodes, r.base.Then)
	if h.Released == "" || hasGivenUpRows {
		c = r.hearOthers(c, nodes, waited)
		c = r.hearAll(c, nodes)
		c = r.awaitSuccessors(c, s, h, nodes)
	}

	return admissionFacts{
		nodes:          nodes,
		choice:         c,
		hasWaited:      waited >= r.wait,
		isAnswered:     s.isAnswered(),
		hasEndedPause:  h.Mode != nil,
		mayClone:       s.mayClone(c.missing),
		missingMayCome: slices.ContainsFunc(c.missing, r.mayCome),
		givesUp:        r.givesUp,
		gone:           r.findGivenUp(nodes),
		released:       h.Released,
		hasGivenUpRows: hasGivenUpRows,
	}
}

// An admission is what happens next to a held scope in which no primary runs.
type admission struct {
	action admissionAction
	choice choice // its missing nodes are those that are waited for, or given up

	presumed contender   // for awaitRegistration
	awaited  []contender // the missing nodes, if --accept-unverified would end the wait for them
}

type admissionAction string

// The actions that begin with "await" change no key, so an earlier release stays in force.
const (
	releaseSafely      admissionAction = "release-safely"       // the best node has all known rows
	releaseWithoutGone admissionAction = "release-without-gone" // --gone gives up all missing nodes
	releaseUnverified  admissionAction = "release-unverified"   // --accept-unverified accepts the risk
	awaitRegistration  admissionAction = "await-registration"   // a node must confirm its name
	awaitUnknownNodes  admissionAction = "await-unknown-nodes"  // no risk is known, but further nodes may register
	awaitCertainty     admissionAction = "await-certainty"      // a node is missing, or there is a doubt
	startAsReplicas    admissionAction = "start-as-replicas"    // end the pause, so that nodes report their positions
	withdrawRelease    admissionAction = "withdraw-release"     // no node may be promoted any more
)

// decideAdmission releases the best node if it has all rows, or if the operator has given up the rows that it may lack.
func decideAdmission(f admissionFacts) admission {
	presumed, isFound := f.findPresumed()
	if isFound {
		return admission{action: awaitRegistration, presumed: presumed}
	}

	// While the pause stays for a volume, it keeps other nodes down. No one should be asked to start these by hand.
	// The risk remains, because the node that could be cloned is silent or has lost its volume, and so stays missing.
	c := f.choice
	if f.awaitsVolume() {
		isKeptDown := func(n contender) bool {
			hasLostVolume := n.isGone()
			return n.isDown() && !hasLostVolume
		}
		c.missing = slices.DeleteFunc(slices.Clone(c.missing), isKeptDown)
	}

	// Without a risk, a proven primary is released at once, and any other node after the time to register.
	if !c.mayLoseRows() {
		if c.proven || f.hasWaited {
			return admission{action: releaseSafely, choice: c}
		}
		return admission{action: awaitUnknownNodes, choice: c}
	}

	// With a risk, a release needs a flag, and always the time to register.
	canRelease := c.best != nil && !c.isBarred()
	areMissingGone := areAllAt(c.missing, f.gone) // false if no node is missing
	if canRelease && f.hasWaited {
		if areMissingGone && !c.doubtsOtherNode() {
			return admission{action: releaseWithoutGone, choice: c}
		}
		if f.givesUp && !f.missingMayCome {
			return admission{action: releaseUnverified, choice: c}
		}
	}

	// If only a doubt about another node remains, no one should be asked to start the nodes that are gone.
	if areMissingGone && c.doubtsOtherNode() {
		c.missing = nil
	}

	// No node is released now. If no node answers at all, the flag would end the hold instead of releasing a node.
	wait := admission{action: f.decideWait(), choice: c}
	lacksFlag := canRelease && !f.givesUp && !areMissingGone
	if lacksFlag || !f.isAnswered {
		wait.awaited = c.missing
	}
	return wait
}

// findPresumed returns the best node or a proven primary if only its address speaks for its name. A release names a
// node, and this name may belong to another address by now. After the time to register, the flag accepts the name.
func (f admissionFacts) findPresumed() (node contender, isFound bool) {
	best := f.choice.best
	acceptsNames := f.givesUp && f.hasWaited
	if best == nil || acceptsNames {
		return contender{}, false
	}

	for _, n := range f.nodes {
		isDecisive := n.URL == best.URL || n.evidence == proven
		if isDecisive && n.presumed && n.tells() {
			return n, true
		}
	}
	return contender{}, false
}

// awaitsVolume reports whether the pause stays because Patroni could clone a missing node whose volume is not mounted.
// The start of a proven primary is more urgent.
func (f admissionFacts) awaitsVolume() bool {
	return f.mayClone && !f.hasEndedPause && !f.givesUp && !f.isPrimaryDown()
}

// isPrimaryDown reports whether the Patroni of the proven last primary answers, and its PostgreSQL is down.
func (f admissionFacts) isPrimaryDown() bool {
	return slices.ContainsFunc(f.nodes, contender.mustStart)
}

// decideWait returns what happens while no node can be released.
func (f admissionFacts) decideWait() admissionAction {
	if f.regretsRelease() {
		return withdrawRelease
	}

	pauseKeepsNodeDown := !f.hasEndedPause && slices.ContainsFunc(f.nodes, contender.isDown)
	if !pauseKeepsNodeDown || f.awaitsVolume() {
		return awaitCertainty
	}
	if f.hasWaited {
		return startAsReplicas
	}

	// Nodes show more of their past in the pause than after a start. So it stays a moment for nodes that are on the way.
	isSilent := func(n contender) bool { return n.err != nil }
	awaitsSilentNode := slices.ContainsFunc(f.choice.missing, isSilent) && !f.isPrimaryDown()
	if awaitsSilentNode || slices.ContainsFunc(f.nodes, contender.isChanging) {
		return awaitCertainty
	}
	return startAsReplicas
}

// regretsRelease reports whether an earlier release has given rows up, and another node answers that may have them.
func (f admissionFacts) regretsRelease() bool {
	if !f.hasGivenUpRows {
		return false
	}

	isOtherAnswer := func(n contender) bool { return n.err == nil && n.Name != f.released }
	isOtherBest := f.choice.best != nil && isOtherAnswer(*f.choice.best)
	return isOtherBest || slices.ContainsFunc(f.choice.missing, isOtherAnswer)
}

// applyAdmission returns the changes of an admission, and what the scope then waits for.
func (r *release) applyAdmission(a admission, s *sample, h hold, nodes []contender) ([]agents.Change, string) {
	c := a.choice
	if c.best != nil && r.furthest.less(c.best.Position) {
		r.furthest, r.further = c.best.Position, c.best.Name
	}
	r.awaited = a.awaited

	releaseBest := func(givenUp string) ([]agents.Change, string) {
		h.Released, h.GivenUp, h.Seen = c.best.Name, givenUp, r.findSeen(nodes, *c.best)
		return s.scope.admit(h, c.best.Name, c.best.Name, c.best.Position),
			"waits for Patroni to promote " + c.best.label + " (if that lasts, see its log there)"
	}

	switch a.action {
	case releaseSafely:
		return releaseBest("")

	case releaseWithoutGone:
		return releaseBest(c.describeGone())

	case releaseUnverified:
		return releaseBest(c.describeRisk(s.scope))

	case startAsReplicas, withdrawRelease:
		h.Released, h.GivenUp = "", ""
		changes := s.scope.admit(h, noNode, r.noLeader(s.scope, h), position{LSN: unreachable})
		return changes, r.adviseMissing(s, h, c)

	case awaitRegistration:
		return nil, fmt.Sprintf("waits for %s to register under this address; if that lasts, see Patroni's log there. "+
			"If it is %s and registers another address, continue with --accept-unverified %s",
			a.presumed.URL, a.presumed.Name, s.scope.word())

	case awaitUnknownNodes:
		return nil, "waits a moment for nodes that have not registered"

	default: // awaitCertainty
		return nil, r.adviseMissing(s, h, c)
	}
}
