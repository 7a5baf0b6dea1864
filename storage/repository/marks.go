package repository

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// ErrProtected means that a backup is not deleted because a person protects it; see [catalog.MarkKeep].
var ErrProtected = errors.New("it is protected")

// Marks returns the marks of all stores, from listings alone. Stores that cannot be listed come as an error beside the
// marks of the others: nothing may be deleted then.
func (r *Repository) Marks(ctx context.Context) (catalog.Marks, error) {
	found := make([][]catalog.BackupMark, len(r.stores))
	err := r.each(r.stores, func(i int, s Named) (err error) {
		found[i], err = r.listMarks(storage.WithHistoryNext(ctx), s) // marks are about backups, which are listed next
		return err
	})
	var all catalog.Marks
	for i, s := range r.stores {
		for _, m := range found[i] {
			all.Add(s.Name, m)
		}
	}
	if err != nil {
		return all, r.listingError("marks", err)
	}
	return all, nil
}

func (r *Repository) listMarks(ctx context.Context, s Named) (marks []catalog.BackupMark, err error) {
	for o, err := range listInForce(ctx, s.Store, catalog.MarksPrefix, "") {
		if err != nil {
			return marks, err
		}
		if m, ok := catalog.ParseMarkKey(o.Key); ok {
			m.Backdated = r.trust.IsBackdated(m, o.Modified)
			marks = append(marks, m)
		}
	}
	return marks, nil
}

// PutMark writes a mark to the named stores, or to all if none is named. Why is for people who read the object. A store
// that has the mark keeps it as it is. An error names the stores that did not take it.
func (r *Repository) PutMark(ctx context.Context, m catalog.BackupMark, why string, names ...string) error {
	stores, err := r.selectStores(names)
	if err != nil {
		return err
	}
	if _, ok := catalog.ParseMarkKey(m.Key()); !ok {
		return fmt.Errorf("marking backup %q: %q is not a valid key", m.Backup, m.Key())
	}
	err = r.each(stores, func(_ int, s Named) error { return putInForce(ctx, s.Store, m.Key(), []byte(why+"\n")) })
	switch {
	case errors.Is(err, storage.ErrDenied):
		return fmt.Errorf("marking backup %s needs the right to write objects under %s: %w",
			m.Backup, catalog.MarksPrefix, err)
	case err != nil:
		return fmt.Errorf("marking backup %s: %w", m.Backup, err)
	}
	return nil
}

// copyMarks copies the marks that are about a backup in all stores. Missing rights are only logged: the role that takes
// backups may not write marks, and a copy without them is better than no copy.
func (r *Repository) copyMarks(ctx context.Context, from, to Named, backup string) error {
	for _, kind := range []catalog.MarkKind{catalog.MarkKeep, catalog.MarkRelease} {
		key := catalog.BackupMark{Kind: kind, Backup: backup}.Key()
		st, err := findStatement(ctx, from.Store, key)
		found := st.isInForce()
		if found {
			err = putInForce(ctx, to.Store, key, []byte("copied from store "+from.Name+"\n"))
		}
		switch {
		case errors.Is(err, storage.ErrDenied):
			r.log.Warn("the copy may lack a mark of its backup", "mark", key, "store", to.Name, "error", err)
		case err != nil && found:
			return &localError{&StoreError{to.Name, err}}
		case err != nil:
			return err
		}
	}
	return nil
}

// RemoveMark ends a mark in the named stores, or from all if none is named. A mark that is not there is no error.
func (r *Repository) RemoveMark(ctx context.Context, m catalog.BackupMark, names ...string) error {
	stores, err := r.selectStores(names)
	if err != nil {
		return err
	}
	if err := r.each(stores, func(_ int, s Named) error { return end(ctx, s.Store, m.Key()) }); err != nil {
		return fmt.Errorf("removing the mark %s: %w", m.Key(), err)
	}
	return nil
}

// refuseProtected returns [ErrProtected] if any store has a mark that protects the backup, and an error if that cannot
// be known.
func (r *Repository) refuseProtected(ctx context.Context, backup string) error {
	return r.each(r.stores, func(_ int, s Named) error { return refuseProtectedIn(ctx, s, backup) })
}

func refuseProtectedIn(ctx context.Context, s Named, backup string) error {
	st, err := findStatement(ctx, s.Store, catalog.BackupMark{Kind: catalog.MarkKeep, Backup: backup}.Key())
	if st.isInForce() {
		return ErrProtected
	}
	return err
}

// ClockOffsets returns by how much the clock of each store is ahead of this machine's. Stores that do not tell the time
// are left out.
func (r *Repository) ClockOffsets(ctx context.Context) map[string]time.Duration {
	offsets, known := make([]time.Duration, len(r.stores)), make([]bool, len(r.stores))
	_ = r.each(r.stores, func(i int, s Named) error {
		now, err := storage.AsSweeper(s.Store).Now(ctx)
		offsets[i], known[i] = now.Sub(r.now()), err == nil
		return nil
	})
	byStore := map[string]time.Duration{}
	for i, s := range r.stores {
		if known[i] {
			byStore[s.Name] = offsets[i]
		}
	}
	return byStore
}
