package patroni

import "testing"

func TestDecideStep(t *testing.T) {
	unused, id7 := hold{Unused: true}, nodesByID{"7": {"a", "b"}}
	bothAnswer, successorIsOff, pair := &split{otherSideAnswers: true}, &split{}, &primaryPair{}

	for name, test := range map[string]struct {
		facts stepFacts
		want  step
	}{
		// A scope without nodes.
		"it is unused": {
			facts: stepFacts{hold: unused, hasWaited: true},
			want:  abandonScope,
		},
		"it is unused, but nodes may still register": {
			facts: stepFacts{hold: unused},
			want:  seekLeader,
		},
		"it was unused, but a node answers": {
			facts: stepFacts{hold: unused, hasWaited: true, isAnswered: true},
			want:  seekLeader,
		},
		"the restore began with the flag": {
			facts: stepFacts{flag: acceptedAtStart, givesUp: true, hasWaited: true},
			want:  seekLeader,
		},
		"the restore continues with the flag": {
			facts: stepFacts{flag: acceptedLater, givesUp: true, hasWaited: true},
			want:  abandonScope,
		},
		"a node has registered after all": {
			facts: stepFacts{flag: acceptedLater, givesUp: true, hasWaited: true, hasMembers: true},
			want:  seekLeader,
		},

		// System identifiers.
		"all agree": {
			facts: stepFacts{scopeID: "7", nodeIDs: id7},
			want:  seekLeader,
		},
		"no flag joins two clusters": {
			facts: stepFacts{scopeID: "7", nodeIDs: nodesByID{"7": {"a"}, "8": {"b"}}, flag: acceptedLater},
			want:  awaitOneCluster,
		},
		"etcd has no identifier": {
			facts: stepFacts{nodeIDs: id7},
			want:  adoptSystemID,
		},
		"another identifier comes before a split": {
			facts: stepFacts{scopeID: "6", nodeIDs: id7, split: bothAnswer},
			want:  awaitAcceptedID,
		},
		"even an earlier flag accepts another identifier": {
			facts: stepFacts{scopeID: "6", nodeIDs: id7, flag: acceptedEarlier},
			want:  adoptSystemID,
		},

		// A replaced primary.
		"a split always needs the flag": {
			facts: stepFacts{split: successorIsOff, hasLeader: true},
			want:  fenceSplit,
		},
		"the flag chooses no side": {
			facts: stepFacts{split: bothAnswer, givesUp: true},
			want:  fenceSplit,
		},
		"the flag gives up a successor that is off": {
			facts: stepFacts{split: successorIsOff, givesUp: true},
			want:  seekLeader,
		},
		"the flag keeps the leader": {
			facts: stepFacts{split: bothAnswer, givesUp: true, hasLeader: true},
			want:  seekLeader,
		},
		"it has demoted itself": {
			facts: stepFacts{replacedAnswers: true},
			want:  fenceSplit,
		},
		"it has demoted itself, and is given up": {
			facts: stepFacts{replacedAnswers: true, givesUp: true},
			want:  seekLeader,
		},
		"it has demoted itself, and a node leads": {
			facts: stepFacts{replacedAnswers: true, hasLeader: true},
			want:  seekLeader,
		},

		// A second primary.
		"the flag chooses neither": {
			facts: stepFacts{primaries: pair, givesUp: true},
			want:  awaitOnePrimary,
		},
		"a node leads already": {
			facts: stepFacts{primaries: pair, hasLeader: true},
			want:  seekLeader,
		},
		"a node is released already": {
			facts: stepFacts{primaries: pair, hold: hold{Released: "a"}},
			want:  seekLeader,
		},
		"a split has asked already": {
			facts: stepFacts{primaries: pair, hold: hold{Split: "any text"}},
			want:  seekLeader,
		},
	} {
		got := decideStep(test.facts)
		if got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}
