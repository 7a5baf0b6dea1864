package backup

import (
	"errors"
	"log/slog"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage/repository"
)

var (
	// ErrVerify means that something was checked and found to be wrong. If it could not be checked, the error is
	// another one. A damaged database file is a dbfile.CheckError.
	ErrVerify = repository.ErrVerify

	// ErrHeld means that a restore of the cluster is running.
	ErrHeld = repository.ErrHeld

	// ErrPartial means that the work is done, but not in every store.
	ErrPartial = errors.New("partly done")
)

// Progress receives the progress of stages, by name. Stages overlap, and calls come from several goroutines at once.
// They must return quickly.
type Progress interface {
	// Start starts a stage of total bytes; 0 means unknown. A stage that starts again begins at zero.
	Start(stage string, total int64)
	// Advance adds n bytes to a running stage.
	Advance(stage string, n int64)
	// Done ends a stage. detail is a short text for people.
	Done(stage, detail string)
}

// checkPrerequisites returns an error if a program lacks what all work on a database needs.
func checkPrerequisites(repo *repository.Repository) error {
	if repo == nil {
		return errors.New("the options have no repository: see repository.New")
	}
	return dbfile.CheckMain()
}

func progressOrNone(p Progress) Progress {
	if p == nil {
		return progress.Discard{}
	}
	return p
}

func logOrDiscard(l *slog.Logger) *slog.Logger {
	if l == nil {
		return slog.New(slog.DiscardHandler)
	}
	return l
}

func clockOrNow(now func() time.Time) func() time.Time {
	if now == nil {
		return time.Now
	}
	return now
}
