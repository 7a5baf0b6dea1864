package undelete

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
)

// This file decides which deleted keys return with their leases. The owner of such a lease can still renew it, and does
// not notice that its key is gone.

// Why a leased key stays as it is.
const (
	skipLeased   = "leased"
	skipLock     = "leased: a lock, which can have another holder by now"
	skipEnded    = "leased: its lease has ended"
	skipReleased = "leased, and deleted by itself, as an owner does: name the key to put it back"
)

// liveLeases has the granted TTLs of the leases that the running cluster was asked for; 0 if a lease has ended.
type liveLeases struct {
	client     *etcd.Client
	kubernetes []string // see [keyQuery]
	granted    map[int64]int64
}

// Lease implements [agents.LeaseTable].
func (l liveLeases) Lease(id int64) (ttl int64, ok bool) { return l.granted[id], l.granted[id] > 0 }

// ask queries the leases of keys, each only once.
func (l liveLeases) ask(ctx context.Context, keys []dbfile.Version) error {
	unknown := map[int64]bool{}
	for _, k := range keys {
		if _, isKnown := l.granted[k.Lease]; !isKnown {
			unknown[k.Lease] = true
		}
	}

	ids := slices.Collect(maps.Keys(unknown))
	ttls := make([]int64, len(ids))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(readsAtOnce)
	for i, id := range ids {
		reads.Go(func() error {
			left, granted, err := l.client.TimeToLive(ctx, id)
			if left >= 0 {
				ttls[i] = granted
			}
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return fmt.Errorf("ask for the leases of the deleted keys: %w", err)
	}
	for i, id := range ids {
		l.granted[id] = ttls[i]
	}
	return nil
}

// selectReturning is the [history.LeaseFilter] of the search for a deletion. The search has no values, so it skips
// every key that has a name of Patroni's.
func (l liveLeases) selectReturning(ctx context.Context, keys []dbfile.Version) ([]dbfile.Version, error) {
	keys = slices.DeleteFunc(keys, func(k dbfile.Version) bool {
		return isLock(k) || hasPrefix(k.Key, l.kubernetes) || len(patroni.PossibleScopes(k.Key)) > 0
	})
	err := l.ask(ctx, keys)
	return slices.DeleteFunc(keys, func(k dbfile.Version) bool { return l.granted[k.Lease] == 0 }), err
}

// findObstacles returns why missing keys cannot return with their leases, by key. It has no entry for those that can.
// before is the state of the prefixes.
func (l liveLeases) findObstacles(ctx context.Context, f *history.Finder, r keyQuery, before history.Point,
	differences []history.KeyDifference) (map[string]string, error) {
	obstacles := map[string]string{}
	var candidates []dbfile.Version
	for _, d := range differences {
		if d.After != nil || d.Before.Lease == 0 {
			continue
		}
		value, err := d.Before.Value()
		switch {
		case err != nil:
			return nil, err
		case isLock(d.Before.Version):
			obstacles[d.Key()] = skipLock
		case hasPrefix(d.Key(), l.kubernetes), kube.HasOwnForm(value): // events, and registrations of API servers
			obstacles[d.Key()] = skipLeased
		default:
			candidates = append(candidates, d.Before.Version)
		}
	}

	if err := l.ask(ctx, candidates); err != nil {
		return nil, err
	}
	short := map[string]bool{}
	for _, k := range candidates {
		switch isNamed := r.Undo || slices.Contains(r.Keys, k.Key); {
		case l.granted[k.Lease] == 0:
			obstacles[k.Key] = skipEnded
		case !isNamed && !(agents.DataRule{}).IsData(k.Key, k.Lease, l):
			short[k.Key] = true
		}
	}
	if len(short) == 0 {
		return obstacles, nil
	}

	// If a lock with a fixed name returned after its release, its owner would keep it taken for ever.
	alone, err := f.DeletedAlone(ctx, r.Point.Source, before.Revision, short)
	for key, isAlone := range alone {
		if isAlone {
			obstacles[key] = skipReleased
		}
	}
	return obstacles, err
}

func isLock(k dbfile.Version) bool {
	_, ok := agents.LockName(&mvccpb.KeyValue{Key: []byte(k.Key), Lease: k.Lease})
	return ok
}

func hasPrefix(key string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}
