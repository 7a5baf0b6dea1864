package repository

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// Restores returns the last record of each restore, rollback and replacement of a member, oldest first, with its
// acknowledgement if there is one. The error is about records that could not be read; the others are valid.
func (r *Repository) Restores(ctx context.Context) ([]catalog.Run, error) {
	return r.ListRecords(ctx, time.Time{}).Restores(ctx)
}

// Restores is [Repository.Restores] for the listed records.
func (l RecordList) Restores(ctx context.Context) ([]catalog.Run, error) {
	read, err := l.readKinds(ctx, catalog.RestoreRecords, catalog.RollbackRecords, catalog.ReplaceRecords)
	var runs []catalog.Run
	for _, run := range read {
		runs = slices.DeleteFunc(runs, func(earlier catalog.Run) bool { return earlier.ID == run.ID })
		runs = append(runs, run)
	}
	return runs, err
}

// Doubts returns the records of suspicious backups since the given time, oldest first, with their acknowledgements. The
// error is about records that could not be read; the others are valid.
func (r *Repository) Doubts(ctx context.Context, since time.Time) ([]catalog.Run, error) {
	return r.ListRecords(ctx, since).readKinds(ctx, catalog.DoubtRecords)
}

// readKinds returns the listed records of these kinds with their acknowledgements, the oldest first.
func (l RecordList) readKinds(ctx context.Context, kinds ...string) ([]catalog.Run, error) {
	return l.ReadAcknowledged(ctx, slices.DeleteFunc(l.Runs(), func(run catalog.Run) bool {
		return !slices.Contains(kinds, run.Kind)
	}))
}

// ReadAcknowledged is [RecordList.Read], and adds the acknowledgements.
func (l RecordList) ReadAcknowledged(ctx context.Context, chosen []catalog.Run) ([]catalog.Run, error) {
	read, err := l.withLateAcknowledgements(ctx, chosen).read(ctx, chosen, catalog.AcknowledgementKey, catalog.RunKey)
	var runs []catalog.Run
	known := map[string]*catalog.Acknowledgement{} // by the key of the record
	for _, run := range read {
		key := catalog.RunKey(run)
		if run.Acknowledged != nil { // it is read before its record
			known[key] = run.Acknowledged
			continue
		}
		run.Acknowledged = known[key]
		runs = append(runs, run)
	}
	return runs, err
}

// parseAcknowledged parses a record or an acknowledgement. The latter becomes a run with only the fields of its key.
func (r *Repository) parseAcknowledged(key string, b []byte) (catalog.Run, error) {
	run, ok := catalog.ParseAcknowledgementKey(key)
	if !ok {
		return r.parseRun(key, b)
	}
	a, err := catalog.ParseAcknowledgement(key, b)
	run.Acknowledged = &a
	return run, err
}

// Acknowledge records in every store that a person knows how run ended. An earlier acknowledgement stays. An error
// names the stores that failed; it is [ErrNoStore] if all did.
func (r *Repository) Acknowledge(ctx context.Context, run catalog.Run, a catalog.Acknowledgement) error {
	if err := run.Check(); err != nil {
		return err
	}
	a.Run, a.Cluster = run.ID, r.cluster
	if err := r.putAll(ctx, catalog.AcknowledgementKey(run), a, putOnce); err != nil {
		return fmt.Errorf("acknowledgement of run %s: %w", run.ID, err)
	}
	return nil
}

// Acknowledged reports whether any store has an acknowledgement of run. It lists only this key. Stores that do not
// answer do not count.
func (r *Repository) Acknowledged(ctx context.Context, run catalog.Run) bool {
	key, found := catalog.AcknowledgementKey(run), make([]bool, len(r.stores))
	_ = r.each(r.stores, func(i int, s Named) error {
		for o, err := range s.Store.List(ctx, key, "") {
			found[i] = err == nil && o.Key == key
			return err
		}
		return nil
	})
	return slices.Contains(found, true)
}
