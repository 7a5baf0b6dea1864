package undelete

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

// Before it writes, restore-keys saves a partial database with two revisions. The newest state is what the cluster had,
// so putting it back is the undo. Every key that is concerned changes in that revision: a key that will be created is
// deleted there.
const (
	revisionWritten     = 2 // etcd's first write
	revisionOfSavedKeys = 3
)

// saveKeys stores the partial database for the steps, none of which is skipped, and returns its ID.
func saveKeys(ctx context.Context, f *history.Finder, client *etcd.Client, to backup.SafetyCopyPlaces,
	steps []KeyStep) (string, error) {
	file, err := f.Temp()
	if err != nil {
		return "", err
	}
	if err := dbfile.WriteHistory(file, savedEvents(steps)); err != nil {
		return "", err
	}
	to.Take.Saved.Partial = true
	if found := client.Memberships(ctx); len(found) > 0 { // so that no other cluster gets these keys
		for _, m := range found[0].Members {
			to.Take.Saved.Members = append(to.Take.Saved.Members,
				catalog.Member{ID: etcd.HexID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs})
		}
	}
	keys := catalog.Count(len(steps), "key")
	result, err := to.Store(ctx, file, "data for undoing restore-keys ("+keys+")")
	if err != nil {
		return "", err
	}
	for _, warning := range result.Warnings {
		f.Say("warning: %s", warning)
	}
	where := ""
	if to.HasNoStore {
		where = " in " + result.Stores[0]
	}
	f.Say("before writing, saved %s as safety copy %s%s", keys, result.ID, where)
	return result.ID, nil
}

// savedEvents yields the history of the partial database.
func savedEvents(steps []KeyStep) iter.Seq2[*mvccpb.Event, error] {
	return func(yield func(*mvccpb.Event, error) bool) {
		for _, revision := range []int64{revisionWritten, revisionOfSavedKeys} {
			for _, s := range steps {
				kv := &mvccpb.KeyValue{Key: []byte(s.Key()), CreateRevision: revision, ModRevision: revision, Version: 1}
				e, k := &mvccpb.Event{Kv: kv}, s.After
				if revision == revisionWritten {
					k = s.Before
				} else if s.Before != nil {
					kv.CreateRevision, kv.Version = revisionWritten, 2
				}
				var err error
				switch {
				case k != nil:
					kv.Lease = k.Lease
					kv.Value, err = k.Value()
				case revision == revisionWritten:
					continue
				default:
					e.Type = mvccpb.DELETE
				}
				if !yield(e, err) {
					return
				}
			}
		}
	}
}

// currentOfPartial returns what the running cluster has of the keys in a range that a partial database knows. It reads
// no other key.
func currentOfPartial(ctx context.Context, f *history.Finder, client *etcd.Client, s *history.Source,
	keys dbfile.KeyRange) (iter.Seq2[history.Key, error], error) {
	saved := history.Part{Source: s, First: revisionOfSavedKeys, Last: revisionOfSavedKeys}
	return currentOf(ctx, client, history.Changes(ctx, f, saved, keys))
}

// currentOf returns what the running cluster has of some keys. It reads no other key.
func currentOf(ctx context.Context, client *etcd.Client, keys iter.Seq2[history.Key, error]) (
	iter.Seq2[history.Key, error], error) {
	var known []string
	for k, err := range keys {
		if err != nil {
			return nil, err
		}
		known = append(known, k.Key)
	}
	return readEach(ctx, client, known), nil
}

// readsAtOnce limits the concurrent requests for single keys or leases.
const readsAtOnce = 16

// readEach returns those of some keys that the running cluster has, in key order. It sorts known.
func readEach(ctx context.Context, client *etcd.Client, known []string) iter.Seq2[history.Key, error] {
	slices.Sort(known)
	return history.RunningKeys(func(yield func(*mvccpb.KeyValue, error) bool) {
		for chunk := range slices.Chunk(known, readsAtOnce) {
			found := make([]*mvccpb.KeyValue, len(chunk))
			var reads errgroup.Group
			for i, key := range chunk {
				reads.Go(func() (err error) {
					found[i], err = client.GetKey(ctx, key)
					return err
				})
			}
			if err := reads.Wait(); err != nil {
				yield(nil, err)
				return
			}
			for _, kv := range found {
				if kv != nil && !yield(kv, nil) {
					return
				}
			}
		}
	})
}

// findUntouched returns the differing keys that still are as restore-keys wrote them after it saved a partial database.
func findUntouched(ctx context.Context, f *history.Finder, s *history.Source, differences []history.KeyDifference) (
	map[string]bool, error) {
	written, err := history.Keys(ctx, f, s.At(revisionWritten), dbfile.KeyRange{})
	if err != nil {
		return nil, err
	}
	leaseOf := map[string]int64{}
	for k, err := range written {
		if err != nil {
			return nil, fmt.Errorf("read what restore-keys wrote: %w", err)
		}
		leaseOf[k.Key] = k.Lease
	}

	untouched := map[string]bool{}
	var current []history.Key
	for _, d := range differences {
		if untouched[d.Key()] = d.After == nil || d.After.Lease == leaseOf[d.Key()]; d.After != nil {
			current = append(current, *d.After)
		}
	}
	slices.SortFunc(current, func(a, b history.Key) int { return strings.Compare(a.Key, b.Key) })
	for d, err := range history.DiffKeys(written, func(yield func(history.Key, error) bool) {
		for i := 0; i < len(current) && yield(current[i], nil); i++ {
		}
	}) {
		if err != nil {
			return nil, fmt.Errorf("compare with what restore-keys wrote: %w", err)
		}
		delete(untouched, d.Key())
	}
	return untouched, nil
}
