package service

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/message"
)

// An outage is one problem with one remedy. That hides no warning, no severity, and no problem of another cluster.
func TestOutageIsOneProblem(t *testing.T) {
	page, err := Status{
		Clusters: []ClusterState{{Cluster: "dcs"}, {Cluster: "other"}},
		Alerts: []Alert{
			{Cluster: "dcs", Name: "member_down", Severity: message.Warning, Cause: check.ProblemQuorum,
				What: "m1 is empty: do not start it", First: "stop Patroni"},
			{Cluster: "dcs", Name: check.ProblemQuorum, Severity: message.UnknownSeverity, Advice: "repair it"},
			{Cluster: "dcs", Name: check.ProblemRPO, Severity: message.Critical, Cause: check.ProblemQuorum,
				What: "the backup is old", Advice: "take a backup"},
			{Cluster: "other", Name: "member_down", Severity: message.Warning, Cause: check.ProblemQuorum},
		},
	}.Page()
	if err != nil {
		t.Fatal(err)
	}

	for text, want := range map[string]int{
		">dcs: quorum unknown, and 1 more problem<": 1, ">1 problem<": 2, "<li>": 2, " open>": 1,
		"do not start it": 1, "First: stop Patroni": 1, "the backup is old": 1, "repair it": 1, "take a backup": 0,
	} {
		if got := strings.Count(string(page), text); got != want {
			t.Errorf("the page has %q %d times, want %d", text, got, want)
		}
	}
}

// The outage of its only store explains why a cluster stores nothing. With a store that answers, the cause is unknown.
func TestStoreOutageIsOneProblem(t *testing.T) {
	s := Status{Clusters: []ClusterState{
		{Cluster: "one", Stores: []StoreState{{Name: "main"}}},
		{Cluster: "two", Stores: []StoreState{{Name: "main"}, {Name: "far", OK: true}}},
	}}
	s.Alerts = []Alert{
		{Name: Stores},
		{Cluster: "one", Name: "capture"},
		{Cluster: "one", Name: check.ProblemRPO},
		{Cluster: "two", Name: check.ProblemRPO},
	}
	got := s.groupByCause(s.Alerts)
	if len(got) != 2 || len(got[0].Effects) != 2 || got[1].Cluster != "two" {
		t.Errorf("want the store with two effects, and the problem of cluster two: %+v", got)
	}
	if first := (statusView{Status: s}).Cards()[0]; len(first.Problems) != 1 {
		t.Errorf("the card counts other problems than the headline: %+v", first)
	}
}
