package patroni

import "testing"

func TestFindSplit(t *testing.T) {
	type outcome struct {
		replaced, successor string
		otherSideAnswers    bool
	}

	for name, test := range map[string]struct {
		nodes []contender
		want  outcome
	}{
		"no primary runs": {
			nodes: []contender{db("a", at(3, 50)), db("b", at(4, 60))},
		},
		"the primary is on the newest timeline": {
			nodes: []contender{db("a", at(3, 50)), db("b", at(4, 60), asPrimary)},
		},
		"two primaries are on one timeline": {
			nodes: []contender{db("a", at(3, 50), asPrimary, shows(proven)), db("b", at(3, 60), asPrimary)},
			want:  outcome{replaced: "b", successor: "a", otherSideAnswers: true},
		},
		"a silent node was on a later timeline": {
			nodes: []contender{db("a", at(3, 50), asPrimary), db("b", unanswering, seenAt(4, 60))},
			want:  outcome{replaced: "a", successor: "b"},
		},
		"only etcd has known the later timeline": {
			nodes: []contender{db("b", at(2, 50), asPrimary)},
			want:  outcome{replaced: "b", successor: "a"},
		},
	} {
		found := findSplit(test.nodes, aLedTimeline3)

		h := hold{}.withSplit(found)
		got := outcome{h.Replaced, h.Successor, found != nil && found.otherSideAnswers}
		if got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}
