package service

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// A searchedCluster is a busy cluster with its stores, as a searchWatch sees them.
type searchedCluster struct {
	mu     sync.Mutex // for the fields that a search uses
	keys   int64
	stored Stored
	line   catalog.Line
	result check.Searched

	watch    *searchWatch
	revision int64
	searches int
	compared []history.MissedWrites // that the last search got
}

func newSearchedCluster() *searchedCluster {
	c := &searchedCluster{keys: 1000, line: catalog.Line{Line: "new"}, result: check.Searched{IsComplete: true}}
	c.watch = &searchWatch{pause: time.Minute, interval: countInterval,
		listed: func() (ends *lineEnds) {
			c.locked(func() { ends = new(findLineEnds(c.stored)) })
			return ends
		},
		count: func(context.Context, string) (count etcd.KeyCount, _ error) {
			c.locked(func() { count.All = c.keys })
			return count, nil
		},
		search: func(_ context.Context, compared []history.MissedWrites) (result check.Searched) {
			c.locked(func() { c.searches, c.compared, result = c.searches+1, compared, c.result })
			return result
		}}
	return c
}

func (c *searchedCluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *searchedCluster) observe(t *testing.T) (found []message.Finding, isDecided bool) {
	c.revision++
	return c.watch.update(t.Context(), diagnosis.Survey{Time: time.Now(), Healthy: 1, ClusterIDs: []string{"a"},
		Members: []diagnosis.ObservedMember{{Healthy: true, Revision: c.revision}}}, c.line)
}

// A search costs requests, so only a sign or an open question starts one. Only a complete one ends a problem.
func TestSearchRunsAfterASign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSearchedCluster()
		defer c.watch.stop()
		backUp := func(store, line string, revision int64) func() {
			return func() {
				c.stored.Snaps = append(c.stored.Snaps,
					catalog.Snapshot{Line: line, Revision: revision, Stores: []string{store}, Current: line == "new"})
			}
		}
		clean := check.Searched{IsComplete: true}
		deleted := check.Searched{IsComplete: true, Problems: []message.Finding{{Name: check.ProblemDeletion}}}
		for _, step := range []struct {
			name             string
			change           func()
			searches, alerts bool
		}{
			{"the start", func() {}, true, false},
			{"ordinary work", func() { c.keys = 950 }, false, false},
			{"a deletion while the stores are away", func() { c.keys, c.result = 10, check.Searched{} }, true, false},
			{"they are back", func() { c.result = deleted }, true, true},
			{"they are away again", func() { c.result = check.Searched{} }, true, true},
			{"the keys are back", func() { c.keys, c.result = 950, clean }, true, false},
			{"a single line", backUp("main", "new", 100), false, false},
			{"a restore that has met an empty directory", func() {
				c.stored, c.line = Stored{}, catalog.Line{Line: "new", Sight: &catalog.Sight{Empty: []string{"main"}}}
			}, true, false},
			{"an earlier line", func() { c.line.Sight = nil; backUp("main", "old", 10)() }, true, false},
			{"the first backup of the line", backUp("main", "new", 100), true, false},
			{"a routine backup", backUp("main", "new", 200), false, false},
			{"a store returns, perhaps with changes", backUp("offsite", "old", 10), true, false},
		} {
			c.locked(func() { c.searches = 0; step.change() })
			time.Sleep(time.Minute)
			synctest.Wait()
			c.observe(t)
			synctest.Wait()
			found, _ := c.observe(t)
			var searches bool
			c.locked(func() { searches = c.searches > 0 })
			if alerts := len(found) > 0; searches != step.searches || alerts != step.alerts {
				t.Errorf("%s: searches %t, alerts %t", step.name, searches, alerts)
			}
		}
	})
}

// A new watcher must not end the alert of its predecessor before it has searched everything.
func TestSearchIsUndecidedUntilItIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSearchedCluster()
		defer c.watch.stop()
		for _, isComplete := range []bool{false, true} {
			c.locked(func() { c.result.IsComplete = isComplete })
			c.observe(t)
			time.Sleep(time.Minute)
			synctest.Wait()
			if _, isDecided := c.observe(t); isDecided != isComplete {
				t.Errorf("complete %t, decided %t", isComplete, isDecided)
			}
		}
	})
}

// A comparison reads a whole backup, so it is reused for an hour.
func TestMissedWritesAreComparedHourly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSearchedCluster()
		defer c.watch.stop()
		c.result.Problems, c.result.Missed = make([]message.Finding, 1), make([]history.MissedWrites, 1)
		c.observe(t)
		for minute := range 62 {
			synctest.Wait()
			var isCompared bool
			c.locked(func() { isCompared = len(c.compared) == 0 })
			if isCompared != (minute%60 == 0) {
				t.Errorf("minute %d: compared %t", minute, isCompared)
			}
			time.Sleep(time.Minute)
		}
	})
}
