package check

import (
	"context"
	"errors"
	"slices"

	"github.com/requorum/requorum/cluster/missed"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// findMissed sets the missed writes that the cluster lacks in the facts. If the facts have the open writes already,
// they are not compared again.
func (t Target) findMissed(ctx context.Context, repo *repository.Repository, finder *history.Finder,
	h history.Continuity, r *Result) {
	if !missed.IsOwnHistory(h, finder.Lines) {
		return
	}

	open, err := missed.Read(ctx, repo, finder.History, h)
	if !slices.EqualFunc(open, r.Facts.Missed, func(a, b history.MissedWrites) bool { return a.ID() == b.ID() }) {
		comparer := missed.Comparer{Cluster: t.ConfiguredCluster, Agents: t.Agents, Settles: t.Settles}
		r.Facts.Missed = comparer.Compare(ctx, repo, finder, open)
	}
	r.isSearchCut = r.isSearchCut || err != nil

	switch {
	case err == nil && h.Line.Sight != nil: // this was the comparison of the rebuilt cluster
		r.Facts.Stores.Unproven = ""
	case err != nil && finder.Unlisted() == nil: // a store that does not answer is reported once, with the backups
		r.Facts.Stores.Unproven = "the captured changes from before a restore cannot be listed"
		r.add(findingOfError(message.UnknownSeverity, ProblemStores, "changes from before a restore", err))
	}
}

// findEmptyStores adds the stores that only seem to be back, because a restore has written to their mount points.
func (t Target) findEmptyStores(ctx context.Context, repo *repository.Repository, lines []catalog.Line, r *Result) {
	r.Facts.EmptyStores = history.FindEmptyStores(ctx, repo, lines)
	for _, e := range r.Facts.EmptyStores {
		r.Facts.Stores.Unseen = append(r.Facts.Stores.Unseen, e.String())
	}

	if t.Repair == nil { // a repair prints all that was not compared
		r.add(judgeEmptyStores(r.Facts)...)
	}
}

// ListMissed returns the writes that restores have missed and that are not settled, without comparing them. With an
// error, there can be more.
func (t Target) ListMissed(ctx context.Context, repo *repository.Repository) ([]history.MissedWrites, error) {
	stored := history.Load(ctx, repo)
	open, err := missed.Read(ctx, repo, stored, t.Relate(ctx, stored, nil))
	return open, errors.Join(stored.Unlisted(), err)
}
