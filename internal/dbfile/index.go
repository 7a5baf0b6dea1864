package dbfile

import (
	"iter"
	"slices"
	"sort"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Select names the keys without a lease that the [Index] contains, in addition to all leased keys. It selects a key
// that begins with one of the prefixes, ends with one of the suffixes or contains one of the infixes. Empty strings
// select nothing.
type Select struct {
	Prefixes, Suffixes, Infixes []string
}

// Matches reports whether s selects key.
func (s Select) Matches(key string) bool {
	return slices.ContainsFunc(s.Prefixes, func(p string) bool { return p != "" && strings.HasPrefix(key, p) }) ||
		slices.ContainsFunc(s.Suffixes, func(p string) bool { return p != "" && strings.HasSuffix(key, p) }) ||
		slices.ContainsFunc(s.Infixes, func(p string) bool { return p != "" && strings.Contains(key, p) })
}

// Index contains the live keys of a database file that are leased or selected, and all leases. The value of a leased
// key that is not selected can be missing, because the Index keeps at most valueBudget bytes of such values.
type Index struct {
	revision int64
	sel      Select
	keys     []*mvccpb.KeyValue // in key order
	leases   LeaseTable

	encrypted []*mvccpb.KeyValue

	truncated bool     // some values are missing
	live      rowMarks // marks the rows that contain the current state of a live key
	count     int64    // number of all live keys
}

// Revision returns the revision of the database file.
func (x *Index) Revision() int64 { return x.revision }

// Keys yields the keys that begin with prefix, in key order. Callers must not change them.
func (x *Index) Keys(prefix string) iter.Seq[*mvccpb.KeyValue] {
	return func(yield func(*mvccpb.KeyValue) bool) {
		for _, kv := range x.keys[x.search(prefix):] {
			if !strings.HasPrefix(string(kv.Key), prefix) || !yield(kv) {
				return
			}
		}
	}
}

// Leased returns the number of keys that have a lease.
func (x *Index) Leased() (n int64) {
	for _, kv := range x.keys {
		if kv.Lease != 0 {
			n++
		}
	}
	return n
}

// Lease is [LeaseTable.Lease].
func (x *Index) Lease(id int64) (ttlSeconds int64, ok bool) { return x.leases.Lease(id) }

// RemainingTTL is [LeaseTable.RemainingTTL].
func (x *Index) RemainingTTL(id int64) (seconds int64, ok bool) { return x.leases.RemainingTTL(id) }

// Leases yields the ID and the granted TTL in seconds of every lease, in the order of IDs.
func (x *Index) Leases() iter.Seq2[int64, int64] {
	return func(yield func(int64, int64) bool) {
		ids := make([]int64, 0, len(x.leases))
		for id := range x.leases {
			ids = append(ids, id)
		}
		slices.Sort(ids)
		for _, id := range ids {
			if !yield(id, x.leases[id].TTL) {
				return
			}
		}
	}
}

// EndedLeases returns the IDs of the leases that keys have but the file does not, in ascending order. The keys in
// except do not count.
func (x *Index) EndedLeases(except map[string]bool) (ids []int64) {
	for _, kv := range x.keys {
		if _, exists := x.leases[kv.Lease]; kv.Lease != 0 && !exists && !except[string(kv.Key)] {
			ids = append(ids, kv.Lease)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// get returns the live key, or nil. If known is false, the key can exist nevertheless: it is neither leased nor
// selected.
func (x *Index) get(key string) (kv *mvccpb.KeyValue, known bool) {
	if i := x.search(key); i < len(x.keys) && string(x.keys[i].Key) == key {
		return x.keys[i], true
	}
	return nil, x.sel.Matches(key)
}

func (x *Index) search(key string) int {
	return sort.Search(len(x.keys), func(i int) bool { return string(x.keys[i].Key) >= key })
}

// PastKeys are the keys of a past state. If the lease of a key has ended since, its owner has ended. The lease counts
// as a short one then, so the key has expired.
type PastKeys struct{ *Index }

// Lease is [Index.Lease], with a TTL of one second for a lease that has ended.
func (k PastKeys) Lease(id int64) (ttl int64, ok bool) {
	if ttl, ok = k.Index.Lease(id); !ok {
		ttl = 1
	}
	return ttl, true
}
