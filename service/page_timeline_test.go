package service

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcdtest/cloud"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

var timelineNow = time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)

func hoursAgo(n int) time.Time { return timelineNow.Add(-time.Duration(n) * time.Hour) }

// eventfulCluster has a gap, and a mass deletion that a restore has followed.
func eventfulCluster() ClusterState {
	return ClusterState{Cluster: "dcs", Role: Leader, Backups: new(4), Listed: &timelineNow,
		Ranges: catalog.Ranges{
			{State: catalog.RangeExact, First: 1, Last: 10, From: hoursAgo(126), Until: hoursAgo(105)},
			{State: catalog.RangeGap, First: 11, Last: 19, From: hoursAgo(105), Until: hoursAgo(84)},
			{State: catalog.RangeExact, First: 20, Last: 40, From: hoursAgo(84), Until: hoursAgo(42)},
			{State: catalog.RangeExact, First: 1000, Last: 1010, From: hoursAgo(21), Until: hoursAgo(1)}},
		Past: Past{
			Backups: []PastBackup{{ID: "b1", Time: hoursAgo(126), Bytes: 400, Keys: 50}, {ID: "b2", Time: hoursAgo(84)},
				{ID: "b3", Time: hoursAgo(63), Failed: true}, {ID: "b4", Time: hoursAgo(21), Bytes: 800, Keys: 10}},
			Deletions: []decide.Deletion{{Time: hoursAgo(63), Deleted: 40, Of: 50, Before: 30, Last: 31}},
			Restores:  []catalog.Run{{Kind: "restore", Outcome: "ok", Started: hoursAgo(21)}, {Started: hoursAgo(200)}}}}
}

func TestTimelineShowsTheWeek(t *testing.T) {
	line := newTimeline(eventfulCluster(), timelineNow)
	var got []string
	shapes := line.Periods()
	for _, e := range line.Events() {
		shapes = append(shapes, e.shape)
	}
	for _, s := range shapes {
		got = append(got, fmt.Sprintf("%s %.1f+%.1f", s.Class, s.X, s.Width))
	}
	want := []string{"exact 25.0+12.5", "gap 37.5+12.5", "exact 50.0+25.0", "exact 87.5+11.9",
		"gap 37.5+0.0", "deletion 62.5+0.0", "restore 87.5+0.0"}
	if !slices.Equal(got, want) {
		t.Errorf("the timeline has %q, want %q", got, want)
	}
	if good, bad := line.BackupPath(false), line.BackupPath(true); strings.Count(good, "M") != 3 || bad != "M62.50 0v1" {
		t.Errorf("the backups are %q, and the damaged ones %q", good, bad)
	}
}

// A new installation must not have an empty week.
func TestTimelineFitsTheBackups(t *testing.T) {
	for age, want := range map[time.Duration]string{time.Minute: "10m", 5 * time.Hour: "24h", 9 * week: "7d"} {
		c := ClusterState{Past: Past{Backups: []PastBackup{{Time: timelineNow.Add(-age)}}}}
		if got := newTimeline(c, timelineNow).Zoom(); got != want {
			t.Errorf("with a backup of %s ago, the zoom is %s, want %s", age, got, want)
		}
	}
}

// The time of a backup would select the backup before it.
func TestNewestLinkNamesABackup(t *testing.T) {
	c := eventfulCluster()
	if link := newTimeline(c, timelineNow).Newest(); !strings.Contains(link, "at=2026-11-22T11%3A00%3A00Z") {
		t.Errorf("with changes after the last backup, the link is %s", link)
	}
	c.Ranges[3].Until = hoursAgo(21)
	if link := newTimeline(c, timelineNow).Newest(); !strings.Contains(link, "at=b4") {
		t.Errorf("without them, the link is %s", link)
	}
}

func TestChoice(t *testing.T) {
	withStore := func(c message.Command) message.Command { return c.With(message.Flag{Name: "--store", Value: "/s"}) }
	unlisted := eventfulCluster()
	unlisted.Ranges = nil
	for _, test := range []struct {
		cluster         ClusterState
		text, at, class string // at is "" without a command
		lastStored      time.Time
	}{
		{cluster: eventfulCluster(), text: "50h ago", at: "2026-11-20T10:00:00Z", class: "good"},
		{cluster: eventfulCluster(), text: "10:30", at: "2026-11-22T10:30:00Z", class: "good"},
		{cluster: eventfulCluster(), text: "2026-11-22 10:30+02", at: "2026-11-22T08:30:00Z", class: "good"},
		{eventfulCluster(), "100h ago", "2026-11-18T08:00:00Z", "fair", hoursAgo(105)}, // in the gap
		{eventfulCluster(), "30h ago", "2026-11-21T06:00:00Z", "fair", hoursAgo(42)},   // between the lines
		{eventfulCluster(), "now", "2026-11-22T12:00:00Z", "fair", hoursAgo(1)},
		{cluster: eventfulCluster(), text: "30", at: "30", class: "good"},
		{cluster: eventfulCluster(), text: "b2", at: "b2", class: "good"},
		{cluster: eventfulCluster(), text: "b3", class: "bad"},
		{cluster: eventfulCluster(), text: "300h ago", class: "bad"},
		{cluster: eventfulCluster(), text: "2027-01-01", class: "bad"},
		{cluster: eventfulCluster(), text: "<script>; reboot", class: "bad"},
		{cluster: unlisted, text: "50h ago", at: "2026-11-20T10:00:00Z", class: "fair"},
	} {
		s := Status{Now: timelineNow, Clusters: []ClusterState{test.cluster}}
		card := s.detailedCard("dcs")
		card.Timeline = card.Timeline.choose(url.Values{"at": {test.text}, "zoom": {"1h"}}, withStore)
		c, want := card.Timeline.Choice, ""
		if test.at != "" {
			want = "requorum restore dcs --at " + test.at + " --store /s"
		}
		if c.Command != want || c.Result.Class != test.class {
			t.Errorf("%s: got %+v, want %q as %s", test.text, c, want, test.class)
		}
		if !test.lastStored.IsZero() && !strings.Contains(c.Result.Text, when(test.lastStored)) {
			t.Errorf("%s: %q lacks the last stored state, of %s", test.text, c.Result.Text, test.lastStored)
		}
		if c.IsValid() && !card.Timeline.overlaps(c.time, c.time) {
			t.Errorf("%s is not on the timeline of %s", test.text, card.Timeline.Caption())
		}

		// A refresh would clear the form, and the selection of the command.
		page, err := s.render(clusterText, clusterView{Card: card})
		if text := string(page); err != nil || !strings.Contains(text, want) || strings.Contains(text, "<script") ||
			strings.Contains(text, "http-equiv") {
			t.Errorf("%s: the page lacks the command, has a script, or refreshes: %v", test.text, err)
		}
	}
}

// The scale includes the quota only if the line stays readable. A backup with an unread manifest is no fall to 0.
func TestTrends(t *testing.T) {
	for quota, want := range map[int64]string{
		1600: "1.6 kB, 0: 25.00,75.0 87.50,50.0", 1e6: "840 B, -1: 25.00,52.4 87.50,4.8",
	} {
		c := card{ClusterState: eventfulCluster(), now: timelineNow}
		c.Members = []MemberState{{Size: 800, Quota: quota}}
		size, keys := c.Trends()[0], c.Trends()[1]
		_, points, _ := strings.Cut(size.Points, " ")
		if got := fmt.Sprintf("%s, %.0f: %s", size.Top, size.Limit, points); got != want {
			t.Errorf("with a quota of %d, the chart is %q, want %q", quota, got, want)
		}
		if keys.Top != "52" || !strings.HasSuffix(keys.Points, "25.00,3.8 87.50,80.8") {
			t.Errorf("the chart of the keys is %+v", keys)
		}
	}
}

// A search and a backup can report the same deletion, and each can have seen only a part.
func TestDeletionIsShownOnce(t *testing.T) {
	var p pastCache
	p.addDeletion(decide.Deletion{Before: 1, Last: 2, Deleted: 99, Time: hoursAgo(200)}, timelineNow)
	p.addDeletion(decide.Deletion{Before: 10, Last: 30, Deleted: 20}, timelineNow)
	recorded := `{"found":[{"before":5,"last":6,"deleted":70}],` +
		`"lasting":{"found":[{"before":10,"last":50,"deleted":40},{"before":50,"last":51,"deleted":25}]}}`
	for _, d := range decide.RecordedDeletions(catalog.Manifest{Time: hoursAgo(1), Deletions: []byte(recorded)}) {
		p.addDeletion(d, timelineNow)
	}
	p.addDeletion(decide.Deletion{Before: 10, Last: 30, Deleted: 20}, timelineNow)
	if got := p.of(&Stored{}).Deletions; len(got) != 2 || got[0].Deleted != 40 || got[1].Deleted != 25 {
		t.Errorf("the deletions are %+v", got)
	}
}

// countedGets counts the reads of a store.
type countedGets struct {
	storage.Store
	gets *atomic.Int64
}

func (s countedGets) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	s.gets.Add(1)
	return s.Store.Get(ctx, key, offset)
}

// The trends come from the manifests, and a refresh of the page reads none of them again.
func TestPageReadsManifestsOnce(t *testing.T) {
	mock := cloud.Start(t, cloud.Options{})
	synctest.Test(t, func(t *testing.T) {
		s := load{cloud: "s3", age: 3 * time.Hour}.newSimulation(t, mock)
		s.makePast()
		var gets atomic.Int64
		var cache *archive.CachedStore
		s.opened = func(c *archive.CachedStore) { cache, c.Store = c, countedGets{c.Store, &gets} }
		defer s.serve()()
		time.Sleep(3 * time.Minute)
		synctest.Wait()

		pageShows(t, s.service, "/", "Database", "<polyline", "Keys", "<polyline")
		backups := s.service.states()[0].Past.Backups
		if len(backups) < 3 || slices.ContainsFunc(backups, func(b PastBackup) bool { return b.Bytes == 0 || b.Keys != 1 }) {
			t.Errorf("the backups are %+v", backups)
		}
		cache.Forget("")
		gets.Store(0)
		if pageShows(t, s.service, "/", "<polyline"); gets.Load() > 0 {
			t.Errorf("a refresh has read %d objects", gets.Load())
		}
	})
}

func TestHeadlineNamesTheProblem(t *testing.T) {
	for want, alerts := range map[string][]Alert{
		"dcs: many keys were deleted":   {{Cluster: "dcs", Name: "deletion"}},
		"dcs: the quorum is at risk":    {{Cluster: "dcs", Name: "quorum"}},
		"The configuration was refused": {{Name: ReloadRefused}},
		"dcs: a backup has failed, and 1 more problem": {{Name: Stores, Severity: message.Warning},
			{Cluster: "dcs", Name: failedName(KindSnapshot), Severity: message.Critical}},
	} {
		s := Status{Clusters: []ClusterState{{Cluster: "dcs", Role: Leader, Quorum: decide.QuorumYes}}, Alerts: alerts}
		if got := (statusView{s}).Headline(); got != want {
			t.Errorf("the headline is %q, want %q", got, want)
		}
	}
}
