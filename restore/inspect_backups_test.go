package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

// counted is a repository of manifests. One with a negative number of keys cannot be read.
type counted struct {
	Repository
	manifests map[string]catalog.Manifest
	read      atomic.Int64
}

func (*counted) Changes() *archive.Archive { return &archive.Archive{} }

func (*counted) RunsOf(context.Context, string, time.Time) ([]catalog.Run, error) { return nil, nil }

func (c *counted) Manifest(_ context.Context, s catalog.Snapshot) (catalog.Manifest, error) {
	c.read.Add(1)
	if c.manifests[s.ID].Keys < 0 {
		return catalog.Manifest{}, errors.New("unreadable")
	}
	m := c.manifests[s.ID]
	m.ID, m.Line, m.Time, m.Revision = s.ID, s.Line, s.Time, s.Revision
	return m, nil
}

// A backup that lost most of its keys, or was taken from a part of the cluster, is asked about for days, and the last
// one before that is offered.
func TestRefuseUnusual(t *testing.T) {
	now := time.Date(2026, 11, 22, 5, 55, 0, 0, time.UTC)
	members := func(n int) (all []catalog.Member) {
		for i := range n {
			all = append(all, catalog.Member{Name: fmt.Sprint("etcd", i+1)})
		}
		return all
	}
	full := catalog.Manifest{Keys: 1000, Members: members(3)}
	emptied, part := catalog.Manifest{Keys: 10, Members: members(3)}, catalog.Manifest{Keys: 1000, Members: members(1)}
	replaced := catalog.Manifest{Keys: 1000, Members: append(members(2), catalog.Member{Name: "etcd3", Learner: true})}
	since := func(hour int, now catalog.Manifest) func(int) catalog.Manifest {
		return func(h int) catalog.Manifest {
			if h <= hour {
				return now
			}
			return full
		}
	}
	for _, tc := range []struct {
		name     string
		manifest func(hoursAgo int) catalog.Manifest
		offer    string // "" if nothing is asked
		oldest   int    // hours ago, of the first backup; 300 if it is 0
	}{
		{"all are alike", since(-1, full), "", 0},
		{"it grew", func(h int) catalog.Manifest { return catalog.Manifest{Keys: int64(1000 - h)} }, "", 0},
		{"the one before was full", since(0, emptied), "h1", 0},
		{"the keys were lost two backups ago", since(2, emptied), "h3", 0},
		{"the keys were lost four days ago", since(99, emptied), "h100", 0},
		{"they were lost longer ago", since(199, emptied), "", 0},
		{"earlier manifests cannot be read", func(h int) catalog.Manifest {
			if h > 0 {
				return catalog.Manifest{Keys: -1}
			}
			return emptied
		}, "", 0},
		{"one member was split off", since(5, part), "h6", 0},
		{"a member is being replaced", since(5, replaced), "", 0},
		{"the keys were lost two backups ago, on the first day of all", since(2, emptied), "h3", 5},
	} {
		t.Run(tc.name, func(t *testing.T) {
			repo := &counted{manifests: map[string]catalog.Manifest{}}
			var earlier []catalog.Snapshot
			for h := cmp.Or(tc.oldest, 300); h > 0; h-- {
				id := fmt.Sprint("h", h)
				repo.manifests[id] = tc.manifest(h)
				earlier = append(earlier, catalog.Snapshot{ID: id, Revision: 1, Time: now.Add(-time.Duration(h) * time.Hour)})
			}
			r := restorationOf(&Options{Repository: repo})
			latest := r.archive.backupOf(tc.manifest(0))
			latest.ID, latest.Time = "h0", now
			unlike := r.archive.findUnlike(t.Context(), &storedHistory{Backups: repo}, earlier, latest)
			stores := decide.Stores{Latest: &latest, Earlier: unlike}
			refused := r.assess(decide.Restore, decide.Facts{Stores: stores}).Refusals()
			switch {
			case len(refused) == 0 && tc.offer != "":
				t.Errorf("not asked about")
			case len(refused) > 1 || len(refused) == 1 && !slices.Contains(strings.Fields(refused[0].Flag), tc.offer):
				t.Errorf("refused with %v, want the offer of %q", refused, tc.offer)
			}
			if repo.read.Load() > 20 {
				t.Errorf("%d manifests were read", repo.read.Load())
			}
		})
	}
}

// The half rule also holds within one second, and an accepted line does not make an empty backup the right one.
func TestEmptyBackupIsNotChosenSilently(t *testing.T) {
	now := time.Date(2026, 11, 22, 5, 55, 0, 0, time.UTC)
	full := catalog.Snapshot{ID: "full", Line: "l1", Time: now, Revision: 50}
	lines := []catalog.Line{{Line: "l1"}, {Line: "l2", Time: now, Empty: true, Accepted: true}}
	r := restorationOf(&Options{Now: func() time.Time { return now },
		Repository: &counted{manifests: map[string]catalog.Manifest{"full": {Keys: 49}}}})
	for _, empty := range []catalog.Snapshot{{Line: "l1", Time: now, Revision: 51}, {Line: "l2", Time: now, Revision: 1}} {
		g := &planInputs{history: &storedHistory{Backups: r.Repository, Lines: lines}, o: &observation{}}
		g.facts.Now, g.facts.Stores.Lines = now, lines
		m := catalog.Manifest{Line: empty.Line, Time: empty.Time, Revision: empty.Revision}
		r.gatherer.addLatest(t.Context(), g, storedSource(history.StoredSource(nil, empty, m)),
			[]catalog.Snapshot{full, empty})
		err := r.assess(decide.Restore, g.facts).Err()
		if err == nil || !strings.Contains(err.Error(), "--at full") {
			t.Errorf("in line %s: %v", empty.Line, err)
		}
	}
}
