package dbfile

import (
	"encoding/binary"
	"errors"
	"maps"
	"os"
	"slices"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
)

// bytesPerCommit bounds the memory of an [Appender].
const bytesPerCommit = 4 << 20

// An Appender adds the rows of later revisions to a database. The file has no trailer afterwards, and is not synced.
type Appender struct {
	db      *bolt.DB
	tx      *bolt.Tx
	rows    *bolt.Bucket
	pending []byte // the values of the transaction
	last    rowKey
	leases  map[int64]bool // of the rows
}

// Append opens a database that has passed its check, or begins one without members and users in an empty file. The file
// can be unlinked. The caller calls Close.
func Append(f *os.File) (*Appender, error) {
	info, err := f.Stat()
	if err == nil {
		err = f.Truncate(info.Size() &^ 511)
	}
	if err != nil {
		return nil, err
	}
	options := unnamedOptions(f)
	options.InitialMmapSize = int(info.Size()) + 1<<30
	a := &Appender{leases: map[int64]bool{}, pending: make([]byte, 0, bytesPerCommit)}
	if a.db, err = bolt.Open(f.Name(), 0o600, options); err != nil {
		return nil, err
	}
	if info.Size() == 0 {
		err = a.db.Update(createBuckets)
	}
	if err = errors.Join(err, a.begin()); err != nil {
		return nil, errors.Join(err, a.Close())
	}
	return a, nil
}

// unnamedOptions returns unsyncedOptions for an open file, which bbolt does not close.
func unnamedOptions(f *os.File) *bolt.Options {
	options := unsyncedOptions()
	options.OpenFile = func(string, int, os.FileMode) (*os.File, error) {
		fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		return os.NewFile(uintptr(fd), f.Name()), err
	}
	return options
}

func (a *Appender) begin() (err error) {
	if a.tx, err = a.db.Begin(true); err != nil {
		return err
	}
	if a.rows, err = a.tx.CreateBucketIfNotExists(schema.Key.Name()); err == nil {
		a.rows.FillPercent, a.pending = 1, a.pending[:0]
	}
	return err
}

// Add adds the next row. That of a deletion has only the key.
func (a *Appender) Add(revision int64, row []byte, deleted bool) error {
	key := rowKey{main: revision, tombstone: deleted}
	if revision == a.last.main {
		key.sub = a.last.sub + 1
	}
	return a.put(key, row)
}

// insert adds the row of a put with any revision. Rows of one database are either all added or all inserted.
func (a *Appender) insert(revision int64, row []byte) error {
	return a.put(rowKey{main: revision, sub: a.last.sub + 1}, row)
}

func (a *Appender) put(key rowKey, row []byte) error {
	const rowsPerCommit = 20_000
	if len(a.pending)+len(row) > bytesPerCommit || a.last.sub%rowsPerCommit == rowsPerCommit-1 {
		if err := a.tx.Commit(); err != nil {
			return err
		}
		if err := a.begin(); err != nil {
			return err
		}
	}
	if kv, _ := parseKeyValue(row); kv.lease != 0 { // the check of the file reports a bad row
		a.leases[kv.lease] = true
	}
	a.last, a.pending = key, append(a.pending, row...)
	return a.rows.Put(key.bytes(), a.pending[len(a.pending)-len(row):])
}

// AddLeases adds the leases of the rows, because a key without its lease never expires. If neither ttls nor the
// database has a lease, it gets the shortest TTL.
func (a *Appender) AddLeases(ttls map[int64]int64) error {
	for _, id := range slices.Sorted(maps.Keys(a.leases)) {
		if err := addLease(a.tx, id, ttls[id]); err != nil {
			return err
		}
	}
	return nil
}

// addLease adds a lease. Without a TTL, one that exists stays, and a new one has a TTL that etcd raises to its minimum.
func addLease(tx *bolt.Tx, id, ttl int64) error {
	key := binary.BigEndian.AppendUint64(nil, uint64(id))
	leases, err := tx.CreateBucketIfNotExists(schema.Lease.Name())
	if err != nil || ttl <= 0 && leases.Get(key) != nil {
		return err
	}
	value, err := proto.Marshal(&leasepb.Lease{ID: id, TTL: max(1, ttl)})
	if err != nil {
		return err
	}
	return leases.Put(key, value)
}

// Compact schedules a compaction, so that HashKV is that of a member which has done it.
func (a *Appender) Compact(revision int64) error {
	return a.tx.Bucket(schema.Meta.Name()).Put(schema.ScheduledCompactKeyName, rowKey{main: revision}.bytes())
}

// Close completes the file.
func (a *Appender) Close() (err error) {
	if a.db.NoFreelistSync = false; a.tx != nil && a.tx.DB() != nil {
		err = a.tx.Commit()
	}
	return errors.Join(err, a.db.Close())
}

// ReadRevision calls each for the rows of one revision in a database that has passed its check.
func ReadRevision(f *os.File, revision int64, each func(row []byte)) error {
	options := unnamedOptions(f)
	options.ReadOnly = true
	db, err := bolt.Open(f.Name(), 0o600, options)
	if err != nil {
		return err
	}
	err = db.View(func(tx *bolt.Tx) error {
		rows := tx.Bucket(schema.Key.Name()).Cursor()
		for k, v := rows.Seek(rowKey{main: revision}.bytes()); k != nil; k, v = rows.Next() {
			if key, err := parseRowKey(k); err != nil || key.main != revision {
				return err
			}
			each(v)
		}
		return nil
	})
	// bbolt leaves the lock of a reader to the end of its descriptor, which shares it with f.
	return errors.Join(err, db.Close(), unix.Flock(int(f.Fd()), unix.LOCK_UN))
}
