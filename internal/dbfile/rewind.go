package dbfile

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
)

// Rewind writes the database in from to the empty file to, as it was at a past revision. past is the report of
// CheckInChild for from with this revision in CheckOptions.Revision. The new file has no trailer and is not synced.
//
// etcd has no history of users, roles, alarms, members and leases, so these are as in from. If a lease of a key has
// ended since the past revision, the new file has the lease with the shortest TTL: without any lease, a server would
// keep the key forever.
func Rewind(ctx context.Context, from, to *os.File, past Report) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("rewind to revision %d: %w", past.Revision, err)
		}
	}()
	defer panicToError(&err)
	options := unsyncedOptions()
	// bbolt closes the file, which can have no name
	options.OpenFile = func(string, int, os.FileMode) (*os.File, error) {
		fd, err := unix.FcntlInt(to.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			return nil, fmt.Errorf("duplicate the descriptor of %s: %w", to.Name(), err)
		}
		return os.NewFile(uintptr(fd), to.Name()), nil
	}
	addLeases := func(tx *bolt.Tx) error { return addShortLeases(tx, past.Index.EndedLeases(nil)) }
	return buildDB(ctx, from, to.Name(), options, PrepareOptions{}, rowsUpTo(past.Revision), addLeases)
}

// rowsUpTo returns a function for rebuild that keeps the rows up to a revision.
func rowsUpTo(revision int64) func(k, v []byte) (bool, error) {
	return func(k, _ []byte) (bool, error) {
		r, err := parseRowKey(k)
		return r.main <= revision, err
	}
}

// addShortLeases adds leases with a TTL that a server raises to its minimum.
func addShortLeases(tx *bolt.Tx, ids []int64) error {
	for _, id := range ids {
		leases, err := tx.CreateBucketIfNotExists(schema.Lease.Name())
		if err != nil {
			return err
		}
		v, err := proto.Marshal(&leasepb.Lease{ID: id, TTL: 1})
		if err != nil {
			return err
		}
		if err := leases.Put(binary.BigEndian.AppendUint64(nil, uint64(id)), v); err != nil {
			return err
		}
	}
	return nil
}
