package service

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// lossInterval is how long one search for lost rows watches the nodes, and the time until the next one.
const lossInterval = 30 * time.Second

// A lossWatch finds rows that Patroni has lost in a cluster which does not continue its backups, by the rules of check.
// The nodes can take long to elect a primary, so it searches beside the observations until every scope is decided.
type lossWatch struct {
	background

	scopes []agents.Configured
	search func(context.Context, []agents.Configured) (found []message.Finding, undecided []agents.Configured)
	backup string // the last one before the break, or ""
}

func (c clusterWork) newLossWatch(configured []agents.Configured) *lossWatch {
	return &lossWatch{scopes: check.PatroniScopes(configured), pause: lossInterval,
		search: func(ctx context.Context, scopes []agents.Configured) ([]message.Finding, []agents.Configured) {
			return c.Check.FindLosses(ctx, c.Repository, scopes, lossInterval)
		}}
}

// update returns the open problems. They end when the cluster continues its backups again.
func (l *lossWatch) update(ctx context.Context, h history.Continuity) []message.Finding {
	if backup := check.BeforeBreak(h); backup.ID != l.backup {
		l.stop()
		l.found.Store(nil)
		if l.backup = backup.ID; backup.ID != "" && len(l.scopes) > 0 {
			l.restart(ctx, l.newRound())
		}
	}
	return l.problems()
}

// newRound returns the round of one search. It keeps each loss that it has found, also when the nodes no longer answer.
func (l *lossWatch) newRound() round {
	undecided := l.scopes
	return func(ctx context.Context) (found []message.Finding, isLast bool) {
		losses := slices.DeleteFunc(slices.Clone(l.problems()), func(f message.Finding) bool { return f.Subject == "" })
		found, undecided = l.search(ctx, undecided)
		return append(losses, found...), len(undecided) == 0
	}
}
