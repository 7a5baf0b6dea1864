package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/service"
	"github.com/requorum/requorum/storage/catalog"
)

// exampleWeek returns a week of hourly backups with captured changes, a gap, a mass deletion and a restore.
func exampleWeek(now time.Time) (ranges catalog.Ranges, past service.Past) {
	ago := func(hours float64) time.Time { return now.Add(-time.Duration(hours * float64(time.Hour))) }
	for hours := 170; hours >= 0; hours-- {
		if hours < 118 && hours > 109 {
			continue
		}
		keys := int64(61_000 - 70*hours + 1500*(hours%24)/24)
		b := service.PastBackup{ID: fmt.Sprintf("b%011d", hours), Time: ago(float64(hours)).Add(-23 * time.Minute),
			Keys: keys, Bytes: 14_000*keys + int64(170-hours)*2_500_000}
		if hours < 45 { // a restore leaves out the history
			b.Bytes -= 300_000_000
		} else if hours == 45 {
			b.Keys -= 41_200
		}
		past.Backups = append(past.Backups, b)
	}
	past.Deletions = []decide.Deletion{{Time: ago(45.6), Deleted: 41_200, Of: 59_100, Before: 8_412_077, Last: 8_412_078}}
	past.Restores = []catalog.Run{{Kind: catalog.RestoreRecords, Outcome: "ok", Started: ago(45.1), User: "root",
		Host: "backup-1"}}
	return catalog.Ranges{
		{State: catalog.RangeExact, First: 1, Last: 3_900_000, From: ago(171), Until: ago(118)},
		{State: catalog.RangeGap, First: 3_900_001, Last: 4_400_000, From: ago(118), Until: ago(109.4)},
		{State: catalog.RangeExact, First: 4_400_001, Last: 8_440_000, From: ago(109.4), Until: ago(45.1)},
		{State: catalog.RangeExact, First: 1_008_440_000, Last: 1_011_190_331, From: ago(45), Until: ago(0.1)},
	}, past
}

// statuses returns states of serve for the page, with very long and unusual texts.
func statuses() map[string]service.Status {
	now := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) *time.Time { t := now.Add(-d); return &t }
	count := func(n int) *int { return &n }
	next := map[service.Kind]time.Time{service.KindSnapshot: now.Add(37 * time.Minute),
		service.KindVerify: now.Add(18 * time.Hour), service.KindDrill: now.Add(40 * 24 * time.Hour)}
	both := []service.StoreState{{Name: "main", OK: true}, {Name: "offsite", OK: true}}
	ranges, past := exampleWeek(now)
	var members []service.MemberState
	for i := range 3 {
		members = append(members, service.MemberState{Name: fmt.Sprint("etcd", i+1), State: "healthy", Class: "good",
			Leader: i == 1, Version: "3.7.5", Size: past.Backups[len(past.Backups)-1].Bytes, Quota: 2 << 30})
	}
	calm := func(name string) service.ClusterState {
		return service.ClusterState{Cluster: name, Role: service.Leader, Next: next, Backups: count(len(past.Backups)),
			Newest: "bw3p7e7ggvd4", Time: ago(23 * time.Minute), Revision: 1_482_190_331,
			Verified: ago(8 * time.Minute),
			Drill:    &service.DrillState{Time: now.AddDate(0, 0, -20), RPO: 1380, RTO: 28.4}, Stores: both,
			Listed:  ago(4 * time.Minute),
			Members: members, Quorum: decide.QuorumYes,
			Ranges: ranges, Past: past,
			Agents: []service.AgentState{{Name: "patroni /service/main", Leader: "db1", Live: true},
				{Name: "leased /locks/"}}}
	}
	drilled := calm("dcs")
	drilled.StoredUntil, drilled.Encrypted, drilled.Agents = ago(3*time.Second), true, drilled.Agents[:1]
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
		trouble := statuses()["troubled"].Alerts[0].Cluster + ": changes are not stored, and 3 more problems"
		want := map[string]string{"one": "No problem is known", "twelve": trouble, "well": "No problem is known",
			"troubled": trouble, "many": "No problem is known", "nothing": "Schedules are not followed"}[name]
		if got := ask[string](b, "document.querySelector('#headline').innerText"); got != want {
			t.Errorf("%s: the headline is %q, want %q", name, got, want)
		}
		if cards := ask[int](b, "document.querySelectorAll('section[data-cluster]').length"); cards != len(
			status.Clusters) {
			t.Errorf("%s: %d cards for %d clusters", name, cards, len(status.Clusters))
		}
		if n := ask[int](b, `document.querySelectorAll('a:not([href^="/clusters/"])').length`); n > 0 {
			t.Errorf("%s: %d links lead to no page", name, n)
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

// The command that the page shows for a moment on its timeline restores the keys of this moment, without JavaScript.
func TestChosenMomentIsRestored(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: "    capture: 1s\n"})
	b, port := newBrowser(t), etcdtest.FreePort(t)
	s.replace("spool_dir:", fmt.Sprintf("serve: {listen: '127.0.0.1:%d', watch: 1s}\nspool_dir:", port))
	s.put(1, 30)
	serve := s.start("serve")
	until(t, "the first backup", func() bool { return strings.Contains(page(port, "/api/v1/clusters"), "stored_until") })

	s.objectWith(s.put(31, 40))
	want := s.rows()
	const step = 5 * time.Second // between the moments of the shortest timeline
	moment := time.Now().UTC().Add(time.Second + step).Truncate(step)
	until(t, "the moment to pass", func() bool { return time.Since(moment) > 2*time.Second })
	beforeDeletion := s.put(41, 45)
	s.objectWith(etcdtest.Delete(t, s.Client(t), "/app/", clientv3.WithPrefix()))
	until(t, "the deletion on the timeline", func() bool { return strings.Contains(page(port, "/"), "flag deletion") })

	b.disableScripts()
	b.do(chromedp.EmulateViewport(1280, 1600), chromedp.Navigate(fmt.Sprintf("http://127.0.0.1:%d/", port)))
	b.follow(".events a")
	const shown = "document.querySelector('#command').innerText"
	if got := ask[string](b, shown); got != fmt.Sprint("requorum restore dcs --at ", beforeDeletion) {
		t.Errorf("the command for the state before the deletion is %q, want revision %d", got, beforeDeletion)
	}
	b.follow(fmt.Sprintf(".slots a[title^=%q]", moment.Format(time.DateTime)))
	b.picture("chosen moment")
	args := command.Split(ask[string](b, shown))
	if result := ask[string](b, "document.querySelector('#result').className"); result != "good" {
		t.Errorf("a stored moment is shown as %q", result)
	}

	until(t, "the times of list on the timeline", func() bool {
		var listed catalog.Ranges
		s.run("list", "dcs", "--ranges", "-o", "json").Exits(t, command.ExitOK).Decode(t, &listed)
		return len(listed) == 1 &&
			strings.Contains(page(port, "/clusters/dcs"), "every revision from "+listed[0].From.Format(time.DateTime))
	})

	serve.Signal(t, syscall.SIGTERM)
	serve.Wait(t)
	s.lose()
	s.run(slices.Concat(args[1:], []string{"--yes"})...).Exits(t, command.ExitOK)
	etcdtest.MustEqual(t, want, s.rows())
}
