package check

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/cluster/missed"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/repository"
)

// listTimeout limits the listing of a search, so that a store that hangs leaves time for the others.
const listTimeout = time.Minute

// SearchedProblems are the names of the problems that [Target.Search] finds.
var SearchedProblems = []message.Code{ProblemDeletion, ProblemMissingWrites}

// Searched is the result of [Target.Search].
type Searched struct {
	Problems   []message.Finding
	Missed     []history.MissedWrites // that the cluster lacks
	Deletion   *decide.Deletion       // the open mass deletion, or nil
	IsComplete bool                   // no further problem can exist
}

// Search is the part of [Run] that searches for deleted keys and missed writes. It asks no hosts, and compares no
// hashes. It records the missed writes that the cluster has. compared are those of an earlier search, which are not
// compared again.
func (t Target) Search(ctx context.Context, repo *repository.Repository, compared []history.MissedWrites) Searched {
	client, err := t.Connect(nil)
	if err != nil {
		return Searched{Missed: compared}
	}
	defer client.Close()
	o, err := diagnosis.Observe(ctx, client, diagnosis.Details{}, time.Now())
	if err != nil || o.Serving() != decide.QuorumYes || len(o.ClusterIDs) > 1 {
		return Searched{Missed: compared}
	}

	listing, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	c := &Result{Cluster: t.Name, Survey: o, Serving: decide.QuorumYes, Members: listMembers(o), repo: repo,
		History: history.Load(listing, repo), Facts: o.Facts(t.Name)}
	c.Facts.Kubernetes, c.Facts.Missed, t.Settles = t.Kubernetes, compared, true
	finder := t.newFinder(Readable(ctx, repo, c.History))
	defer finder.Close()
	f, v := t.including(c.Survey).compareBackups(ctx, repo, finder, c)
	c.add(JudgeHistory(diagnosis.Find(c.Facts))...)

	_, hasBackup := finder.Latest()
	isCompared := !hasBackup || v.searchesUnsettled && missed.IsOwnHistory(f.running.history, finder.Lines)
	isOther := func(p message.Finding) bool { return !slices.Contains(SearchedProblems, p.Name) }
	return Searched{Problems: slices.DeleteFunc(c.Problems, isOther), Missed: c.Facts.Missed, Deletion: c.Facts.Deletion,
		IsComplete: isCompared && !c.isSearchCut && finder.Unlisted() == nil && ctx.Err() == nil}
}
