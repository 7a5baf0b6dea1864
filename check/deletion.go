package check

import (
	"cmp"
	"context"
	"errors"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/repository"
)

// findDeletion adds to the facts whether the running cluster lacks many keys that its line had. It returns what the
// stores show.
func (t Target) findDeletion(ctx context.Context, repo decide.Repository, finder *history.Finder, line string,
	r *Result) *decide.Deletions {
	history, err := decide.FindDeletions(ctx, finder, repo, line, nil)
	keys, countErr := t.countKeys(ctx, r.Members)
	if countErr == nil {
		r.Facts.Deletion, r.Facts.Missing = history.CompareRunning(keys)
	} else if errors.Is(countErr, etcd.ErrAuth) { // the read that shows a healthy member needs no right
		r.add(findingOfError(message.UnknownSeverity, ProblemAccess,
			"etcd refuses to show its keys, so this login can take no "+
				"backup", countErr))
	} else {
		r.isSearchCut = true
	}
	if repository.Repeats(err, r.History.SnapsErr) {
		r.addUnseen("whether keys were deleted", ", because a store cannot be read")
	} else if err = cmp.Or(err, countErr); err != nil {
		r.addUnseen("whether keys were deleted", ": "+err.Error())
	}
	return history
}

// countKeys counts the keys on the healthy member with the highest revision.
func (t Target) countKeys(ctx context.Context, members []Member) (etcd.KeyCount, error) {
	var newest Member
	for _, m := range members {
		if m.Healthy && m.Revision >= newest.Revision {
			newest = m
		}
	}
	if !newest.Healthy {
		return etcd.KeyCount{}, errors.New("no member answers")
	}
	client, err := t.Connect(nil)
	if err != nil {
		return etcd.KeyCount{}, err
	}
	defer client.Close()
	return client.CountKeysByKind(ctx, newest.Endpoint)
}
