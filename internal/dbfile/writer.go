package dbfile

import (
	"errors"
	"fmt"
	"iter"
	"os"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/schema"
)

// WriteHistory writes a database without members, leases and users to the empty file f, which can be unlinked. The
// events must be in the order of their ModRevision. Only a few MiB of them are in memory at a time.
func WriteHistory(f *os.File, events iter.Seq2[*mvccpb.Event, error]) error {
	options := unsyncedOptions()
	options.OpenFile = func(string, int, os.FileMode) (*os.File, error) { // bbolt closes its file
		fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		return os.NewFile(uintptr(fd), f.Name()), err
	}
	db, err := bolt.Open(f.Name(), 0o600, options)
	if err == nil {
		db.NoFreelistSync = false
		err = errors.Join(writeEvents(db, events), db.Close())
	}
	if err != nil {
		return fmt.Errorf("write a new database: %w", err)
	}
	return nil
}

func writeEvents(db *bolt.DB, events iter.Seq2[*mvccpb.Event, error]) error {
	const bytesPerCommit = 4 << 20
	next, stop := iter.Pull2(events)
	defer stop()
	var last rowKey
	err := db.Update(createBuckets)
	for more := true; more && err == nil; {
		err = db.Update(func(tx *bolt.Tx) error {
			rows := tx.Bucket(schema.Key.Name())
			rows.FillPercent = 1 // rows are only appended
			for size := 0; size < bytesPerCommit; {
				e, err, ok := next()
				if more = ok; !ok || err != nil {
					return err
				}
				row, kv := rowKey{main: e.Kv.ModRevision, tombstone: e.Type == mvccpb.DELETE}, e.Kv
				if row.main == last.main {
					row.sub = last.sub + 1
				}
				if row.tombstone {
					kv = &mvccpb.KeyValue{Key: kv.Key}
				}
				value, err := proto.Marshal(kv)
				if err != nil {
					return err
				}
				if err := rows.Put(row.bytes(), value); err != nil {
					return err
				}
				last, size = row, size+len(value)
			}
			return nil
		})
	}
	return err
}
