package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// marksAtOnce is how many marks are written or removed at once.
const marksAtOnce = 8

// applyPolicy applies the policy to backups. Those that the operator protects are kept, and count for no rule.
func applyPolicy(policy catalog.Policy, now time.Time, current string, snaps []catalog.Snapshot,
	marks catalog.Marks) []catalog.Decision {
	var protected []catalog.Decision
	snaps = slices.DeleteFunc(slices.Clone(snaps), func(s catalog.Snapshot) bool {
		if !marks.Protected(s.ID) {
			return false
		}
		why := []string{"protected by requorum keep"}
		protected = append(protected, catalog.Decision{Snapshot: s, Keep: true, Reasons: why})
		return true
	})
	return append(policy.Decide(now, current, snaps), protected...)
}

// schedule sets DeleteAt: to the date of the mark that the backup has, or to the one that it must get. An existing date
// that is later than a new one comes from another configuration or a wrong clock, and is replaced.
func (v *Verdict) schedule(marks catalog.Marks, now time.Time, after time.Duration) {
	if v.Keep || after <= 0 {
		return
	}
	v.DeleteAt = now.Add(after).UTC().Truncate(time.Second)
	if at := marks.Deletion(v.Store, v.Snapshot.ID); !at.IsZero() && !at.After(v.DeleteAt) {
		v.DeleteAt = at
	}
	if !now.Before(v.DeleteAt) {
		v.DeleteAt = time.Time{}
	}
}

// writeMarks marks the backups that are to be deleted later and have no mark with that date. A backup that cannot be
// marked is kept, with the reason in Err.
func writeMarks(ctx context.Context, repo *repository.Repository, verdicts []Verdict, marks catalog.Marks) {
	var group errgroup.Group
	group.SetLimit(marksAtOnce)
	for i := range verdicts {
		v := &verdicts[i]
		if v.DeleteAt.IsZero() || v.DeleteAt.Equal(marks.Deletion(v.Store, v.Snapshot.ID)) {
			continue
		}
		group.Go(func() error {
			m := catalog.BackupMark{Kind: catalog.MarkExpire, Backup: v.Snapshot.ID, Time: v.DeleteAt}
			why := fmt.Sprintf("No rule of the retention keeps this backup. It is deleted from %s on.\n"+
				"To keep it: requorum keep %s %s", v.DeleteAt.Format(time.RFC3339), repo.Cluster(), v.Snapshot.ID)
			if v.Err = repo.PutMark(ctx, m, why, v.Store); v.Err != nil {
				v.DeleteAt = time.Time{}
			}
			return nil
		})
	}
	_ = group.Wait()
}

// copyProtection writes the marks that protect backups to the stores that lack them: such a store is new, or was
// unreachable.
func copyProtection(ctx context.Context, repo *repository.Repository, snaps []catalog.Snapshot,
	marks catalog.Marks) error {
	var failed []error
	for _, store := range repo.Stores() {
		for _, m := range marks.Lacks(store) {
			if slices.ContainsFunc(snaps, func(s catalog.Snapshot) bool { return s.ID == m.Backup }) {
				failed = append(failed, repo.PutMark(ctx, m, "copied from another store", store))
			}
		}
	}
	return errors.Join(failed...)
}

// removeMarks removes the marks that have lost their meaning: of copies that are kept again, deleted, or marked with
// another date; and of backups that no store has. Only the operator ends a protection, because its backup may return. A
// mark that is locked, or may not be deleted, is left to a later expiry.
func removeMarks(ctx context.Context, repo *repository.Repository, verdicts []Verdict, snaps []catalog.Snapshot,
	marks catalog.Marks) error {
	left := map[string]bool{}
	for _, s := range snaps {
		left[s.ID] = true
	}
	announced := map[[2]string]*Verdict{}
	for i, v := range verdicts {
		if !v.Keep && !v.Deleted {
			announced[[2]string{v.Store, v.Snapshot.ID}] = &verdicts[i]
		}
	}
	var group errgroup.Group
	group.SetLimit(marksAtOnce)
	for _, store := range repo.Stores() {
		for _, m := range marks.In(store) {
			needed := left[m.Backup] || m.Kind == catalog.MarkKeep
			if m.Kind == catalog.MarkExpire {
				v := announced[[2]string{store, m.Backup}]
				needed = v != nil && (v.DeleteAt.IsZero() || v.DeleteAt.Equal(m.Time))
			}
			if needed {
				continue
			}
			group.Go(func() error {
				err := repo.RemoveMark(ctx, m, store)
				if errors.Is(err, storage.ErrDenied) || errors.Is(err, storage.ErrLocked) {
					return nil
				}
				return err
			})
		}
	}
	return group.Wait()
}

// Protect keeps a backup until [Release], regardless of the retention, and removes the marks for its deletion. With
// [ErrPartial] the backup is protected, but not every store did all of that.
func Protect(ctx context.Context, repo *repository.Repository, snap catalog.Snapshot, why string) error {
	done, err := putMark(ctx, repo, catalog.BackupMark{Kind: catalog.MarkKeep, Backup: snap.ID}, why)
	if !done && errors.Is(err, storage.ErrFull) { // without the usual advice, which would delete it
		return fmt.Errorf("protecting backup %s: %w, so expire can still delete it: make room otherwise, or export it "+
			"first", snap.ID, storage.ErrFull)
	}
	if !done {
		return fmt.Errorf("protecting backup %s: %w", snap.ID, err)
	}
	h := history.Load(ctx, repo)
	failed := []error{err, h.MarksErr}
	for _, store := range repo.Stores() {
		for _, m := range h.Marks.In(store) {
			if m.Kind == catalog.MarkExpire && m.Backup == snap.ID {
				failed = append(failed, repo.RemoveMark(ctx, m, store))
			}
		}
	}
	if err := errors.Join(failed...); err != nil {
		return fmt.Errorf("%w: backup %s is protected: %w", ErrPartial, snap.ID, err)
	}
	return nil
}

// deleteTime is how long after its last look at the marks an expiry may still delete a backup.
const deleteTime = 2 * time.Second

// Keep is [Protect] for a backup that an expiry may be deleting at this moment. It fails if the backup is gone then.
func Keep(ctx context.Context, repo *repository.Repository, snap catalog.Snapshot, why string) error {
	err := Protect(ctx, repo, snap, why)
	if err != nil && !errors.Is(err, ErrPartial) {
		return err
	}
	if err := timeout.Sleep(ctx, deleteTime); err != nil {
		return err
	}
	h := history.Load(ctx, repo)
	survey := repo.Changes().Trust.Last()
	snaps := slices.Concat(h.Snaps, survey.Suspect, survey.Retired)
	if h.SnapsErr == nil && !slices.ContainsFunc(snaps, func(s catalog.Snapshot) bool { return s.ID == snap.ID }) {
		return fmt.Errorf("backup %s is gone: expire was already deleting it", snap.ID)
	}
	return err
}

// Release ends the protection of a backup: from now on the retention decides. If it is the last one before a large loss
// of keys, that also confirms the loss, and no older backup is protected because of it. An error names the stores that
// still protect the backup.
func Release(ctx context.Context, repo *repository.Repository, snap catalog.Snapshot, why string) error {
	h := history.Load(ctx, repo)
	if h.SnapsErr != nil {
		return fmt.Errorf("releasing backup %s: %w", snap.ID, h.SnapsErr)
	}
	loss, err := findLoss(ctx, h, func(id string) bool { return id == snap.ID })
	if err != nil {
		return fmt.Errorf("releasing backup %s: %w", snap.ID, err)
	}
	if loss != nil {
		if err := confirmLoss(ctx, repo, h.Snaps, snap, why); err != nil {
			return fmt.Errorf("releasing backup %s: %w", snap.ID, err)
		}
	}
	if err := repo.RemoveMark(ctx, catalog.BackupMark{Kind: catalog.MarkKeep, Backup: snap.ID}); err != nil {
		return fmt.Errorf("backup %s is still protected: %w", snap.ID, err)
	}
	return nil
}

// confirmLoss marks the last backup before a loss of keys and all older ones as released: when the last one is deleted,
// another one of them is the last.
func confirmLoss(ctx context.Context, repo *repository.Repository, snaps []catalog.Snapshot, last catalog.Snapshot,
	why string) error {
	var group errgroup.Group
	group.SetLimit(marksAtOnce)
	for _, s := range snaps {
		if s.Imported || s.Time.After(last.Time) {
			continue
		}
		group.Go(func() error {
			if done, err := putMark(ctx, repo, catalog.BackupMark{Kind: catalog.MarkRelease, Backup: s.ID},
				why); !done {
				return err
			}
			return nil
		})
	}
	return group.Wait()
}

// putMark writes a mark to all stores, and reports whether any has it now.
func putMark(ctx context.Context, repo *repository.Repository, m catalog.BackupMark,
	why string) (done bool, err error) {
	err = repo.PutMark(ctx, m, why)
	failed := len(repository.StoreErrors(err))
	return err == nil || failed > 0 && failed < len(repo.Stores()), err
}
