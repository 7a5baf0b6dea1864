package repository

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/storagetest"
)

func openTestLine(t *testing.T, r *Repository, id string) {
	t.Helper()
	if err := r.OpenLine(t.Context(), catalog.Line{Format: catalog.Format, Line: id, ClusterID: testCluster,
		Time: testTime, Source: catalog.LineLive}); err != nil {
		t.Fatal(err)
	}
}

func recordAll(t *testing.T, r *Repository, runs ...catalog.Run) {
	t.Helper()
	for _, run := range runs {
		if err := r.Record(t.Context(), run); err != nil {
			t.Fatal(err)
		}
	}
}

// Each restore leaves a line, and every command reads all of them.
func TestLinesAreReadAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := open(t, Options{Stores: named(storagetest.Break(memory.New(nil), storagetest.Faults{
			Get: func(string, int64) error { time.Sleep(time.Second); return nil }}))})
		for i := range 20 {
			openTestLine(t, r, fmt.Sprintf("l%011d", i))
		}
		begun := time.Now()
		lines, err := r.Lines(t.Context())
		if trips := time.Since(begun) / time.Second; len(lines) != 20 || err != nil || trips != 1 {
			t.Errorf("%d lines in %d round trips, %v", len(lines), trips, err)
		}
	})
}

// With a daily backup, 24 observations follow it. The last one is enough, unless serve could not give it the line.
func TestContinueReadsTheLastObservation(t *testing.T) {
	for _, c := range []struct {
		last  catalog.Seen
		reads int
	}{{catalog.Seen{Line: testLine, Revision: 124}, 1}, {catalog.Seen{Revision: 5}, 1 + 24}} {
		s, recorder := storagetest.Record(memory.New(nil))
		r := open(t, Options{Stores: named(s)})
		openTestLine(t, r, testLine)
		take(t, r, testTime, 100, []byte("db"))
		for n := 1; n <= 24; n++ {
			observation := run(n)
			observation.Kind, observation.Seen = catalog.WatchRecords, &catalog.Seen{Line: testLine, Revision: 100 + int64(n)}
			if n == 24 {
				observation.Seen = &c.last
			}
			recordAll(t, r, observation)
		}

		_, isOpened, _, err := r.Continue(t.Context(), catalog.Seen{ClusterID: testCluster, Revision: 110, RaftTerm: 9,
			Time: testTime.AddDate(0, 0, 2)})
		reads := slices.DeleteFunc(recorder.Calls(), func(call string) bool {
			return !strings.HasPrefix(call, "get dcs/runs/")
		})
		if !isOpened || err != nil || len(reads) != c.reads {
			t.Errorf("after %+v, a cluster that went back opens a line: %t, with %d reads, %v", c.last, isOpened,
				len(reads), err)
		}
	}
}

// A repeated check lists only the recent records, and still sees at once what the user does about an old restore.
func TestCachedRecords(t *testing.T) {
	const hours = 1000
	now, listedAfter := run(hours).Started, ""
	var failure error
	s := storagetest.Break(memory.New(nil), storagetest.Faults{List: func(prefix, after string) error {
		if strings.HasSuffix(prefix, catalog.RunsPrefix) {
			listedAfter = after
		}
		return failure
	}})
	r := open(t, Options{Stores: named(s), Buckets: []string{"main"}, Now: func() time.Time { return now },
		Trust: archive.TrustSettings{Cache: archive.NewPrivateCache(filepath.Join(t.TempDir(), "cache"))}})
	restore := func(n int) catalog.Run {
		record := run(n)
		record.Kind = catalog.RestoreRecords
		return record
	}
	for n := range hours {
		recordAll(t, r, run(n))
	}
	recordAll(t, r, restore(1))
	expect := func(when string, count int, isRecalled bool) []catalog.Run {
		t.Helper()
		found, err := r.Restores(t.Context())
		if err != nil || len(found) != count || (listedAfter > "dcs/"+catalog.RunsSince(testTime)) != isRecalled {
			t.Fatalf("%s: %d restores, listed after %s, %v", when, len(found), listedAfter, err)
		}
		return found
	}

	expect("at first", 1, false)
	recordAll(t, r, restore(hours-1))
	expect("after a new restore", 2, true)
	if listed := r.ListRecords(t.Context(), run(500).Started).Runs(); len(listed) != hours-500+1 {
		t.Errorf("%d records in the second half", len(listed))
	}

	if err := r.Acknowledge(t.Context(), restore(1), catalog.Acknowledgement{Time: now}); err != nil {
		t.Fatal(err)
	}
	if expect("after an acknowledgement", 2, true)[0].Acknowledged == nil {
		t.Error("the acknowledgement of the old restore is missing")
	}

	failure = storage.ErrUnreachable
	if found, err := r.Restores(t.Context()); !errors.Is(err, failure) || len(found) > 0 {
		t.Errorf("the cache has answered for an unreachable store: %d restores, %v", len(found), err)
	}
	failure = nil

	if err := s.Delete(t.Context(), "dcs/"+catalog.RunKey(restore(1))); err != nil {
		t.Fatal(err)
	}
	expect("after a deletion", 1, false)

	recordAll(t, r, restore(2))
	now = now.Add(recordsCacheAge + time.Second)
	expect("when the cache is old", 2, false)
}
