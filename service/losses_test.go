package service

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// Losses are searched for only after a break, until every scope is decided, and stay until the break has ended.
func TestLossWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scopes := []agents.Configured{{Name: "one"}, {Name: "two"}}
		rounds := []struct {
			found     []message.Finding
			undecided []agents.Configured
		}{
			{[]message.Finding{check.NewFinding(message.Warning, check.ProblemAgents, "unknown", "")}, scopes},
			{[]message.Finding{check.NewFinding(message.Critical, check.ProblemAgents, "lost", "").About("one")}, scopes[1:]},
			{nil, nil},
		}
		var searches atomic.Int64
		l := &lossWatch{scopes: scopes, pause: time.Minute,
			search: func(context.Context, []agents.Configured) ([]message.Finding, []agents.Configured) {
				round := rounds[int(searches.Load())%len(rounds)]
				searches.Add(1)
				return round.found, round.undecided
			}}
		defer l.stop()
		expect := func(h history.Continuity, after time.Duration, want string, wantSearches int64) {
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
		wentBack := history.Continuity{Backup: backup, Relation: history.Relation{Kind: history.Behind}}
		expect(history.Continuity{Backup: backup}, time.Hour, "", 0)
		expect(wentBack, time.Second, "unknown", 1)
		expect(wentBack, time.Minute, "lost", 2)
		expect(wentBack, time.Hour, "lost", 3)
		expect(history.Continuity{Backup: backup}, time.Hour, "", 3)
		expect(history.Continuity{Backup: backup, New: true}, time.Second, "unknown", 4)
	})
}

// Two problems of one name would replace each other's alert at every observation.
func TestLossAndMissingLeaderAreOneProblem(t *testing.T) {
	all := addProblem([]message.Finding{{Name: check.ProblemAgents, Severity: message.Warning, What: "unknown"}},
		message.Finding{Name: check.ProblemAgents, Severity: message.Critical, What: "no leader"})
	if len(all) != 1 || all[0].What != "unknown; no leader" || all[0].Severity != message.Critical {
		t.Errorf("%+v", all)
	}
}
