package repository

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// The records of 90 days fill seven pages of a listing. So a command with a private cache, such as a check in each
// minute, takes the keys of the old ones from there. No command that restores or deletes has such a cache.

const (
	recordsCacheName = "records"
	// recordsCacheAge is how long the keys are used. A record that appears with an old date is noticed this much later.
	recordsCacheAge = time.Hour
	// longestRun is the age from which a run has written its record, whose key has the start of the run.
	longestRun = 24 * time.Hour
)

// cachedRecords are the keys of a listing of all records.
type cachedRecords struct {
	Listed time.Time           `json:"listed"`
	Keys   map[string][]string `json:"keys"` // by store
}

// remember saves a complete listing that began at a time, if it has needed several requests.
func (l RecordList) remember(began time.Time) {
	r := l.repo
	if !l.Covers(time.Time{}) || len(r.buckets) == 0 || len(l.holders) <= storage.NearlyAPage {
		return
	}
	cached := cachedRecords{Listed: began, Keys: map[string][]string{}}
	for _, store := range r.Stores() {
		cached.Keys[store] = l.Keys(store)
	}
	r.trust.Cache.Scoped(r.trust.Path).Save(recordsCacheName, cached)
}

// recallRecords lists only the recent records, and adds the older keys from the cache. ok is false without such keys.
func (r *Repository) recallRecords(ctx context.Context, since time.Time) (_ RecordList, ok bool) {
	var cached cachedRecords
	if len(r.buckets) == 0 || !r.trust.Cache.Scoped(r.trust.Path).Load(recordsCacheName, &cached) {
		return RecordList{}, false
	}
	age, until := r.now().Sub(cached.Listed), cached.Listed.Add(-longestRun).Truncate(time.Second)
	hasSameStores := slices.Equal(slices.Sorted(maps.Keys(cached.Keys)), slices.Sorted(slices.Values(r.Stores())))
	if age < 0 || age > recordsCacheAge || !hasSameStores || !since.Before(until) {
		return RecordList{}, false
	}

	l := r.listRecords(ctx, until)
	l.since, l.recalledUntil = since, until
	from, to := catalog.RunsSince(since), catalog.RunsSince(until)
	for _, s := range r.stores {
		if slices.ContainsFunc(StoreErrors(l.err), func(e *StoreError) bool { return e.Store == s.Name }) {
			continue
		}
		for _, key := range cached.Keys[s.Name] {
			if from < key && key <= to {
				l.holders[key] = append(l.holders[key], s)
			}
		}
	}
	return l, true
}

// withLateAcknowledgements returns the list with the acknowledgements that old runs have got since their keys were
// cached. An acknowledgement has the date of its run, and must count at once.
func (l RecordList) withLateAcknowledgements(ctx context.Context, runs []catalog.Run) RecordList {
	var keys []string
	for _, run := range runs {
		if key := catalog.AcknowledgementKey(run); run.Started.Before(l.recalledUntil) && l.holders[key] == nil {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return l
	}

	found, errs := make([]map[string][]Named, len(keys)), make([]error, len(keys))
	readAtOnce(len(keys), func(i int) {
		found[i], errs[i] = l.repo.listHolders(ctx, keys[i], "", func(key string) bool { return key == keys[i] })
	})
	l.holders, l.err = maps.Clone(l.holders), errors.Join(l.err, errors.Join(errs...))
	for _, holders := range found {
		maps.Copy(l.holders, holders)
	}
	return l
}
