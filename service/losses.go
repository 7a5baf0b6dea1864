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
	backgroundCheck

	scopes []agents.Configured
	search func(context.Context, []agents.Configured) (found []message.Finding, undecided []agents.Configured)
	backup string // the last one before the break, or ""
}

func (cw clusterWork) newLossWatch(configured []agents.Configured) *lossWatch {
	return &lossWatch{scopes: check.PatroniScopes(configured), pause: lossInterval,
		search: func(ctx context.Context, scopes []agents.Configured) ([]message.Finding, []agents.Configured) {
			return cw.Check.FindLosses(ctx, cw.Repository, scopes, lossInterval)
		}}
}

// update returns the open problems. They end when the cluster continues its backups again.
func (w *lossWatch) update(ctx context.Context, h history.Continuity) []message.Finding {
	if backup := check.BeforeBreak(h); backup.ID != w.backup {
		w.stop()
		w.found.Store(nil)
		if w.backup = backup.ID; backup.ID != "" && len(w.scopes) > 0 {
			w.restart(ctx, w.newRound())
		}
	}
	return w.problems()
}

// newRound returns the round of one search. It keeps each loss that it has found, also when the nodes no longer answer.
func (w *lossWatch) newRound() checkRound {
	undecided := w.scopes
	return func(ctx context.Context) (found []message.Finding, isLast bool) {
		losses := slices.DeleteFunc(slices.Clone(w.problems()), func(f message.Finding) bool { return f.Subject == "" })
		found, undecided = w.search(ctx, undecided)
		return append(losses, found...), len(undecided) == 0
	}
}
