package repository

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// A RecordList is one listing of the records in all stores. Their keys have id, kind, outcome and start, so a caller
// can choose the few records that it reads. The zero value is empty.
type RecordList struct {
	repo    *Repository
	holders map[string][]Named // by key
	since   time.Time
	err     error // of the listing

	recalledUntil time.Time // the keys of earlier runs are from the cache; see records_cache.go
}

// ListRecords lists the records of runs that started at since or later. [RecordList.Read] reports the stores that could
// not be listed.
func (r *Repository) ListRecords(ctx context.Context, since time.Time) RecordList {
	if l, ok := r.recallRecords(ctx, since); ok {
		return l
	}
	return r.listRecordsAnew(ctx, since)
}

// listRecordsAnew is [Repository.ListRecords] without the keys in the cache, which it replaces.
func (r *Repository) listRecordsAnew(ctx context.Context, since time.Time) RecordList {
	began := r.now()
	l := r.listRecords(ctx, since)
	l.remember(began)
	return l
}

func (r *Repository) listRecords(ctx context.Context, since time.Time) RecordList {
	all := func(string) bool { return true }
	holders, err := r.listHolders(storage.WithUniformNames(ctx), catalog.RunsPrefix, catalog.RunsSince(since), all)
	return RecordList{repo: r, holders: holders, since: since, err: err}
}

// Covers reports whether all stores were listed, from a time or an earlier one on.
func (l RecordList) Covers(since time.Time) bool {
	return l.repo != nil && l.err == nil && !l.since.After(since)
}

// Keys returns the listed keys of one store, sorted. They include the objects beside the records.
func (l RecordList) Keys(store string) (keys []string) {
	for key, holders := range l.holders {
		if slices.ContainsFunc(holders, func(s Named) bool { return s.Name == store }) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// Runs returns the listed runs with the fields of their keys, oldest first.
func (l RecordList) Runs() (runs []catalog.Run) {
	for _, key := range slices.Sorted(maps.Keys(l.holders)) {
		if run, ok := catalog.ParseRunKey(key); ok {
			run.Cluster = l.repo.cluster
			runs = append(runs, run)
		}
	}
	return runs
}

// Read returns the records of some results of [RecordList.Runs], in their order. The error is about stores that could
// not be listed and records that could not be read; the others are valid.
func (l RecordList) Read(ctx context.Context, chosen []catalog.Run) ([]catalog.Run, error) {
	return l.read(ctx, chosen, catalog.RunKey)
}

// read reads the listed objects among those that keysOf name for each run.
func (l RecordList) read(ctx context.Context, chosen []catalog.Run, keysOf ...func(catalog.Run) string) (
	[]catalog.Run, error) {
	var keys []string
	for _, run := range chosen {
		for _, keyOf := range keysOf {
			if key := keyOf(run); l.holders[key] != nil {
				keys = append(keys, key)
			}
		}
	}
	runs, err := readKeys(ctx, l.holders, keys, l.repo.parseAcknowledged)
	if !l.recalledUntil.IsZero() && errors.Is(err, fs.ErrNotExist) { // it was removed after the cache had its key
		return l.repo.listRecordsAnew(ctx, l.since).read(ctx, chosen, keysOf...)
	}
	if err := errors.Join(l.err, err); err != nil {
		return runs, l.repo.listingError("records", err)
	}
	return runs, nil
}
