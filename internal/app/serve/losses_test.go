package serve

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history/identity"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/storage/catalog"
)

// Losses are searched for only after a break, until every scope is decided, and stay until the break has ended.
func TestLossWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scopes := []agents.Configured{{Name: "one"}, {Name: "two"}}
		rounds := []struct {
			found     []health.Finding
			undecided []agents.Configured
		}{
			{[]health.Finding{health.NewFinding(problem.Warning, health.Agents, "unknown", "")}, scopes},
			{[]health.Finding{health.NewFinding(problem.Critical, health.Agents, "lost", "").About("one")}, scopes[1:]},
			{nil, nil},
		}
		var searches atomic.Int64
		l := &lossWatch{scopes: scopes, pause: time.Minute,
			search: func(context.Context, []agents.Configured) ([]health.Finding, []agents.Configured) {
				round := rounds[int(searches.Load())%len(rounds)]
				searches.Add(1)
				return round.found, round.undecided
			}}
		defer l.stop()
		expect := func(h identity.Continuity, after time.Duration, want string, wantSearches int64) {
			t.Helper()
			observation, cancel := context.WithCancel(t.Context())
			l.update(observation, h)
			cancel()
			time.Sleep(after)
			synctest.Wait()
			got := ""
			for _, f := range l.update(t.Context(), h) {
				got += f.What
			}
			if got != want || searches.Load() != wantSearches {
				t.Errorf("%q after %d searches, want %q after %d", got, searches.Load(), want, wantSearches)
			}
		}
		backup := catalog.Snapshot{ID: "b1"}
		wentBack := identity.Continuity{Backup: backup, WentBack: "it began empty"}
		expect(identity.Continuity{Backup: backup}, time.Hour, "", 0)
		expect(wentBack, time.Second, "unknown", 1)
		expect(wentBack, time.Minute, "lost", 2)
		expect(wentBack, time.Hour, "lost", 3)
		expect(identity.Continuity{Backup: backup}, time.Hour, "", 3)
		expect(identity.Continuity{Backup: backup, New: true}, time.Second, "unknown", 4)
	})
}

// Two problems of one name would replace each other's alert at every observation.
func TestLossAndMissingLeaderAreOneProblem(t *testing.T) {
	all := addProblem([]problem.Problem{{Name: health.Agents, Severity: problem.Warning, What: "unknown"}},
		problem.Problem{Name: health.Agents, Severity: problem.Critical, What: "no leader"})
	if len(all) != 1 || all[0].What != "unknown; no leader" || all[0].Severity != problem.Critical {
		t.Errorf("%+v", all)
	}
}
