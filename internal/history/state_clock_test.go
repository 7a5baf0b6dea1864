package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage/catalog"
)

const year = 365 * 24 * time.Hour

// stepped makes the clock wrong from revision first to revision last.
func stepped(first, last int64, by time.Duration) event {
	return func(w *stateWorld) {
		for revision := first; revision <= last; revision++ {
			w.steps[revision] = by
		}
	}
}

func steppedBackups(by time.Duration) stateEvents {
	return stateEvents{stepped(20, 20, by), backup("A", 10), backup("B", 20), backup("C", 30)}
}

// steppedChanges has a step at the revisions 20 and 21, and objects that end at some revisions.
func steppedChanges(by time.Duration, ends ...int64) stateEvents {
	all, first := stateEvents{stepped(20, 21, by), backup("A", 10)}, int64(11)
	for _, last := range ends {
		all, first = all.then(stateCaptured(first, last)), last+1
	}
	return all
}

func TestMomentsNearAStep(t *testing.T) {
	for _, c := range []struct {
		name   string
		events stateEvents
		at     string
		want   string // an outcome, or the offers of a refusal
	}{
		{"before a backup that is dated back", steppedBackups(-time.Hour), "12:15", "A or B"},
		{"before the first backup", steppedBackups(-time.Hour), "12:05", "B"},
		{"after the next backup", steppedBackups(-time.Hour), "12:35", "C 30 inexact"},
		{"before a backup that is dated ahead", steppedBackups(time.Hour), "12:15", "A 10 inexact"},
		{"before its time", steppedBackups(time.Hour), "12:35", "A or C"},
		{"after its time", steppedBackups(time.Hour).then(backup("D", 80)), "13:25", "D 80 inexact"},
		{"its time is in the future", steppedBackups(year), "12:35", "C 30 inexact"},

		{"an object is dated back", steppedChanges(-time.Hour, 15, 21, 30), "12:17:30", "A@17 or A@21"},
		{"after it", steppedChanges(-time.Hour, 15, 21, 30), "12:25:30", "A+ 25"},
		{"an object is dated ahead", steppedChanges(time.Hour, 15, 21, 30), "12:25:30", "A@19 or A@25"},
		{"before it", steppedChanges(time.Hour, 15, 21, 30), "12:17:30", "A+ 17"},
		{"the step is within an object", steppedChanges(time.Hour, 30), "12:25:30", "A@19 or A@25"},
		{"a step into the future", steppedChanges(year, 30), "12:25:30", "A+ 25"},
		{"only the changes show the step", stateEvents{stepped(30, 30, -10*time.Minute), backup("A", 10),
			stateCaptured(11, 29), backup("B", 30)}, "12:25:30", "B@25 or B"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w, f := c.events.build(t)
			p, err := f.Resolve(t.Context(), Request{At: c.at, Replaces: true})
			got, want := w.outcome(p, err), c.want
			if refusal, ok := errors.AsType[*AmbiguityError](err); ok {
				var offers []string
				for _, r := range refusal.Readings {
					offers = append(offers, r.Choice.Command.Flags[0].Value)
				}
				got, want = strings.Join(offers, " or "), w.withIDs(want)
			}
			if got != want {
				t.Errorf("got %s, want %s (note: %q, error: %v)", got, want, p.Note, err)
			}
		})
	}
}

func TestLatestAfterAStep(t *testing.T) {
	continued := func(by time.Duration, between ...event) stateEvents {
		return stateEvents{backup("A", 10), stateCaptured(11, 20), stateCaptured(21, 25), stepped(20, 20, by)}.
			then(between...).then(backup("B", 20))
	}
	beganAhead := stateEvents{stepped(10, 10, time.Hour), backup("A", 10), stateCaptured(11, 25), backup("B", 20)}

	resolveAll(t, []resolveCase{
		{"the newest backup is dated ahead", continued(time.Hour), Request{}, "B+ 25"},
		{"it is dated back", continued(-time.Hour), Request{}, "B+ 25"},
		{"it is of another history", continued(time.Hour, otherValues), Request{}, "B 20 inexact broken"},
		{"it cannot be compared", continued(time.Hour, compactedAt(20)), Request{}, "B 20 inexact broken"},
		{"the stream is dated ahead", beganAhead, Request{}, "B+ 25"},
		{"before a key", continued(-time.Hour).then(runsAt(25)), Request{Before: "/gone", Replaces: true}, "B+ 22"},
		{"a whole backup by its time", steppedBackups(-time.Hour), Request{At: "12:15", Whole: true}, badRequest},
		{"after the time of one", steppedBackups(20 * time.Minute).then(backup("D", 40)),
			Request{At: "12:45", Whole: true}, "D 40"},
	})
}

// A log has every change that can be from its period.
func TestBoundsNearAStep(t *testing.T) {
	for _, c := range []struct {
		by          time.Duration
		at          string
		first, last int64
	}{{-time.Hour, "12:17:30", 18, 21}, {time.Hour, "12:25:30", 20, 25}} {
		w, f := steppedChanges(c.by, 15, 21, 30).build(t)
		first, err := f.FirstChange(t.Context(), c.at)
		w.must(err)
		last, err := f.LastChange(t.Context(), c.at)
		if err != nil || first != c.first || last != c.last {
			t.Errorf("%+v: the changes since begin at %d, and those before end at %d: %v", c, first, last, err)
		}
	}
}

// steppedStore has the backups of one line in one store, and their manifests.
type steppedStore struct {
	snaps     []catalog.Snapshot
	manifests map[string]catalog.Manifest
}

func (*steppedStore) Changes() *archive.Archive { return &archive.Archive{} }

func (s *steppedStore) Manifest(_ context.Context, b catalog.Snapshot) (catalog.Manifest, error) {
	return s.manifests[b.ID], nil
}

func (s *steppedStore) newest() catalog.Manifest {
	b, _ := catalog.NewestOfLine(s.snaps, "line")
	return s.manifests[b.ID]
}

// take adds a backup that has seen before, and has compared another one, which can be zero.
func (s *steppedStore) take(at time.Time, revision int64, isBlind bool, before, compared catalog.Manifest) {
	own := Gaps{Last: []gap{{before.Time, at}}}
	if isBlind {
		own.Blind = own.Last
	}
	own.Inherit(before, compared)

	id := fmt.Sprint(len(s.snaps))
	s.manifests[id] = catalog.Manifest{ID: id, Line: "line", Time: at, Revision: revision, Gaps: own.Last,
		BlindGaps: own.Blind}
	s.snaps = append(s.snaps, catalog.Snapshot{ID: id, Line: "line", Time: at, Revision: revision, Committed: true,
		Stores: []string{"main"}})
}

// byTimes returns the backup that earlier versions compared next, because they went by times alone; or zero.
func (s *steppedStore) byTimes() (next catalog.Manifest) {
	newest := s.newest()
	gaps := gapsOf(newest)
	for _, m := range s.manifests {
		isInGap := slices.ContainsFunc(gaps, func(g gap) bool { return isIn(g, m.Time) })
		if isInGap && m.ID != newest.ID && m.Time.After(next.Time) {
			next = m
		}
	}
	return next
}

func TestStepLeavesNoBackupUncompared(t *testing.T) {
	const firstStepped, all = 35, 80
	type scenario struct {
		by                     time.Duration
		count                  int // of the backups with a wrong time
		isBlind, isIdle, isOld bool
	}
	var scenarios []scenario
	for _, by := range []time.Duration{time.Hour + time.Second, -time.Hour - time.Second, year, -year} {
		for i := range 16 {
			scenarios = append(scenarios, scenario{by, 1 + 2*(i&1), i&2 > 0, i&4 > 0, i&8 > 0})
		}
	}

	for _, c := range scenarios {
		s := &steppedStore{manifests: map[string]catalog.Manifest{}}
		for i := range all {
			now := hour(0).Add(time.Duration(i) * 2 * time.Minute)
			at, revision, compared := now, int64(i+1), catalog.Manifest{}
			if i >= firstStepped && i < firstStepped+c.count {
				at = at.Add(c.by)
			}
			if c.isIdle {
				revision = int64(i/5 + 1)
			}
			if c.isOld {
				compared = s.byTimes()
			}
			s.take(at, revision, c.isBlind, s.newest(), compared)

			if found := UncomparedBackups(t.Context(), s, nil, s.snaps, s.newest(), now.Add(2*time.Hour)); found != nil {
				t.Errorf("%+v: after backup %d, backup %s and %d others are uncompared", c, i, found[0].ID, len(found)-1)
				break
			}
		}

		// A backup that its successor has not seen is still found, also if it is copied to the same store.
		seen := s.newest()
		s.take(hour(6), all+1, c.isBlind, seen, catalog.Manifest{})
		s.take(hour(7), all+2, c.isBlind, seen, catalog.Manifest{})
		found := UncomparedBackups(t.Context(), s, nil, s.snaps, s.newest(), hour(8))
		if len(found) != 1 || found[0].Revision != all+1 {
			t.Errorf("%+v: %d backups are uncompared, want only the one that was missed", c, len(found))
		}
	}
}
