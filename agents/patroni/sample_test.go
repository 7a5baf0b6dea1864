package patroni

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

// Without the leader key, the position of a replica that follows the new primary would look like a lost timeline.
func TestPromotionDuringASample(t *testing.T) {
	etcd := agentstest.NewCluster(opened)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		etcd.Put(dir+"leader", "db1", 7)
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer node.Close()
	s, err := newScopeAgent(t, Options{REST: []string{node.URL}}).
		takeSample(t.Context(), agents.Restored{Revision: opened, Live: etcd})
	if err != nil || s.scope.keys["leader"] == nil {
		t.Errorf("the sample lacks the leader key: %v", err)
	}
}

// Patroni 3.0.2 does not report its name. If its answer is not matched to its registration, they look like two
// primaries.
func TestRegistrationDuringASample(t *testing.T) {
	etcd := agentstest.NewCluster(opened)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		etcd.Put(dir+"leader", "db1", 7)
		etcd.Put(dir+"members/db1", `{"state":"running","api_url":"http://`+r.Host+`/patroni"}`, 7)
		_, _ = w.Write([]byte(`{"state":"running","role":"master"}`)) // the sample shows an error
	}))
	defer node.Close()
	s, err := newScopeAgent(t, Options{REST: []string{node.URL}}).
		takeSample(t.Context(), agents.Restored{Revision: opened, Live: etcd})
	if err != nil || !s.names["db1"].isPrimary() {
		t.Errorf("the answer has no name: %v", err)
	}
}

// A silent node may have the newest rows, so a run forgets its address only if it answers at another one.
func TestRunForgetsNoNode(t *testing.T) {
	for _, test := range []struct {
		what, name string // of the silent node in the plan
		rest       int    // the number of nodes that are configured now
		asked      bool
	}{
		{"removed", "db3", 1, true},
		{"removed before its name was known", "", 1, true},
		{"replaced by another node", "db3", 2, true},
		{"moved", "db2", 2, false},
		{"replaced before its name was known", "", 2, true},
	} {
		t.Run(test.what, func(t *testing.T) {
			l := newLab(t, 2, "4.1.4")
			silent := l.add("db3", "4.1.4")
			l.do(func() { silent.user = "another" })
			url := silent.server.URL
			known := baseline{Asked: []string{l.urls()[0], url}, Names: map[string]string{url: test.name}}
			s, err := l.agent(Options{REST: l.urls()[:test.rest]}).withAgentsOf(known).takeSample(t.Context(), l.restored())
			if err != nil || slices.ContainsFunc(s.silent(), func(w answer) bool { return w.base == url }) != test.asked {
				t.Errorf("want asked = %t: %+v, %v", test.asked, s, err)
			}
		})
	}
}

// db1 answers at the URL that the plan knows for another node, and its own is silent.
func TestNodeAtTheAddressOfAnother(t *testing.T) {
	for _, version := range []string{"3.0.2", "4.1.4"} {
		for _, displaced := range []string{"db2", ""} {
			l := newLab(t, 1, version)
			off := l.add("db2", version)
			l.do(func() { off.user = "another" })
			taken, left := l.urls()[0], off.server.URL
			a := l.agent(Options{REST: []string{taken}}).withAgentsOf(baseline{Asked: []string{left, taken},
				Names: map[string]string{left: "db1", taken: displaced}})
			h := hold{Size: 2}
			for range 2 { // the second sample reads the names from the hold
				l.etcd.Put(dir+"config", string(h.mark([]byte(dynamic))), 0)
				s, err := a.takeSample(t.Context(), l.restored())
				if err != nil || len(s.silent()) != 1 || s.silent()[0].knownName() != displaced {
					t.Fatalf("%s: %q is not missed: %+v, %v", version, displaced, s, err)
				}
				if displaced != "" && s.names["db1"].base == taken {
					t.Errorf("%s: db1 inherits the evidence of db2", version)
				}
				h = a.newRelease(baseline{}, l.restored()).examine(t.Context(), s, h)
			}
			l.do(func() { off.user = "" })
			l.etcd.Put(dir+"members/db2", `{"state":"running","api_url":"`+left+`/patroni"}`, 7)
			if s, err := a.takeSample(t.Context(), l.restored()); err != nil || len(s.answers) != 2 || len(s.names) != 2 {
				t.Errorf("%s: both are back: %+v, %v", version, s, err)
			}
		}
	}
}

// Patroni 3.0.2 does not report its name, and the backup's name for its URL may be that of a replica by now.
func TestNoReleaseByAPresumedName(t *testing.T) {
	for _, end := range []func(*world){func(w *world) { w.nameless = "" }, func(w *world) { w.again("main") }} {
		w := newWorld(t, agents.Options{}, demotedAt(3, 0x5000), witnessAt(3, 0x4000))
		w.nameless = "db1"
		w.expect(40, "paused", "waits for http://db1 to register")
		end(w)
		w.expect(11, "db1")
	}
}

// A node that the plan does not know registers during the hold, and fails again.
func TestHoldOutlivesARegistration(t *testing.T) {
	l := newLab(t, 2, "4.1.4")
	a := l.agent(Options{REST: l.urls()[:1]})
	s, err := a.takeSample(t.Context(), l.restored())
	if err != nil {
		t.Fatal(err)
	}
	h := a.newRelease(baseline{}, l.restored()).examine(t.Context(), s, hold{})
	l.etcd.Put(dir+"config", string(h.mark([]byte(dynamic))), 0)
	l.etcd.Delete(dir + "members/db2")
	l.do(func() { l.nodes[1].user = "another" })
	if s, err = a.takeSample(t.Context(), l.restored()); err != nil || len(s.silent()) != 1 {
		t.Errorf("db2 is not missed: %+v, %v", s, err)
	}
}

// A new plan can have a shorter rest than the hold that it replaces.
func TestNewHoldKeepsTheNodes(t *testing.T) {
	earlier := hold{Nodes: map[string]string{"http://db3": ""}, Size: 3}.mark([]byte(dynamic))
	for _, config := range [][]byte{earlier, protect(earlier, nil)} {
		w := newWorld(t, withSettings(config), replicaAt(3, 0x5000))
		if h, _ := holdOf(w.scope().value("config")); len(h.Nodes) != 2 || h.Size != 3 {
			t.Errorf("db3 is forgotten: %+v", h)
		}
	}
}

// A second URL of the primary is no second primary, and a node of another cluster can be removed from rest.
func TestMistakesInRest(t *testing.T) {
	for _, version := range []string{"3.0.2", "4.1.4"} {
		l := newLab(t, 2, version)
		foreign := l.add("other", version)
		l.do(func() { foreign.systemID = otherSysID })
		a := l.agent(Options{REST: append(l.urls(), strings.Replace(l.urls()[0], "127.0.0.1", "localhost", 1))})
		s, err := a.withAgentsOf(baseline{Asked: []string{foreign.server.URL}}).takeSample(t.Context(), l.restored())
		if err != nil || len(s.answers) != 2 {
			t.Fatalf("%s: %+v, %v", version, s, err)
		}
		if c := (&proof{Scope: a, done: l.restored()}).checkMembers(s); !c.ok {
			t.Errorf("%s: %s", version, c.detail)
		}
		a = l.agent(Options{REST: l.urls()[:1]}).withAgentsOf(baseline{Asked: []string{foreign.server.URL}})
		if s, err = a.takeSample(t.Context(), l.restored()); err != nil || len(s.names) != 2 {
			t.Errorf("%s: the foreign node hides one that has joined: %+v, %v", version, s, err)
		}
	}
}
