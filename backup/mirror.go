package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A StoreLack is what a store lacks.
type StoreLack struct {
	Missing []catalog.Snapshot // the good backups of the other stores
	// Unknown is why it may lack more: a copy in it is damaged, or another store is empty and may not be mounted.
	Unknown error
	// Plain counts the unencrypted backups that it lacks and may not get. They are not in Missing. Withheld is why.
	Plain    int
	Withheld error
}

// FindStoreLack returns what a store lacks. It is an error if no other store has a backup.
func FindStoreLack(ctx context.Context, repo *repository.Repository, h *history.History,
	store string) (lack StoreLack, err error) {
	if h.SnapsErr != nil {
		return lack, h.SnapsErr
	}
	snaps := h.Snaps
	lack.Withheld = repo.CheckPlainCopy(ctx, snaps, store)
	others := slices.DeleteFunc(repo.Stores(), func(name string) bool { return name == store })
	empty := history.HoldingsOf(others, snaps, nil).Names(history.StoreEmpty)
	for _, s := range snaps {
		switch {
		case s.Failed():
		case slices.Contains(s.Damaged, store):
			lack.Unknown = errors.Join(lack.Unknown, fmt.Errorf("%w: the copy of %s in %s is damaged, and is never "+
				"overwritten: take a new backup", ErrPartial, s.ID, store))
		case slices.Contains(s.Stores, store):
		case !s.Encrypted && lack.Withheld != nil:
			lack.Plain++
		default:
			lack.Missing = append(lack.Missing, s)
		}
	}
	if len(empty) == 0 {
		return lack, nil
	}
	why := fmt.Sprintf("store %s is empty, so nothing is copied from there: is it mounted, with the right path or "+
		"bucket?", strings.Join(empty, ", "))
	if len(empty) == len(others) {
		return lack, fmt.Errorf("%w: %s", catalog.ErrNothingToRestore, why)
	}
	lack.Unknown = errors.Join(lack.Unknown, fmt.Errorf("%w: %s", ErrPartial, why))
	return lack, nil
}

// CopyBackups copies backups to a store, many at once, and returns the ids of those that were copied. It continues
// after errors. Each backup is a stage of progress, which can be nil.
func CopyBackups(ctx context.Context, repo *repository.Repository, backups []catalog.Snapshot, store string,
	progress Progress) (copied []string, err error) {
	progress, copied = progressOrNone(progress), []string{}

	for len(backups) > 0 && ctx.Err() == nil {
		n := 1 // the first backup of a line is copied alone, and brings the object of the line
		for n < len(backups) && backups[n].Line == backups[0].Line {
			n++
		}
		ids, failures := make([]string, n), make([]error, n)
		size := func(s catalog.Snapshot) int64 { return s.StoredBytes }

		_ = archive.TransferAll(ctx, backups[:n], size, func(i int) error { // only the end of ctx is an error
			s := backups[i]
			progress.Start(s.ID, s.StoredBytes)
			if err := repo.Copy(ctx, s, store, func(n int64) { progress.Advance(s.ID, n) }); err != nil {
				failures[i] = fmt.Errorf("copy %s to %s: %w", s.ID, store, err)
				progress.Done(s.ID, "not copied")
			} else {
				ids[i] = s.ID
				progress.Done(s.ID, "copied to "+store)
			}
			return nil
		})
		copied = append(copied, slices.DeleteFunc(ids, func(id string) bool { return id == "" })...)
		backups, err = backups[n:], errors.Join(err, errors.Join(failures...))
	}
	return copied, cmp.Or(err, context.Cause(ctx))
}

// CopyKeepMarks writes the marks of protected backups that a store lacks, also for the backups that it had before.
func CopyKeepMarks(ctx context.Context, repo *repository.Repository, h *history.History, store string) error {
	err := h.MarksErr
	for _, m := range h.Marks.Lacks(store) {
		err = errors.Join(err, repo.PutMark(ctx, m, "copied from another store", store))
	}
	return err
}

// CopyChanges copies the captured changes of the last time to a store, with the backups that they need. It returns the
// number of objects with changes. It leaves out plain text that the store may not get.
func CopyChanges(ctx context.Context, repo *repository.Repository, h *history.History, store string,
	keep time.Duration, dryRun bool) (int, error) {
	r := archive.Retention{Listing: h.Changes().ListOutline(ctx, h.Lines), Keep: keep, Now: time.Now()}
	if len(r.Streams) == 0 || r.Err != nil {
		return 0, r.Err
	}
	if err := h.Unlisted(); err != nil {
		return 0, err
	}
	if repo.CheckPlainCopy(ctx, h.Snaps, store) != nil {
		r.Streams = slices.DeleteFunc(slices.Clone(r.Streams), func(s *archive.Stream) bool { return !s.Encrypted })
	}
	r.Backups = slices.DeleteFunc(slices.Clone(h.Snaps), catalog.Snapshot.Failed)

	if !dryRun {
		needed := r.Needed()
		missing := slices.DeleteFunc(slices.Clone(r.Backups), func(s catalog.Snapshot) bool {
			return !needed[s.ID] || slices.Contains(s.Stores, store)
		})
		if _, err := CopyBackups(ctx, repo, missing, store, nil); err != nil {
			return 0, err
		}
	}
	return r.Copy(ctx, store, dryRun)
}
