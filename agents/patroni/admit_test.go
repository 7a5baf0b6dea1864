package patroni

import "testing"

func TestDecideAdmission(t *testing.T) {
	provenA, formerA := db("a", at(3, 50), shows(proven)), db("a", at(3, 50), shows(primaryData))
	silentA, replicaB := db("a", unanswering), db("b", at(3, 40))
	onlyA := []string{silentA.URL}

	for name, test := range map[string]struct {
		nodes   []contender
		facts   admissionFacts // without those that follow from the nodes
		want    admissionAction
		awaited string
	}{
		// No risk is known.
		"a proven primary is released at once": {
			nodes: []contender{provenA, db("b", unanswering)},
			want:  releaseSafely,
		},
		"an unproven primary waits": {
			nodes: []contender{formerA, replicaB},
			want:  awaitUnknownNodes,
		},
		"an unproven primary has waited": {
			nodes: []contender{formerA, replicaB},
			facts: admissionFacts{hasWaited: true},
			want:  releaseSafely,
		},
		"the name of the primary is presumed": {
			nodes: []contender{db("a", at(3, 50), shows(proven), presumedName)},
			facts: admissionFacts{hasWaited: true},
			want:  awaitRegistration,
		},
		"the flag accepts a presumed name": {
			nodes: []contender{db("a", at(3, 50), shows(proven), presumedName)},
			facts: admissionFacts{hasWaited: true, givesUp: true},
			want:  releaseSafely,
		},
		"the name of a replica does not matter": {
			nodes: []contender{provenA, db("b", at(3, 40), presumedName)},
			want:  releaseSafely,
		},

		// Rows may be lost.
		"time gives up no node": {
			nodes:   []contender{silentA, replicaB},
			facts:   admissionFacts{hasWaited: true},
			want:    awaitCertainty,
			awaited: "a",
		},
		"no node answers": {
			nodes:   []contender{silentA},
			facts:   admissionFacts{hasWaited: true},
			want:    awaitCertainty,
			awaited: "a",
		},
		"the flag gives up a lost node": {
			nodes: []contender{silentA, replicaB},
			facts: admissionFacts{hasWaited: true, givesUp: true},
			want:  releaseUnverified,
		},
		"the flag does not shorten the time to register": {
			nodes: []contender{silentA, replicaB},
			facts: admissionFacts{givesUp: true},
			want:  awaitCertainty,
		},
		"the flag gives up no node that may come": {
			nodes: []contender{db("a", starting), replicaB},
			facts: admissionFacts{hasWaited: true, givesUp: true, missingMayCome: true},
			want:  awaitCertainty,
		},
		"the flag gives up no rival": {
			nodes: []contender{formerA, db("b", at(4, 60))},
			facts: admissionFacts{hasWaited: true, givesUp: true},
			want:  awaitCertainty,
		},
		"the missing node is gone": {
			nodes: []contender{silentA, replicaB},
			facts: admissionFacts{hasWaited: true, gone: onlyA},
			want:  releaseWithoutGone,
		},
		"a gone node does not explain a node without a name": {
			nodes: []contender{silentA, replicaB, db("c", at(3, 60), withoutName)},
			facts: admissionFacts{hasWaited: true, gone: onlyA},
			want:  awaitCertainty,
		},
		"only one of two missing nodes is gone": {
			nodes:   []contender{silentA, replicaB, db("c", unanswering)},
			facts:   admissionFacts{hasWaited: true, gone: onlyA},
			want:    awaitCertainty,
			awaited: "a c",
		},

		// The pause keeps a node down.
		"all nodes answer": {
			nodes: []contender{db("a", stopped), db("b", stopped)},
			want:  startAsReplicas,
		},
		"a starting node gets a moment": {
			nodes: []contender{db("a", starting), db("b", stopped)},
			want:  awaitCertainty,
		},
		"a silent node gets a moment": {
			nodes: []contender{silentA, db("b", stopped)},
			want:  awaitCertainty,
		},
		"a silent node has had its moment": {
			nodes: []contender{silentA, db("b", stopped)},
			facts: admissionFacts{hasWaited: true},
			want:  startAsReplicas,
		},
		"a volume may not be mounted": {
			nodes:   []contender{db("a", onceEmpty), replicaB, db("c", stopped)},
			facts:   admissionFacts{hasWaited: true, mayClone: true},
			want:    awaitCertainty,
			awaited: "a",
		},
		"a proven primary starts despite silence and volumes": {
			nodes: []contender{silentA, db("b", stopped, shows(proven))},
			facts: admissionFacts{mayClone: true},
			want:  startAsReplicas,
		},

		// A node was released before.
		"the node that was given up returns": {
			nodes:   []contender{db("a", starting), replicaB},
			facts:   admissionFacts{hasEndedPause: true, released: "b", hasGivenUpRows: true},
			want:    withdrawRelease,
			awaited: "a",
		},
		"the node that was given up stays silent": {
			nodes:   []contender{silentA, replicaB},
			facts:   admissionFacts{hasEndedPause: true, released: "b", hasGivenUpRows: true},
			want:    awaitCertainty,
			awaited: "a",
		},
		"a safe release outlasts a failed start": {
			nodes:   []contender{db("a", stopped, shows(proven)), replicaB},
			facts:   admissionFacts{hasEndedPause: true, released: "a"},
			want:    awaitCertainty,
			awaited: "a",
		},
	} {
		facts := test.facts
		facts.nodes, facts.choice = test.nodes, choose(test.nodes, aLedTimeline3)
		for _, n := range test.nodes {
			facts.isAnswered = facts.isAnswered || n.err == nil
		}

		got := decideAdmission(facts)
		if got.action != test.want || labelsOf(got.awaited) != test.awaited {
			t.Errorf("%s: %s, awaiting %q; want %s, awaiting %q", name, got.action, labelsOf(got.awaited),
				test.want, test.awaited)
		}
	}
}
