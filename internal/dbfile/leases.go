package dbfile

import (
	"os"

	"go.etcd.io/etcd/server/v3/storage/schema"
)

// LeaseTable has the leases of a database file, by their IDs.
type LeaseTable map[int64]lease

// ReadLeases returns the leases of a file that has passed its check.
func ReadLeases(f *os.File) (leases LeaseTable, err error) {
	err = withPagesOf(f, func(p *pages, buckets map[string]bucket) error {
		leases, err = p.readLeases(buckets)
		return err
	})
	return leases, err
}

func (p *pages) readLeases(buckets map[string]bucket) (LeaseTable, error) {
	leases := LeaseTable{}
	err := p.eachRow(buckets, schema.Lease.Name(), func(k, v []byte) error {
		l, err := parseLease(k, v)
		leases[l.ID] = l
		return err
	})
	return leases, err
}

// Lease returns the granted TTL of a lease in seconds. ok is false if the lease is not in the file.
func (t LeaseTable) Lease(id int64) (ttlSeconds int64, ok bool) {
	l, ok := t[id]
	return l.TTL, ok
}

// RemainingTTL returns the seconds that a lease had left at its last checkpoint. ok is false if the file has none:
// etcd writes checkpoints only with the feature gate LeaseCheckpoint, and a renewal clears them.
func (t LeaseTable) RemainingTTL(id int64) (seconds int64, ok bool) {
	return t[id].RemainingTTL, t[id].RemainingTTL > 0
}
