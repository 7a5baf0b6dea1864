package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// MakeUp copies missing backups to each store: those that the policy keeps or the operator protects, newest first. Then
// it copies missing reports of drills. It returns the number of copies. It does not copy damaged backups, those that
// the retention would delete again, or plain text that a store may not get.
//
// An error names the stores that could not be listed, and the copies that failed; the others are done. The error is
// [ErrPartial] if there are copies, or none was needed.
func MakeUp(ctx context.Context, policy catalog.Policy, repo *repository.Repository, now time.Time,
	progress Progress) (copied int, err error) {
	progress = progressOrNone(progress)
	c := &copier{repo: repo, down: map[string]bool{}}
	h := history.Load(ctx, repo)
	if h.SnapsErr != nil && len(h.Snaps) == 0 {
		return 0, h.SnapsErr
	}
	c.fail(h.SnapsErr)
	if err := cmp.Or(h.LinesErr, h.MarksErr); err != nil && len(c.down) == 0 {
		return 0, err
	}
	current, _ := h.Current()
	takesPlain := func(store string) bool { return repo.CheckPlainCopy(ctx, h.Snaps, store) == nil }
	refusesPlain := slices.DeleteFunc(repo.Stores(), takesPlain)
	for _, d := range applyPolicy(policy, now, current.Line, h.Snaps, h.Marks) {
		s := d.Snapshot
		if !d.Keep || s.Failed() {
			continue
		}
		skipped := s.Stores
		if !s.Encrypted {
			skipped = slices.Concat(skipped, refusesPlain)
		}
		c.copy(ctx, s.ID, skipped, func(store string) error {
			progress.Start(StageCopy, s.StoredBytes)
			defer progress.Done(StageCopy, s.ID+" to "+store)
			return repo.Copy(ctx, s, store, func(n int64) { progress.Advance(StageCopy, n) })
		})
	}
	drills, err := repo.Drills(ctx)
	for _, e := range repository.StoreErrors(err) {
		if !c.down[e.Store] {
			c.fail(fmt.Errorf("reports of drills: %w", e))
		}
	}
	for _, d := range drills {
		c.copy(ctx, "the report of drill "+d.ID, d.Stores, func(store string) error {
			return repo.CopyDrill(ctx, d, store)
		})
	}
	if ctx.Err() != nil {
		return c.copied, context.Cause(ctx)
	}
	err = errors.Join(c.failed...)
	if err != nil && (c.copied > 0 || c.missing == 0) {
		err = fmt.Errorf("%w: %w", ErrPartial, err)
	}
	return c.copied, err
}

// copier copies objects to the stores that lack them.
type copier struct {
	repo            *repository.Repository
	down            map[string]bool // stores that failed; waiting for them again would take as long
	missing, copied int
	failed          []error
}

// fail adds an error, and marks its stores as down.
func (c *copier) fail(err error) {
	c.failed = append(c.failed, err)
	for _, e := range repository.StoreErrors(err) {
		c.down[e.Store] = true
	}
}

// copy calls put for each store that is not in stores. what names the object in errors.
func (c *copier) copy(ctx context.Context, what string, stores []string, put func(store string) error) {
	for _, store := range c.repo.Stores() {
		if ctx.Err() != nil || slices.Contains(stores, store) || c.down[store] {
			continue
		}
		c.missing++
		err := put(store)
		if err == nil {
			c.copied++
			continue
		}
		c.failed = append(c.failed, fmt.Errorf("copy of %s to store %s: %w", what, store, err))
		for _, e := range repository.StoreErrors(err) { // an error of the source does not stop other copies
			c.down[e.Store] = c.down[e.Store] || e.Store == store
		}
	}
}
