package patroni

import (
	"fmt"
	"maps"
	"slices"

	"github.com/requorum/requorum/agents"
)

// This file decides whether a held scope may go on towards a leader, or what must happen first.

// next returns the next changes of a held scope, if there are any, and what the scope waits for.
func (r *release) next(s *sample, h hold) (changes []agents.Change, waits string) {
	flag := r.findAcceptance(s.scope, h)
	r.givesUp = flag.isInThisCall() && !r.identified
	nodes := r.contenders(s, h, flag != notAccepted)

	facts := r.gatherStepFacts(s, h, nodes, flag)
	return r.takeStep(decideStep(facts), facts, s, nodes)
}

// An acceptance is when the operator has given --accept-unverified for a scope. Several calls can work on one restore.
type acceptance int

const (
	notAccepted     acceptance = iota
	acceptedEarlier            // the restore began with the flag, and this call continues it without the flag
	acceptedAtStart            // this call has begun the restore, and has the flag
	acceptedLater              // this call continues the restore, and has the flag
)

func (a acceptance) isInThisCall() bool { return a == acceptedAtStart || a == acceptedLater }

func (r *release) findAcceptance(s *scope, h hold) acceptance {
	continuesRestore := r.done.Later != nil
	switch {
	case continuesRestore && accepts(*r.done.Later, s.name()):
		return acceptedLater
	case !h.Accepted:
		return notAccepted
	case continuesRestore:
		return acceptedEarlier
	default:
		return acceptedAtStart
	}
}

// stepFacts are all that decideStep knows.
type stepFacts struct {
	hold hold       // already records the field split, or else an earlier split
	flag acceptance // of --accept-unverified

	// givesUp means that this call may give up lost nodes and their rows. The call has the flag, and has not used it
	// to accept a system identifier.
	givesUp bool

	hasWaited  bool // the nodes have had registerTime to find etcd
	hasMembers bool // a node is registered in etcd
	isAnswered bool // the Patroni of a node answers
	hasLeader  bool // a node has taken the leader key

	scopeID string    // PostgreSQL's system identifier in etcd, or ""
	nodeIDs nodesByID // the identifiers that the nodes report

	split           *split       // nil unless a replaced primary runs now
	replacedAnswers bool         // the replaced node of this split or of an earlier one answers, in any role
	primaries       *primaryPair // nil unless a node has been a primary beside the last one
}

func (r *release) gatherStepFacts(s *sample, h hold, nodes []contender, flag acceptance) stepFacts {
	ids := nodesByID{}
	ids.addAnswers(s.answers)

	// Registrations count even without the flag, because a primary that cannot be asked must not be demoted either.
	found := findSplit(r.contenders(s, h, true), r.base.Then)
	h = h.withSplit(found)
	answersAsReplaced := func(n contender) bool { return h.isReplaced(n.knownName, n.URL) && n.err == nil }

	return stepFacts{
		hold:            h,
		flag:            flag,
		givesUp:         r.givesUp,
		hasWaited:       s.at.Sub(r.done.HealthyAt) >= r.wait,
		hasMembers:      len(s.scope.members) > 0,
		isAnswered:      s.isAnswered(),
		hasLeader:       s.scope.keys["leader"] != nil,
		scopeID:         s.scope.systemID(),
		nodeIDs:         ids,
		split:           found,
		replacedAnswers: slices.ContainsFunc(nodes, answersAsReplaced),
		primaries:       r.findSecondPrimary(nodes),
	}
}

// A step is what happens next to a held scope.
type step string

const (
	abandonScope    step = "abandon-scope"     // end the hold without a primary
	awaitOneCluster step = "await-one-cluster" // a person must stop the nodes of other PostgreSQL clusters
	awaitAcceptedID step = "await-accepted-id" // a person must accept the nodes' system identifier
	adoptSystemID   step = "adopt-system-id"   // write the nodes' system identifier to etcd
	fenceSplit      step = "fence-split"       // let no node take the leader key until a person has chosen a side
	awaitOnePrimary step = "await-one-primary" // a person must give up one node of a primaryPair
	seekLeader      step = "seek-leader"       // none of these is needed; see release.lead
)

// decideStep returns the first step that applies.
func decideStep(f stepFacts) step {
	if f.isDeserted() {
		return abandonScope
	}

	// Without the pause, Patroni ends on every node that has another system identifier than the scope.
	if len(f.nodeIDs) > 1 {
		return awaitOneCluster
	}
	nodesHaveOtherID := len(f.nodeIDs) == 1 && f.nodeIDs[f.scopeID] == nil
	if nodesHaveOtherID {
		if f.scopeID != "" && f.flag == notAccepted {
			return awaitAcceptedID
		}
		return adoptSystemID
	}

	if f.hasOpenSplit() {
		return fenceSplit
	}

	// Only a person knows which of two primaries the clients have used. An earlier split has asked that already.
	isSettled := f.hasLeader || f.hold.Released != "" || f.hold.Split != ""
	if f.primaries != nil && !isSettled {
		return awaitOnePrimary
	}

	return seekLeader
}

// isDeserted reports whether no node has registered in time, and no node is expected any more.
func (f stepFacts) isDeserted() bool {
	if f.hasMembers || !f.hasWaited {
		return false
	}

	// A flag from the start of the restore is not enough: the operator did not know then that no node would come.
	isUnused := f.hold.Unused && !f.isAnswered
	return isUnused || f.flag == acceptedLater
}

// hasOpenSplit reports whether a person must still choose between a replaced primary and its successor.
func (f stepFacts) hasOpenSplit() bool {
	if f.split == nil {
		// A replaced primary that has demoted itself meanwhile would still be rewound by the next leader.
		return f.replacedAnswers && !f.hasLeader && !f.givesUp
	}

	// The flag names no side. So it counts only if the successor's side is off, or a node leads already.
	isSideChosen := !f.split.otherSideAnswers || f.hasLeader
	isResolved := f.givesUp && isSideChosen
	return !isResolved
}

// takeStep returns the changes of a step, and what the scope then waits for.
func (r *release) takeStep(next step, f stepFacts, s *sample, nodes []contender) ([]agents.Change, string) {
	switch next {
	case abandonScope:
		return s.scope.abandon(f.hold), "no node has registered"

	case awaitOneCluster:
		return nil, "the nodes belong to different PostgreSQL clusters: " + f.nodeIDs.String() +
			". Stop Patroni on those that do not belong to the scope, or correct rest in the configuration"

	case awaitAcceptedID:
		return nil, fmt.Sprintf("the backup has system identifier %s, and the nodes have %s. After a major upgrade "+
			"that is right: start all nodes, and --accept-unverified %s uses their identifier",
			f.scopeID, f.nodeIDs, s.scope.word())

	case adoptSystemID:
		id := slices.Collect(maps.Keys(f.nodeIDs))[0]
		changes := s.scope.changesTo(map[string][]byte{"initialize": []byte(id), "history": nil})
		if len(changes) > 0 && f.scopeID != "" {
			r.identified = true
		}
		return changes, "writes the system identifier " + id

	case fenceSplit:
		changes := s.scope.remember(f.hold)
		if !f.hasLeader && s.scope.reserved == nil {
			changes = append(changes, s.scope.change("leader", []byte(r.noLeader(s.scope, f.hold))))
		}
		return changes, f.hold.adviseSplit(s.scope)

	case awaitOnePrimary:
		return nil, f.primaries.advise(s.scope)

	default: // seekLeader
		changes, waits := r.lead(s, f.hold, nodes)
		return changes, waits + r.adviseCopyInHold(s)
	}
}
