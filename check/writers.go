package check

import (
	"context"
	"errors"
	"fmt"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/repository"
)

// acceptAsSole makes the running cluster the only writer, if there are two and the line with an id is theirs. It
// returns the result for a person, or "" if it had nothing to do.
func (t Target) acceptAsSole(ctx context.Context, repo *repository.Repository, stored *history.History,
	id string) (string, error) {
	fork := stored.Writers(ctx, history.WriterSearch{}).Fork
	if fork == nil {
		return "", nil
	}

	h := t.Relate(ctx, stored, nil)
	named, _ := stored.Line(id) // AcceptLine reports an unknown one
	switch {
	case named.ClusterID != fork.ClusterID && id != h.Line.Line:
		return "", nil
	case h.Line.Line == "":
		return "", fmt.Errorf("%s, and %s must serve before it can be confirmed as the right one", fork, t.Name)
	}

	line := h.SoleLine(stored.Lines)
	line.Cluster = repo.Cluster()
	err := repo.OpenLine(ctx, line)
	if errors.Is(err, repository.ErrNoStore) { // the confirmation reports single stores that fail
		return "", err
	}

	result, err := t.confirm(ctx, repo, line)
	next := "Take a backup now"
	if t.Capture > 0 {
		next = "Restart requorum serve, so that it takes a backup at once"
	}
	return result + "; it begins with what runs now. " + next, err
}

// DescribeFork returns the problem of a second writer in the stores of the cluster with this name.
func DescribeFork(name string, fork *archive.Fork) message.Finding {
	keep := message.Run("lines accept", name, fork.Line).
		After("stop all backups on the clone, or give it its own store").
		OnlyIf("this cluster serves, and is not the clone").Keeping("what runs now")
	return NewFinding(message.Critical, ProblemTwoWriters, fork.String(), "").Offering(keep)
}
