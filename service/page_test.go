package service

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// What stores, members and agents said is shown as text, never as a part of the page; and the page may load and run
// nothing.
func TestPageEscapes(t *testing.T) {
	const evil = `"><script>alert(1)</script><img src=x onerror=alert(1)>`
	now := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	none := 0
	page, err := Status{Now: now, Host: evil, Version: evil, Down: evil, Metrics: true, Notices: []string{evil},
		Clusters: []ClusterState{{Cluster: evil, Role: Leader, Backups: &none, Listed: &now, Newest: evil, Time: &now,
			Drilled: &Rehearsed{ID: evil, Time: now}, Stores: []StoreState{{Name: evil}},
			Next: map[Kind]time.Time{Kind(evil): now}}},
		Alerts: []Alert{
			{Offer: message.Of(message.Run("check", evil).OnlyIf(evil), message.Paste(evil))},
			{Name: evil, Severity: message.Severity(evil), What: evil, Advice: evil,
				Cluster: evil, Since: now},
			{Name: evil, What: evil}}}.Page()
	if err != nil {
		t.Fatal(err)
	}
	for _, word := range []string{"<script", "<img", "http://", "https://"} {
		if strings.Contains(string(page), word) {
			t.Errorf("%s stands in the page:\n%s", word, page)
		}
	}
	if n := strings.Count(string(page), "&lt;script&gt;alert(1)"); n < 12 {
		t.Errorf("%d of the texts are shown:\n%s", n, page)
	}
	w := httptest.NewRecorder()
	api{Service: newService(serviceOptions{})}.Handler().ServeHTTP(w, func() *http.Request {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
		r.Host = "localhost"
		return r
	}())
	policy := w.Result().Header.Get("Content-Security-Policy")
	if w.Code != http.StatusOK || !strings.Contains(policy, "default-src 'none'") ||
		!strings.Contains(policy, "frame-ancestors 'none'") || w.Result().Header.Get("Cache-Control") != "no-store" {
		t.Errorf("answer %d with policy %q: %v", w.Code, policy, w.Result().Header)
	}
	if !strings.Contains(w.Body.String(), "the service has not begun") {
		t.Errorf("a service that has not begun says\n%s", w.Body)
	}
}

// The page and the API show the same for a cluster: its newest good backup with verdict and drill, stores that do not
// answer, the last drill.
func TestStates(t *testing.T) {
	now := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	ago := func(h int) time.Time { return now.Add(-time.Duration(h) * time.Hour) }
	good := catalog.Snapshot{ID: "bgood0000000", Time: ago(5), Revision: 40, VerifiedAt: ago(2),
		Drilled: catalog.Rehearsal{Drill: catalog.Drill{ID: "d0000000000a", Time: ago(1)}, Failed: true}}
	bad := catalog.Snapshot{ID: "bbad00000000", Time: ago(1), Revision: 50, FailedAt: ago(1)}
	old := catalog.Snapshot{ID: "bxld00000000", Time: ago(9), Revision: 30}
	c := ClusterState{Cluster: "dcs", Role: Leader, Quorum: decide.QuorumYes,
		Next: map[Kind]time.Time{KindVerify: now.Add(3 * time.Hour), KindSnapshot: now.Add(time.Hour)}}
	c.stored(Stored{At: now, Snaps: []catalog.Snapshot{old, good, bad},
		StoreErr: map[string]error{"main": nil, "away": errStore},
		Drill:    &LastDrill{ago(48), 23 * time.Minute, 14 * time.Second}})
	text, err := json.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	for _, word := range []string{`"backups":3`, `"newest":"bgood0000000"`, `"newest_revision":40`,
		`"newest_verified_at":"2026-11-22T07:00:00Z"`,
		`"newest_drill":{"id":"d0000000000a","time":"2026-11-22T08:00:00Z","ok":false}`,
		`"failed":1`, `"last_drill":{"time":"2026-11-20T09:00:00Z","rpo_seconds":1380,"rto_seconds":14}`,
		`"stores":[{"name":"away","ok":false},{"name":"main","ok":true}]`, `"listed_at":"2026-11-22T09:00:00Z"`} {
		if !strings.Contains(string(text), word) {
			t.Errorf("%s is missing: %s", word, text)
		}
	}
	other := ClusterState{Cluster: "other", Role: Follower}
	s := Status{Now: now, Host: "here", Clusters: []ClusterState{other, {Cluster: "calm", Role: Leader}, c},
		Alerts: []Alert{
			{Name: "stores", Severity: message.Warning, What: "store away is away", Cluster: "dcs",
				Since: ago(1)},
			{Name: "no_quorum", Severity: message.Critical, What: "no quorum", Cluster: "dcs",
				Since: ago(1)}}}
	page, err := s.Page()
	if err != nil {
		t.Fatal(err)
	}
	at := 0
	for _, word := range []string{"dcs: no quorum, and 1 more problem</h1>", "critical", "dcs: no quorum", "1h ago",
		"warning", "store away is away", `data-cluster="dcs"`, "2 problems", "5h ago", "bgood0000000", "verified 2h ago",
		"FAILED in drill d0000000000a", "2d ago", "RTO 14 s, RPO 23m", "1 with a failed verification",
		"away <span class=\"bad\">does not answer", "main <span class=\"good\">answers", "snapshot in 1h",
		"verify in 3h",
		// in this order: the problems come first, and then the clusters that have them
		`data-cluster="other"`, "another replica", `data-cluster="calm"`, "quorum unknown"} {
		i := strings.Index(string(page[at:]), word)
		if i < 0 {
			t.Fatalf("%q is not on the page, or not after what comes before it:\n%s", word, page[at:])
		}
		at += i
	}
	unread := ClusterState{Cluster: "unread", Role: Leader}
	unread.stored(Stored{At: now, StoreErr: map[string]error{"away": errStore}, SnapsErr: errStore})
	page, err = Status{Now: now, Clusters: []ClusterState{unread},
		Alerts: []Alert{{Severity: message.Warning},
			{Severity: message.Warning}}}.Page()
	if text, jsonErr := json.Marshal(unread); err != nil || jsonErr != nil ||
		!strings.Contains(string(text), `"backups":null`) {
		t.Errorf("backups that nobody could list: %s", text)
	}
	for _, word := range []string{"and 1 more problem", "not every store has answered", "does not answer"} {
		if !strings.Contains(string(page), word) {
			t.Errorf("%q is not on the page:\n%s", word, page)
		}
	}
	if strings.Contains(string(page), "no good one") {
		t.Error("backups that nobody could list are none")
	}
	n := 1
	known := ClusterState{Cluster: "known", Role: Leader, Quorum: decide.QuorumYes, Backups: &n, Listed: &now}
	for class, clusters := range map[string][]ClusterState{"good": {known}, "quiet": {known, other},
		"fair": {known, other, {Cluster: "lacks", Role: Leader, Quorum: decide.QuorumYes, Backups: &n, Listed: &now,
			Stores: []StoreState{{Name: "away"}}}}} {
		if calm, err := (Status{Now: now, Clusters: clusters}).Page(); err != nil ||
			!strings.Contains(string(calm), `<h1 id="headline" class="`+class+`">No problem is known`) {
			t.Errorf("without a problem, %s: %v\n%s", class, err, calm)
		}
	}
	known.Agents = []AgentState{{Live: true, Problem: "no leader"}}
	page, err = Status{Now: now, Clusters: []ClusterState{known}}.Page()
	if err != nil || !strings.Contains(string(page), `class="fair">Clients have problems`) {
		t.Errorf("with an agent that has a problem: %v\n%s", err, page)
	}
}

func TestTrackOutages(t *testing.T) {
	at := func(hours int) time.Time { return time.Date(2026, 11, 1, hours, 0, 0, 0, time.UTC) }
	var outages []Outage
	for hour, down := range []bool{false, true, true, false, false, true} {
		outages = trackOutages(outages, down, at(hour))
	}
	if want := []Outage{{at(1), at(3)}, {From: at(5)}}; !slices.Equal(outages, want) {
		t.Errorf("the outages are %v, expected %v", outages, want)
	}
	if outages = trackOutages(outages, true, at(4).Add(week)); len(outages) != 1 {
		t.Errorf("an outage is remembered for longer than the page shows it: %v", outages)
	}
}

// A cluster without Patroni must not be shown with an agent that has lost its keys.
func TestAgentStates(t *testing.T) {
	facts := catalog.Facts{Agents: []catalog.AgentFacts{
		{Name: "patroni /service/main", Data: []byte(`[{"scope":"main"}]`)},
		{Name: "leased /locks/", Data: []byte("[]")}, {Name: "patroni (unconfigured)", Data: []byte("[]")}}}
	want := []AgentState{{Name: "patroni /service/main"}, {Name: "leased /locks/", Problem: "without keys"}}
	stored := agentStates(facts)
	if !slices.Equal(stored, want) {
		t.Errorf("the agents are %v, expected %v", stored, want)
	}
	live := AgentState{Name: "leased /locks/", Leader: "a", Live: true}
	if got := withStored([]AgentState{live}, stored); !slices.Equal(got, []AgentState{live, want[0]}) {
		t.Errorf("with the running cluster, the agents are %v", got)
	}
}

// Long errors of a store must not push the advice and the other problems off the screen of a phone.
func TestLongErrorsAreFolded(t *testing.T) {
	what := "store main cannot be listed: " + strings.Repeat("dial tcp: connection refused, ", 20) + "the end"
	for name, isFolded := range map[message.Code]bool{Stores: true, failedName(KindSnapshot): true, "member_down": false} {
		page, err := Status{Alerts: []Alert{{Name: name, What: what}}}.Page()
		if err != nil {
			t.Fatal(err)
		}
		visible, _, _ := strings.Cut(string(page), "<details")
		if !strings.Contains(visible, "store main cannot be listed") || !strings.Contains(string(page), what) {
			t.Errorf("%s: a part of the message is missing:\n%s", name, page)
		}
		if strings.Contains(visible, what) == isFolded {
			t.Errorf("%s: want folded = %t:\n%s", name, isFolded, page)
		}
	}
}
