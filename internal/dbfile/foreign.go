package dbfile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/raft/v3/raftpb"
)

// This file decides whether a database belongs to a raft log. A database has no cluster id, and etcdutl gives it the
// raft index and the term with which every new log begins. On a wrong database, the conditions of the logged
// transactions have other results, and a replay builds a state that never existed.

// ErrForeign describes a database for which [IsForeign] is true.
var ErrForeign = errors.New("the file does not belong to the raft log beside it, as if a snapshot was copied over it")

// IsForeign reports whether the database file of a stopped member cannot be continued by the write-ahead log in walDir,
// which log describes. That needs a sign that etcd has not left the two together, and the log must not have written the
// newest value of the database. So an earlier copy of the same history is not foreign, whichever member it is from.
func IsForeign(ctx context.Context, path, walDir string, log Log) (bool, error) {
	db, err := readOrigin(path)
	if err != nil || !db.isSuspect(log) {
		return false, err
	}

	// The member ended before it had put the database from its leader in place. etcd does that at its start.
	received := filepath.Join(filepath.Dir(path), fmt.Sprintf("%016x.snap.db", log.Snapshot))
	if _, err := os.Lstat(received); err == nil {
		return false, nil
	}
	if db.lastPut == nil {
		return !log.IsComplete || uint64(db.revision) > db.index+1, nil //nolint:gosec // revisions are positive
	}

	search, stop := context.WithCancel(ctx)
	defer stop()
	isWritten := false
	_, err = readLog(search, walDir, &logReader{visit: func(e *raftpb.Entry) {
		if !isWritten && e.GetIndex() <= db.index && bytes.Contains(e.Data, db.lastPut) {
			isWritten = true
			stop()
		}
	}})
	if isWritten {
		return false, nil
	}
	return err == nil, err
}

// HasWritten reports whether an entry up to the raft index at has written the newest value of the database at path.
func (l LongLog) HasWritten(path string, at uint64) (bool, error) {
	db, err := readOrigin(path)
	if err != nil || db.lastPut == nil {
		return false, err
	}
	log, err := l.open()
	if err != nil {
		return false, err
	}

	for {
		switch e, err := log.next(); {
		case err != nil:
			return false, receiveError(err)
		case e == nil, e.GetIndex() > at:
			return false, nil
		case bytes.Contains(e.Data, db.lastPut):
			return true, nil
		}
	}
}

// An origin is what a database shows about the raft log that has written it.
type origin struct {
	index    uint64
	revision int64
	members  []ListedMember
	lastPut  []byte // the key and the value of the newest row that has them, as a request encodes them; or nil
}

// isSuspect reports whether only the entries of a log can show that the database belongs to it.
func (db origin) isSuspect(log Log) bool {
	hasLaterChanges := max(log.Change, log.Settled) > db.index
	if log.IsComplete { // it has written every row of its own database
		return hasLaterChanges
	}

	// A member stores its client URLs before it serves.
	hasServed := slices.ContainsFunc(db.members, func(m ListedMember) bool { return len(m.ClientURLs) > 0 })
	isFromEtcdutl := db.index <= log.Founded && !hasServed
	listsMember := slices.ContainsFunc(db.members, func(m ListedMember) bool { return m.ID == log.MemberID })
	return db.index < log.Snapshot || hasLaterChanges && (isFromEtcdutl || !listsMember)
}

func readOrigin(path string) (db origin, err error) {
	if db.revision, err = fileRevision(path); err != nil {
		return db, err
	}
	err = withPages(path, func(p *pages, buckets map[string]bucket) error {
		m, err := p.readMetaBucket(buckets)
		if err != nil {
			return err
		}
		db.index = m.consistentIndex
		if db.members, err = p.readMembers(buckets); err != nil {
			return err
		}
		db.lastPut, err = p.readLastPut(buckets)
		return err
	})
	return db, err
}

// readLastPut returns [origin].lastPut.
func (p *pages) readLastPut(buckets map[string]bucket) (request []byte, err error) {
	errFound := errors.New("newest value found")
	err = p.eachLeaf(buckets[string(schema.Key.Name())], descending, func(g page) error {
		for i := g.count - 1; i >= 0; i-- {
			k, v, _ := g.element(i)
			row, kv, err := parseRow(k, v)
			if err != nil {
				return err
			}
			if !row.tombstone && len(kv.key) > 0 {
				request, err = proto.Marshal(&etcdserverpb.PutRequest{Key: kv.key, Value: kv.value})
				return cmp.Or(err, errFound)
			}
		}
		return nil
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return request, err
}
