package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// readers is the number of small objects that are read at once.
const readers = 32

// Record writes the record of a run to every store. An error names the stores that failed; it is [ErrNoStore] if all
// did. If two attempts of a run began in the same second and have the same outcome, a store keeps the first record.
func (r *Repository) Record(ctx context.Context, run catalog.Run) error {
	if err := run.Check(); err != nil {
		return err
	}
	stored, err := r.sealRun(run)
	if err == nil {
		err = r.putAll(ctx, catalog.RunKey(run), stored, putOnce)
	}
	if err != nil {
		return fmt.Errorf("record of run %s: %w", run.ID, err)
	}
	return nil
}

// Runs returns the records of runs that started at since or later, oldest first. The error is about records that could
// not be read; the others are valid.
func (r *Repository) Runs(ctx context.Context, since time.Time) ([]catalog.Run, error) {
	return readAll(ctx, r, "records", catalog.RunsPrefix, catalog.RunsSince(since), isRecord, r.parseRun)
}

// RunsOf is [Repository.Runs] for one kind. It reads no records of other kinds.
func (r *Repository) RunsOf(ctx context.Context, kind string, since time.Time) ([]catalog.Run, error) {
	of := func(key string) bool {
		run, ok := catalog.ParseRunKey(key)
		return ok && run.Kind == kind
	}
	return readAll(ctx, r, "records", catalog.RunsPrefix, catalog.RunsSince(since), of, r.parseRun)
}

func isRecord(key string) bool {
	_, ok := catalog.ParseRunKey(key)
	return ok
}

// Recorded returns the id, kind, outcome and start of the runs that started at since or later, oldest first. These are
// in the keys of the records, so Recorded only lists. The error is about stores that could not be listed; the runs of
// the others are valid.
func (r *Repository) Recorded(ctx context.Context, since time.Time) ([]catalog.Run, error) {
	found := make([][]string, len(r.stores))
	err := r.each(r.stores, func(i int, s Named) error {
		for o, err := range s.Store.List(storage.WithUniformNames(ctx), catalog.RunsPrefix, catalog.RunsSince(since)) {
			if err != nil {
				return err
			}
			found[i] = append(found[i], o.Key)
		}
		return nil
	})
	keys := slices.Concat(found...)
	slices.Sort(keys)
	var runs []catalog.Run
	for _, key := range slices.Compact(keys) {
		if run, ok := catalog.ParseRunKey(key); ok {
			run.Cluster = r.cluster
			runs = append(runs, run)
		}
	}
	if err != nil {
		return runs, r.listingError("records", err)
	}
	return runs, nil
}

// CreateHold announces a restore in every store. If a store has the hold of this run already, it stays. An error names
// the stores that failed; it is [ErrNoStore] if all did.
func (r *Repository) CreateHold(ctx context.Context, h catalog.Hold) error {
	key := catalog.HoldKey(h.Run)
	if _, ok := catalog.ParseHoldKey(key); !ok {
		return fmt.Errorf("hold of run %q: not the id of a run", h.Run)
	}
	if err := r.putAll(ctx, key, h, putInForce); err != nil {
		return fmt.Errorf("hold of run %s: %w", h.Run, err)
	}
	return nil
}

// Holds returns the running restores that any store knows. The error is about holds that could not be read; the others
// are valid.
func (r *Repository) Holds(ctx context.Context) ([]catalog.Hold, error) {
	isHold := func(key string) bool {
		_, ok := catalog.ParseHoldKey(key)
		return ok
	}
	holds, err := readAll(ctx, r, "holds", catalog.HoldsPrefix, "", isHold, catalog.ParseHold)
	return slices.DeleteFunc(holds, func(h catalog.Hold) bool {
		return r.hasFinished(ctx, h.Run, h.Started.AddDate(0, 0, -1)) // another machine's clock can be behind
	}), err
}

// hasFinished reports whether a store has the last record of a run, among those since a time. A store that was
// unreachable then still has its hold.
func (r *Repository) hasFinished(ctx context.Context, id string, since time.Time) bool {
	runs, _ := r.Recorded(ctx, since) // without a record, the hold stays
	return slices.ContainsFunc(runs, func(run catalog.Run) bool {
		return run.ID == id && (run.Outcome == "ok" || run.Outcome == "reverted")
	})
}

// ReleaseHold ends the hold of a run in every store. It is no error if there is none.
func (r *Repository) ReleaseHold(ctx context.Context, run string) error {
	key := catalog.HoldKey(run)
	if _, ok := catalog.ParseHoldKey(key); !ok {
		return fmt.Errorf("hold of run %q: not the id of a run", run)
	}
	err := r.each(r.stores, func(_ int, s Named) error { return end(ctx, s.Store, key) })
	if err != nil {
		return fmt.Errorf("releasing the hold of run %s: %w", run, err)
	}
	return nil
}

// refuseHeld returns ErrHeld if any store has a hold, readable or not, and another error if a store cannot be listed.
func (r *Repository) refuseHeld(ctx context.Context) error {
	holds := make([]string, len(r.stores))
	err := r.each(r.stores, func(i int, s Named) error {
		for o, err := range listInForce(ctx, s.Store, catalog.HoldsPrefix, "") {
			if err != nil {
				return err
			}
			if run, ok := catalog.ParseHoldKey(o.Key); ok && !r.hasFinished(ctx, run, time.Time{}) {
				holds[i] = fmt.Sprintf("run %s since %s in store %s", run,
					o.Modified.UTC().Format(time.RFC3339), s.Name)
			}
		}
		return nil
	})
	if i := slices.IndexFunc(holds, func(s string) bool { return s != "" }); i >= 0 {
		return fmt.Errorf("%w: %s; finish it with %s or undo it with %s", ErrHeld, holds[i],
			message.Mention(ctx, "restore", r.cluster, "--resume"), message.Mention(ctx, "rollback", r.cluster))
	}
	if err != nil {
		return fmt.Errorf("looking for holds: %w", err)
	}
	return nil
}

// readAll reads the wanted objects below prefix whose keys are greater than after, in the order of their keys. Each
// comes from the first store that can return it.
func readAll[T any](ctx context.Context, r *Repository, what, prefix, after string, wanted func(key string) bool,
	parse func(key string, b []byte) (T, error)) ([]T, error) {
	holders, errList := r.listHolders(ctx, prefix, after, wanted)
	values, err := readKeys(ctx, holders, slices.Sorted(maps.Keys(holders)), parse)
	if err := errors.Join(errList, err); err != nil {
		return values, r.listingError(what, err)
	}
	return values, nil
}

// listHolders returns the stores that have each wanted key below prefix that is greater than after.
func (r *Repository) listHolders(ctx context.Context, prefix, after string, wanted func(key string) bool) (
	map[string][]Named, error) {
	keys := make([][]string, len(r.stores))
	err := r.each(r.stores, func(i int, s Named) error {
		for o, err := range listInForce(ctx, s.Store, prefix, after) {
			if err != nil {
				return err
			}
			if wanted(o.Key) {
				keys[i] = append(keys[i], o.Key)
			}
		}
		return nil
	})
	holders := map[string][]Named{}
	for i, s := range r.stores {
		for _, key := range keys[i] {
			holders[key] = append(holders[key], s)
		}
	}
	return holders, err
}

// readKeys reads several objects at once, and returns the readable ones in the order of keys.
func readKeys[T any](ctx context.Context, holders map[string][]Named, keys []string,
	parse func(key string, b []byte) (T, error)) (good []T, _ error) {
	values, errs := make([]T, len(keys)), make([]error, len(keys))
	readAtOnce(len(keys), func(i int) { values[i], errs[i] = readOne(ctx, holders[keys[i]], keys[i], parse) })
	for i, v := range values {
		isRecord := strings.HasPrefix(keys[i], catalog.RunsPrefix)
		if errs[i] == nil {
			good = append(good, v)
		} else if isRecord && errors.Is(errs[i], storage.ErrArchived) { // the audit reports that
			errs[i] = nil
		}
	}
	return good, errors.Join(errs...)
}

// readAtOnce calls read for each index below n, with several calls at once.
func readAtOnce(n int, read func(i int)) {
	var group errgroup.Group
	group.SetLimit(readers)
	for i := range n {
		group.Go(func() error { read(i); return nil })
	}
	_ = group.Wait() // each call keeps its own error
}

func readOne[T any](ctx context.Context, stores []Named, key string,
	parse func(key string, b []byte) (T, error)) (value T, err error) {
	for _, s := range stores {
		b, getErr := get(ctx, s.Store, key)
		if getErr == nil {
			if value, getErr = parse(key, b); getErr != nil {
				getErr = fmt.Errorf("%w (move the object away, unless a newer requorum wrote it)", getErr)
			}
		}
		if getErr == nil {
			return value, nil
		}
		err = errors.Join(err, &StoreError{s.Name, getErr})
	}
	return value, err
}

// Mark marks the copies in the stores of snap as verified or failed, for lists and retention. It removes older marks
// that this one replaces, if that is allowed; see [catalog.OldVerdicts].
//
// An error names the stores without the mark. Only the caller knows the result then, and should report it.
func (r *Repository) Mark(ctx context.Context, snap catalog.Snapshot, ok bool) error {
	stores, err := r.selectStores(snap.Stores)
	if err != nil {
		return err
	}
	now := r.now().UTC().Truncate(time.Second)
	opposite := snap.VerifiedAt
	if ok {
		opposite = cmp.Or(r.trust.Last().Doubted[snap.Prefix], snap.FailedAt)
	}
	if !now.After(opposite) { // the later verdict counts, also within one second, and after a clock that was ahead
		now = opposite.Add(time.Second)
	}
	key, word := snap.VerifiedKey(now), "verified"
	if !ok {
		key, word = snap.FailedKey(now), "failed"
	}
	return r.mark(ctx, stores, snap, key, word+" "+now.Format(time.RFC3339), func(s Named) []string {
		there, err := sizes(ctx, s, snap)
		if err != nil { // what is left changes nothing, and the next verdict removes it
			return nil
		}
		return catalog.OldVerdicts(slices.Collect(maps.Keys(there)))
	})
}

// MarkDrilled marks the copies in the stores of snap with the result of a drill; see [Repository.Mark]. It removes the
// older mark in snap with the same result, if that is allowed.
func (r *Repository) MarkDrilled(ctx context.Context, snap catalog.Snapshot, found catalog.Rehearsal) error {
	stores, err := r.selectStores(snap.Stores)
	if err != nil {
		return err
	}
	if err := found.Check(); err != nil {
		return err
	}
	word := "restored"
	var older []string
	if found.Failed {
		word = "failed"
	}
	if snap.Drilled.Known() && snap.Drilled.Failed == found.Failed {
		older = []string{snap.DrilledKey(snap.Drilled)}
	}
	what := fmt.Sprintf("%s in drill %s of %s", word, found.ID, found.Time.UTC().Format(time.RFC3339))
	return r.mark(ctx, stores, snap, snap.DrilledKey(found), what, func(Named) []string { return older })
}

// mark writes a mark, and then removes the ones that it replaces.
func (r *Repository) mark(ctx context.Context, stores []Named, snap catalog.Snapshot, key, words string,
	replaced func(Named) []string) error {
	err := r.each(stores, func(_ int, s Named) error {
		if err := put(ctx, s.Store, key, []byte(words+"\n"+r.trust.Sign(archive.SignedVerdict, key))); err != nil {
			return err
		}
		for _, older := range replaced(s) {
			if older >= key {
				continue
			}
			if err := s.Store.Delete(ctx, older); err != nil && !errors.Is(err, storage.ErrDenied) &&
				!errors.Is(err, storage.ErrLocked) {
				r.log.Warn("an older verdict could not be removed", "store", s.Name, "key", older, "error", err)
			}
		}
		return nil
	})
	if err == nil {
		return nil
	}

	needs := ""
	if errors.Is(err, storage.ErrDenied) {
		needs = fmt.Sprintf(" (writing %s needs the right to put)", key)
	}
	return fmt.Errorf("the verdict %q on backup %s could not be recorded, so list and retention do not know it%s: %w",
		words, snap.ID, needs, err)
}
