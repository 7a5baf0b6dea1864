package service

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// pageShows fails the test unless a page has the words in this order, and no element that others wrote.
func pageShows(t *testing.T, s *service, path string, words ...string) string {
	t.Helper()
	_, page := call(t, api{Service: s}.Handler(), "GET", path, "localhost", "")
	_, rest, _ := strings.Cut(page, "<body>")
	for _, word := range words {
		_, after, found := strings.Cut(rest, word)
		if !found || strings.Contains(page, "<script") {
			t.Fatalf("%s has a script, or lacks %q in:\n%s", path, word, rest)
		}
		rest = after
	}
	return page
}

// presetWatcher returns the stored observation, or an error for nil.
type presetWatcher struct{ atomic.Pointer[Observation] }

func (w *presetWatcher) Observe(context.Context) (Observation, error) {
	if o := w.Load(); o != nil {
		return *o, nil
	}
	return Observation{}, context.DeadlineExceeded
}

// The pages begin with the last answers of the members, also before an alert is due.
func TestPagesBeginWithState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w presetWatcher
		s, _, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: memoryRepository(t, "dcs"),
			Interval: time.Second, Timeout: time.Second,
			Watch: func(Observation) (Watcher, func(), error) { return &w, func() {}, nil }})
		defer stop()
		observe := func(o *Observation, words ...string) {
			t.Helper()
			w.Store(o)
			time.Sleep(time.Second)
			synctest.Wait()
			pageShows(t, s, "/clusters/dcs", words...)
		}
		s.Raise("other", message.Finding{Name: Stores, What: "of another cluster"})
		members := []MemberState{{Name: "<script>", State: "stopped", Class: "bad"},
			{Version: "3.5.1", Size: 2e9, Quota: 8e9}, {Version: "3.6.1", Size: 1e9, Quota: 2e9}}
		observe(&Observation{Quorum: decide.QuorumYes, Members: members},
			`"fair">dcs: a member is unhealthy`, "stopped", "50 % of the quota of 2", "3.5.1, 3.6.1")
		s.Clear("other")
		observe(nil, `"fair">dcs: quorum unknown`, `"members"><b>unknown`, `Database</b> <span class="soft">unknown`)
		pageShows(t, s, "/", `"fair">Not every member`)
		observe(&Observation{Quorum: decide.QuorumNo, Members: []MemberState{{Size: 1}}},
			`"bad">dcs: no quorum`, "quota unknown")
		pageShows(t, s, "/", `"bad">No quorum in dcs`)
		observe(&Observation{Quorum: decide.QuorumNo,
			Problems: []message.Finding{{Name: check.ProblemQuorum, What: "2 are down"}}},
			"no quorum", "2 are down", " open>", "Start no member yet", "Healthy members")
	})
}

func TestClusterPageShowsPast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		store := storagetest.Break(memory.New(time.Now), storagetest.Faults{List: func(string, string) error {
			if down.Load() {
				return storage.ErrUnreachable
			}
			return nil
		}})
		repo := repositoryOf(t, "dcs", repository.Named{Name: "main", Store: store})
		fail := recorded(repo, "backup", func(context.Context) (JobReport, error) { return JobReport{}, errOdd })
		s, _, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: repo, Deadline: time.Second,
			Jobs:     map[Kind]job{KindSnapshot: {Record: "backup", Work: fail}},
			Unproven: func(r catalog.Run) bool { return r.User == "bob" }})
		defer stop()
		pageShows(t, s, "/clusters/dcs", "no failed run", "no restore", "no drill", "no backup")

		_, _ = fail(t.Context(), slog.Default(), catalog.NewID(catalog.KindRun)) // by hand
		var err error
		for _, r := range []catalog.Run{{Outcome: "ok", User: "ann"}, {Outcome: "ok", User: "bob"},
			{Outcome: "stopped", Error: "<script>"}} {
			r.ID, r.Kind, r.Cluster, r.Started = catalog.NewID(catalog.KindRun), "restore", "dcs", time.Now().UTC()
			err = errors.Join(err, repo.Record(t.Context(), r))
			time.Sleep(time.Second)
		}
		for _, report := range []string{`{"outcome":"ok","rto_seconds":14}`, `{"outcome":"partly"}`,
			`{"outcome":"partly","failure":{"step":"finish"}}`,
			`{"outcome":"failed","failure":{"found":"<script>"}}`, `{"outcome":"ok"`} {
			d := catalog.Drill{ID: catalog.NewID(catalog.KindDrill), Time: time.Now().UTC()}
			err = errors.Join(err, repo.StoreDrill(t.Context(), d, map[string][]byte{catalog.DrillJSON: []byte(report)}))
			time.Sleep(time.Second)
		}
		if err = errors.Join(err, s.Demand("dcs")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		page := pageShows(t, s, "/clusters/dcs", "Failed runs", errOdd.Error(),
			"Restores", "did not finish", "&lt;script", "bob", "with warnings", "ann", "succeeded",
			"Drills", "result unknown", "FAILED", "&lt;script", "partly done", "missed an objective", "passed", "RTO 14 s")
		if n := strings.Count(page, ">failed<"); n != 2 {
			t.Errorf("2 runs have failed, and the page shows %d", n)
		}

		time.Sleep(2 * time.Minute)
		down.Store(true)
		pageShows(t, s, "/clusters/dcs") // requests a listing
		synctest.Wait()
		pageShows(t, s, "/clusters/dcs", "Runbook: stores", "Failed runs", errOdd.Error(), "unknown",
			"Restores", "unknown", "Drills", "unknown", "Backups")
	})
}

func TestPageShowsTimesAndEncryption(t *testing.T) {
	now := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	for encrypted, word := range map[bool]string{true: ", encrypted", false: ", not encrypted"} {
		c := ClusterState{Role: Leader}
		c.stored(Stored{At: now, Snaps: []catalog.Snapshot{{Revision: 1000000007, Encrypted: encrypted}},
			Changes: check.Changes{Ranges: catalog.Ranges{{State: catalog.RangeExact, Last: 1000000007,
				From: now.Add(-time.Hour), Until: now}}}})
		page, err := Status{Now: now, Clusters: []ClusterState{c}}.Page()
		text := strings.Join(strings.Fields(string(page)), " ")
		if !strings.Contains(text, word) || !strings.Contains(text, "08:00:00 UTC to 2026-11-22 09:00:00 UTC") ||
			strings.Contains(text, "1000000007") {
			t.Errorf("want %q, and times instead of revisions: %v\n%s", word, err, page)
		}
	}
}

// Capture stores changes between two listings. The timeline and the table must show the same end.
func TestRestorableHasOneEnd(t *testing.T) {
	now := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	listed, captured := now.Add(-time.Minute), now.Add(-time.Second)
	c := ClusterState{Role: Leader, Backups: new(1), Listed: &listed, StoredUntil: &captured,
		Ranges: catalog.Ranges{{State: catalog.RangeExact, From: now.Add(-time.Hour), Until: listed}}}

	s := Status{Now: now, Clusters: []ClusterState{c}}
	page, err := s.render(clusterText, clusterView{Card: s.detailedCard("")})
	for _, end := range []string{" to ", `"Until">`} {
		if !strings.Contains(string(page), end+when(captured)) || strings.Contains(string(page), end+when(listed)) {
			t.Errorf("want the end %s after %q: %v\n%s", when(captured), end, err, page)
		}
	}
	if !c.Ranges[0].Until.Equal(listed) {
		t.Error("the page has changed the listing")
	}
}
