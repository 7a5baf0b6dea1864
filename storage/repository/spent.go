package repository

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// deletionsAtOnce is the number of records that are deleted at once.
const deletionsAtOnce = 8

// Spent contains the records in one store that are not needed any more.
type Spent struct {
	Store string
	Runs  []catalog.Run // the oldest first; only the fields that are in its key
}

// Spent returns the old records of each store: those that [catalog.Spent] selects from runs that started before the
// given time. If the store's clock is behind ours, the time is moved back as much. The error contains a [StoreError]
// for each store that could not be listed; the records of the others are valid.
func (r *Repository) Spent(ctx context.Context, before time.Time) ([]Spent, error) {
	found := make([]Spent, len(r.stores))
	err := r.each(r.stores, func(i int, s Named) (err error) {
		found[i].Store = s.Name
		found[i].Runs, err = r.oldRecords(ctx, s, before)
		return err
	})
	if err != nil {
		err = fmt.Errorf("looking for old records of %s: %w", r.cluster, err)
	}
	return slices.DeleteFunc(found, func(s Spent) bool { return len(s.Runs) == 0 }), err
}

func (r *Repository) oldRecords(ctx context.Context, s Named, before time.Time) ([]catalog.Run, error) {
	runs, err := recordsBefore(ctx, s, before)
	if err != nil || len(catalog.Spent(runs)) == 0 {
		return nil, err
	}
	now, err := storage.AsSweeper(s.Store).Now(ctx)
	if err != nil {
		return nil, fmt.Errorf("the age of records is unknown: %w", err)
	}
	if behind := r.now().Sub(now); behind > 0 {
		before = before.Add(-behind)
	}
	old := slices.DeleteFunc(runs, func(r catalog.Run) bool { return !r.Started.Before(before) })
	return catalog.Spent(old), nil
}

// recordsBefore returns the records of runs in one store that started before the given time, oldest first. It does not
// list the later ones.
func recordsBefore(ctx context.Context, s Named, before time.Time) (runs []catalog.Run, err error) {
	end := catalog.RunsSince(before)
	for o, err := range s.Store.List(storage.WithUniformNames(ctx), catalog.RunsPrefix, "") {
		if err != nil {
			return nil, err
		}
		if o.Key >= end {
			break
		}
		if run, ok := catalog.ParseRunKey(o.Key); ok {
			runs = append(runs, run)
		}
	}
	return runs, nil
}

// RemoveSpent removes the records that [Repository.Spent] returned for one store, and returns the removed ones. During
// a restore, it does nothing and returns [ErrHeld]. After the first error it stops.
func (r *Repository) RemoveSpent(ctx context.Context, of Spent) (removed []catalog.Run, err error) {
	stores, err := r.selectStores([]string{of.Store})
	if err != nil {
		return nil, err
	}
	if err := r.refuseHeld(ctx); err != nil {
		return nil, fmt.Errorf("removing old records: %w", err)
	}
	s := stores[0]
	gone := make([]bool, len(of.Runs))
	group, inside := errgroup.WithContext(ctx)
	group.SetLimit(deletionsAtOnce)
	for i, run := range of.Runs {
		group.Go(func() error {
			if inside.Err() != nil {
				return context.Cause(inside)
			}
			err := s.Store.Delete(inside, catalog.RunKey(run))
			gone[i] = err == nil
			return err
		})
	}
	err = group.Wait()
	for i, run := range of.Runs {
		if gone[i] {
			removed = append(removed, run)
		}
	}
	if err != nil {
		return removed, fmt.Errorf("removing old records: %w", &StoreError{s.Name, err})
	}
	return removed, nil
}
