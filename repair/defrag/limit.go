package defrag

import (
	"context"
	"fmt"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

// A Limit is the oldest revision that the cluster must keep.
type Limit struct {
	Revision int64  `json:"revision"`
	Deletion string `json:"open_deletion,omitempty"` // the id of the open mass deletions that follow it
}

// FindLimit returns the revision of a new backup, or the one before the first open mass deletion. capture is the
// interval at which changes are stored, or 0.
func FindLimit(ctx context.Context, f *history.Finder, repo decide.Repository, backup catalog.Manifest,
	capture time.Duration) (Limit, error) {
	if !f.Holdings().Reach(backup.Time) {
		return Limit{}, fmt.Errorf("nothing is compacted, because no store lists the new backup %s", backup.ID)
	}
	history, err := decide.FindDeletions(ctx, f, repo, backup.Line, nil)
	if err != nil {
		return Limit{}, fmt.Errorf("nothing is compacted, because the search for deleted keys is incomplete: %w", err)
	}
	limit := Limit{Revision: backup.Revision}
	if before, last := history.OpenSpan(); last > 0 && before < limit.Revision {
		limit = Limit{Revision: before, Deletion: decide.DeletionIntent.ID(last)}
	}
	if capture > 0 {
		awaitCapture(ctx, f, backup.Line, limit.Revision, min(capture+3*time.Second, time.Minute))
	}
	return limit, context.Cause(ctx)
}

// awaitCapture gives capture the time to store a revision, so that its stream continues. It does not insist, because
// serve may not run, and the backup has the same history.
func awaitCapture(ctx context.Context, f *history.Finder, line string, revision int64, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for f.Backups.Changes().List(ctx, f.Lines, revision-1).End(line, f.Snaps).Last < revision {
		if timeout.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}
