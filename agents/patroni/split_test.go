package patroni

import (
	"testing"

	"github.com/requorum/requorum/agents"
)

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

// Patroni 3.0.2 does not report its name, so the label of a node changes with its registration.
func TestReplacedPrimaryWithoutRegistration(t *testing.T) {
	for name, test := range map[string]struct {
		later *status
		want  string
	}{
		"it is stopped, as advised":        {want: "db2"},
		"it demotes itself, and registers": {later: demotedAt(3, 0x9000), want: "paused"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, agents.Options{}, nil, nil, nil)
			w.nameless = "db1"
			w.nodes["db1"], w.nodes["db2"] = primaryAt(3, 0x9000), primaryAt(4, 0x5000)
			w.nodes["db3"] = replicaAt(4, 0x5000)
			w.expect(20, "paused")

			w.nameless = ""
			w.nodes["db1"], w.nodes["db2"] = test.later, demotedAt(4, 0x5000)
			w.expect(20, test.want)
		})
	}
}
