package patroni

import (
	"net/http"
	"net/http/httptest"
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
