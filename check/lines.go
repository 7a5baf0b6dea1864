package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// ErrNoLine means that a cluster has no line with an id.
var ErrNoLine = errors.New("no such line")

// ErrPartly means that only some stores have a confirmation.
var ErrPartly = errors.New("partly done")

// AcceptLine confirms a line as a history of the cluster, and returns the result for a person. The line can also be
// that of a running cluster that went back and has no backup yet. For any other id, the error is [ErrNoLine].
func (t Target) AcceptLine(ctx context.Context, id string) (string, error) {
	repo, err := t.Repository(ctx)
	if err != nil {
		return "", err
	}

	stored := history.Load(ctx, repo)
	result, err := t.acceptAsSole(ctx, repo, stored, id)
	if result != "" || err != nil {
		return result, err
	}

	line, err := findLine(stored, id)
	if !line.Unconfirmed() {
		switch h := t.Relate(ctx, stored, nil); {
		case h.WentBack() && h.Line.Line == id:
			line, line.Cluster = h.Line, repo.Cluster()
			if err = repo.OpenLine(ctx, line); !errors.Is(err, repository.ErrNoStore) {
				err = nil // the confirmation reports the stores that fail
			}
		case err == nil && (line.Accepted || !isRebuiltByHand(stored, line)):
			return "line " + id + " needs no confirmation", nil
		}
	}
	if err != nil {
		return "", err
	}
	return t.confirm(ctx, repo, line)
}

// confirm stores the confirmation of a line, and returns the result for a person.
func (t Target) confirm(ctx context.Context, repo *repository.Repository, line catalog.Line) (string, error) {
	result := "line " + line.Line + " is confirmed as a history of " + t.Name
	err := repo.AcceptLine(ctx, line)
	if err != nil && !errors.Is(err, repository.ErrNoStore) {
		err = fmt.Errorf("%w: %s, but not in every store: %w", ErrPartly, result, err)
	}
	return result, err
}

// isRebuiltByHand reports whether a line is the current one, and has replaced another one without a restore. Until a
// person confirms it, a restore asks which of the two is meant.
func isRebuiltByHand(h *history.History, line catalog.Line) bool {
	current, _ := h.Current()
	isEarlier := func(l catalog.Line) bool { return l.Source != catalog.LineImport && l.Time.Before(line.Time) }
	return line.Line == current.Line && line.Run == "" && slices.ContainsFunc(h.Lines, isEarlier)
}

// WithdrawLine undoes [Target.AcceptLine], and returns the result for a person.
func (t Target) WithdrawLine(ctx context.Context, id string) (string, error) {
	repo, err := t.Repository(ctx)
	if err != nil {
		return "", err
	}
	line, err := findLine(history.Load(ctx, repo), id)
	if err != nil {
		return "", err
	}
	result := "the confirmation of line " + id + " is withdrawn"
	if !line.Accepted {
		result = "line " + id + " has no confirmation to withdraw"
	}
	return result, repo.WithdrawLine(ctx, line) // also then, because a store that did not answer may have one
}

func findLine(h *history.History, id string) (catalog.Line, error) {
	if line, ok := h.Line(id); ok {
		return line, nil
	}
	return catalog.Line{}, cmp.Or(h.LinesErr, ErrNoLine)
}
