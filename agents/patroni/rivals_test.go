package patroni

import "testing"

func TestFindRivals(t *testing.T) {
	formerA := db("a", at(3, 50), shows(primaryData))

	for name, test := range map[string]struct {
		candidate contender
		others    []contender
		rivals    string
	}{
		"silent nodes and later timelines are judged elsewhere": {
			candidate: formerA,
			others:    []contender{db("b", unanswering, seenAt(3, 90)), db("c", at(4, 90))},
		},

		// A node is on an earlier timeline.
		"nothing shows an election": {
			candidate: db("b", at(4, 60)),
			others:    []contender{formerA, db("c", at(3, 40))},
			rivals:    "a c",
		},
		"etcd has known the timeline": {
			candidate: db("b", at(3, 60)),
			others:    []contender{db("c", at(2, 90), shows(primaryData))},
		},
		"a third node has followed": {
			candidate: db("b", at(4, 60)),
			others:    []contender{formerA, db("c", at(4, 55))},
		},
		"all have accepted the candidate in failsafe mode": {
			candidate: db("b", at(4, 60), inFailsafe),
			others:    []contender{formerA},
		},
		"all WAL ends at the fork": {
			candidate: db("b", at(4, 60), forkAt(50)),
			others:    []contender{formerA},
		},
		"the WAL of a silent node may not end at the fork": {
			candidate: db("b", at(4, 60), forkAt(50)),
			others:    []contender{formerA, db("c", unanswering, seenAt(3, 40))},
			rivals:    "a",
		},
		"the old primary had stopped": {
			candidate: db("b", at(4, 60)),
			others:    []contender{db("a", at(3, 50), shows(primaryData), stoppedEarly)},
		},
		"the old primary had stopped, but has WAL after the fork": {
			candidate: db("b", at(4, 60), forkAt(45)),
			others:    []contender{db("a", at(3, 50), shows(primaryData), stoppedEarly)},
			rivals:    "a",
		},
		"the known leader outranks only its replicas": {
			candidate: db("a", at(4, 60)),
			others:    []contender{db("b", at(3, 50)), db("c", at(3, 50), shows(primaryData))},
			rivals:    "c",
		},
		"a primary of an undecided hold counts despite an election": {
			candidate: db("b", at(4, 60), inFailsafe),
			others:    []contender{db("a", at(3, 50), leftUndecided)},
			rivals:    "a",
		},
		"the candidate was chosen before": {
			candidate: db("b", at(4, 60), chosenBefore),
			others:    []contender{db("a", at(3, 50), leftUndecided)},
		},

		// A node is on the same timeline.
		"only a replica that is ahead counts": {
			candidate: formerA,
			others:    []contender{db("b", at(3, 50), shows(ownWAL)), db("c", at(3, 60))},
			rivals:    "c",
		},
		"the node has led the timeline": {
			candidate: db("b", at(3, 60)),
			others:    []contender{db("a", at(3, 50), shows(ledTimeline))},
			rivals:    "a",
		},
		"the former leader is a clone by now": {
			candidate: db("b", at(3, 60)),
			others:    []contender{db("a", at(3, 60), shows(ledTimeline), onceEmpty)},
		},
		"the candidate was a primary on the timeline of another leader": {
			candidate: db("b", at(3, 60), shows(primaryData)),
			others:    []contender{db("c", at(3, 40))},
			rivals:    "c",
		},
		"the candidate is proven": {
			candidate: db("b", at(3, 40), shows(proven)),
			others:    []contender{formerA},
		},
	} {
		got := labelsOf(findRivals(test.candidate, append(test.others, test.candidate), aLedTimeline3))
		if got != test.rivals {
			t.Errorf("%s: the rivals are %q, want %q", name, got, test.rivals)
		}
	}
}
