package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/service"
	"github.com/requorum/requorum/storage/catalog"
)

// statuses returns states of serve for the page, with very long and unusual texts.
func statuses() map[string]service.Status {
	now := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) *time.Time { t := now.Add(-d); return &t }
	count := func(n int) *int { return &n }
	next := map[service.Kind]time.Time{service.KindSnapshot: now.Add(37 * time.Minute),
		service.KindVerify: now.Add(18 * time.Hour), service.KindDrill: now.Add(40 * 24 * time.Hour)}
	both := []service.StoreState{{Name: "main", OK: true}, {Name: "offsite", OK: true}}
	var runs []catalog.Run
	for i := range 168 {
		if i < 40 || i > 46 {
			runs = append(runs, catalog.Run{Kind: "backup", Outcome: "ok",
				Started: now.Add(-time.Duration(i) * time.Hour)})
		}
	}
	runs = append(runs, catalog.Run{Kind: "drill", Outcome: "ok", Started: now.Add(-100 * time.Hour)},
		catalog.Run{Kind: "drill", Outcome: "failed", Started: now.Add(-20 * time.Hour)})
	members := []service.MemberState{{Name: "etcd1", State: "serves", Class: "good"},
		{Name: "etcd2", State: "serves", Class: "good", Leader: true}, {Name: "etcd3", State: "serves", Class: "good"}}
	calm := func(name string) service.ClusterState {
		return service.ClusterState{Cluster: name, Role: service.Leader, Next: next, Backups: count(96),
			Newest: "bw3p7e7ggvd4", Time: ago(23 * time.Minute), Revision: 1_482_190_331,
			Verified: ago(8 * time.Minute),
			Drill:    &service.DrillState{Time: now.AddDate(0, 0, -20), RPO: 1380, RTO: 28.4}, Stores: both,
			Listed:  ago(4 * time.Minute),
			Members: members, Quorum: decide.QuorumYes,
			Ranges: catalog.Ranges{{State: catalog.RangeExact, First: 1_000_041_823, Last: 1_482_190_331,
				From: *ago(96 * time.Hour), Until: *ago(23 * time.Minute)}},
			Agents: []service.AgentState{{Name: "patroni /service/main", Leader: "db1", Live: true},
				{Name: "leased /locks/"}},
			History: service.NewHistory(runs, now), RPO: 90 * time.Minute}
	}
	drilled := calm("dcs")
	drilled.Drilled, drilled.Drill = &service.Rehearsed{ID: "d4t7k2m9q0xv", Time: *ago(20 * time.Minute), OK: true},
		&service.DrillState{Time: *ago(20 * time.Minute), RPO: 183, RTO: 28.4}
	well := service.Status{Now: now, Host: "backup-1.example.com", Version: "1.4.0", Metrics: true,
		Clusters: []service.ClusterState{drilled, calm("kube"), calm("payments-eu-central-1")}}

	troubled := well
	sick := calm("kubernetes-" + strings.Repeat("a-name-without-an-end-", 5))
	sick.Failed, sick.Drilled, sick.Verified, sick.Drill = 2, &service.Rehearsed{ID: "d4t7k2m9q0xw",
		Time: now.Add(-time.Hour)}, nil, nil
	sick.Stores = []service.StoreState{{Name: "main", OK: true}, {Name: strings.Repeat("offsite", 12)}}
	sick.Members = []service.MemberState{{Name: strings.Repeat("etcd1", 20), State: "stopped", Class: "bad"},
		{Name: "etcd2", State: "runs without a leader", Class: "bad"}, {Name: "etcd3", State: "no answer",
			Class: "fair"}}
	sick.Agents = []service.AgentState{{Name: "patroni /service/main", Problem: "no leader, db2: stopped", Live: true},
		{Name: "leased /locks/", Problem: "without keys"}}
	sick.Outages = []service.Outage{{From: now.Add(-44 * time.Hour), Until: now.Add(-41 * time.Hour)},
		{From: now.Add(-2 * time.Hour)}}
	held := calm("held")
	held.Held = true
	none := service.ClusterState{Cluster: "new", Role: service.Orphan, Backups: count(0), Listed: ago(0), Stores: both}
	troubled.Clusters = []service.ClusterState{calm("dcs"), held, none, {Cluster: "other", Role: service.Follower},
		{Cluster: "soon", Role: service.Leader}, sick}
	troubled.Alerts = []service.Alert{
		{Cluster: sick.Cluster, Since: *ago(3 * time.Hour), Name: "capture",
			Severity: message.Critical, What: "a restore may lack the changes of the last 3h",
			Advice: "see the log of serve for runs of kind snapshot"},
		{Cluster: sick.Cluster, Since: *ago(time.Hour), Name: "drill_failed",
			Severity: message.Warning, What: "drill d4t7k2m9q0xw failed at step \"check\": found: " +
				strings.Repeat("0123456789abcdef", 12) + " <script>alert(1)</script>"},
		{Since: *ago(time.Minute), Name: service.ReloadRefused, Severity: message.Critical,
			What:   "the changed configuration is refused, the one before stays: line 3: unknown key nonsense",
			Advice: "correct it, try it with requorum config check, and reload again"},
		{Cluster: "held", Since: *ago(time.Minute), Name: "access",
			Severity: message.UnknownSeverity,
			What:     "cluster held cannot be watched"},
	}
	many := well
	many.Clusters = nil
	for i := range 200 {
		many.Clusters = append(many.Clusters, calm(fmt.Sprintf("cluster-%03d", i)))
	}
	one, twelve := well, troubled
	one.Clusters = well.Clusters[:1]
	for i := range 12 - len(troubled.Clusters) {
		twelve.Clusters = append(twelve.Clusters[:len(twelve.Clusters):len(twelve.Clusters)],
			calm(fmt.Sprintf("cluster-%02d", i)))
	}
	return map[string]service.Status{"one": one, "twelve": twelve, "well": well, "troubled": troubled, "many": many,
		"nothing": {Now: now, Host: "here", Down: "the service stops"}}
}

// The status page is readable on small and large screens, in light and dark mode, without a network.
func TestStatusPage(t *testing.T) {
	need.Tier(t, need.Test)
	b := newBrowser(t)
	for _, name := range etcdtest.Variations([]string{"troubled", "nothing", "one"}, "twelve", "well", "many") {
		status := statuses()[name]
		page, err := status.Page()
		if err != nil {
			t.Fatal(err)
		}
		b.inspectPage(page, "status "+name)
		want := map[string]string{"one": "No problem is known", "twelve": "2 critical, 1 warning, 1 unknown",
			"well": "No problem is known", "troubled": "2 critical, 1 warning, 1 unknown",
			"many": "No problem is known", "nothing": "Schedules are not followed"}[name]
		if got := ask[string](b, "document.querySelector('#headline').innerText"); got != want {
			t.Errorf("%s: the headline is %q, want %q", name, got, want)
		}
		if cards := ask[int](b, "document.querySelectorAll('section[data-cluster]').length"); cards != len(
			status.Clusters) {
			t.Errorf("%s: %d cards for %d clusters", name, cards, len(status.Clusters))
		}
		const unused = "document.querySelector('.clusters').offsetWidth - document.querySelector('section').offsetWidth"
		if name == "one" && ask[int](b, unused) != 0 {
			t.Error("the only cluster does not fill the width of the page")
		}
		if every := ask[string](b, "document.querySelector('meta[http-equiv=refresh]').content"); every != "30" {
			t.Errorf("%s: the page is asked for anew every %q seconds", name, every)
		}
		if first := ask[string](b,
			"document.querySelector('section[data-cluster]')?.dataset.cluster ?? ''"); name == "troubled" &&
			!strings.HasPrefix(first, "kubernetes-") {
			t.Errorf("the cluster with a critical fault is not the first one, but %s", first)
		}
	}
}
