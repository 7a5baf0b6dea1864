package dbfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"go.etcd.io/etcd/server/v3/storage/schema"

	"github.com/requorum/requorum/internal/embedded"
	"github.com/requorum/requorum/internal/message"
)

// ReplayPartSize is the [LongLog.PartSize] that balances memory and the number of starts of a server.
const ReplayPartSize = 16 << 20

// A dataDir has the paths of a member's files. The raft log can be missing.
type dataDir struct{ db, wal string }

// findDataDir returns the files in a data dir, in its directory member, or around member/snap.
func findDataDir(dir string) (dataDir, error) {
	members := []string{filepath.Join(dir, "member"), dir}
	if filepath.Base(dir) == "snap" {
		members = append(members, filepath.Join(dir, ".."))
	}
	for _, member := range members {
		found := dataDir{db: filepath.Join(member, "snap", "db"), wal: filepath.Join(member, "wal")}
		if _, err := os.Stat(found.db); !errors.Is(err, fs.ErrNotExist) {
			return found, err
		}
	}

	const db = "member/snap/db"
	if below, _ := fs.Glob(os.DirFS(dir), "*/"+db); len(below) > 0 { // the pattern is valid
		return dataDir{}, message.Usage("%s has no %s: name one data dir, such as %s", dir, db,
			filepath.Join(dir, path.Join(below[0], "../../..")))
	}
	return dataDir{}, message.Usage("%s is a directory without %s: name a snapshot, or the copy of a data dir", dir, db)
}

// stat implements [UserFile.Stat].
func (d dataDir) stat() (size int64, modified time.Time, err error) {
	db, err := os.Stat(d.db)
	if err != nil {
		return 0, modified, err
	}
	modified = db.ModTime()
	segments, _ := logFiles(d.wal) // reading the log reports the error
	for _, name := range segments {
		if info, err := os.Stat(filepath.Join(d.wal, name)); err == nil && info.ModTime().After(modified) {
			modified = info.ModTime()
		}
	}
	return db.Size(), modified, nil
}

// addLog applies the end of the raft log in walDir to the member's database in dst. walDir is empty without a log.
func (x *extraction) addLog(ctx context.Context, walDir string) (Extracted, error) {
	if _, err := logFiles(walDir); errors.Is(err, fs.ErrNotExist) {
		return Extracted{Note: "it has no member/wal, so writes that were only in the raft log are missing"}, nil
	}
	report, err := CheckInChild(ctx, x.dst, CheckOptions{Unhashed: true})
	if err != nil {
		return Extracted{}, err
	}

	recovery, err := x.replay(ctx, walDir, report)
	if err != nil {
		return Extracted{}, cmp.Or(context.Cause(ctx),
			fmt.Errorf("apply its raft log: %w; to read the data without the log, name the file member/snap/db", err))
	}

	note := fmt.Sprint("entries applied from its raft log: ", recovery.Replayed)
	if recovery.Log.Damage != "" {
		note += "; the log is damaged (" + recovery.Log.Damage + "), so later writes can be missing"
	}
	if doubt := recovery.Doubt(); doubt != "" {
		note += "; " + doubt
	}
	return Extracted{Note: note}, nil
}

// replay replaces the database in dst, which report describes, by one that has the later entries of a raft log.
func (x *extraction) replay(ctx context.Context, walDir string, report Report) (r Recovery, err error) {
	defer panicToError(&err)
	if r.Log, err = ReadLog(ctx, walDir); err != nil || r.Log.Index <= report.ConsistentIndex {
		return r, err
	}

	dir, err := x.makeDir("replay")
	if err != nil {
		return r, err
	}
	dbPath := filepath.Join(dir, "db")
	const copies = 2 // the server works on a further one
	if err := x.save(ctx, dbPath, copies*report.Size, io.NewSectionReader(x.dst, 0, report.Size)); err != nil {
		return r, err
	}
	if isForeign, err := IsForeign(ctx, dbPath, walDir, r.Log); err != nil || isForeign {
		return r, cmp.Or[error](err, &CheckError{Stage: StageLog, Err: ErrForeign})
	}

	if r, err = applyLogDir(ctx, dbPath, walDir, report.ConsistentIndex); err != nil {
		return r, err
	}
	return r, x.replaceDatabase(ctx, dbPath)
}

// replaceDatabase overwrites dst with the file at a path.
func (x *extraction) replaceDatabase(ctx context.Context, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = x.dst.Seek(0, io.SeekStart)
	if err = errors.Join(err, x.dst.Truncate(0)); err != nil {
		return err
	}
	return copyInto(ctx, x.dst, f, func(int64) {})
}

// applyLogDir is [LongLog.Apply] for the raft log in a directory. The database keeps its members and its versions.
func applyLogDir(ctx context.Context, dbPath, walDir string, at uint64) (r Recovery, err error) {
	position, err := ReadPosition(dbPath)
	if err != nil {
		return r, err
	}
	entries, err := os.Create(dbPath + ".log")
	if err != nil {
		return r, err
	}
	defer entries.Close()

	var original clusterRows
	if err := errors.Join(CopyLog(ctx, walDir, at, entries), updateDB(dbPath, original.read)); err != nil {
		return r, err
	}
	log := LongLog{File: entries, Writer: Writer{ClusterVersion: position.ClusterVersion}, Replay: embedded.Replay,
		PartSize: ReplayPartSize}
	if r, err = log.Apply(ctx, dbPath, at); err != nil {
		return r, err
	}
	return r, updateDB(dbPath, original.write)
}

// clusterRows show which cluster a database is of. The server of a replay replaces them with its own.
type clusterRows struct {
	buckets        map[string]map[string][]byte
	storageVersion []byte // nil before etcd 3.6
}

func (c *clusterRows) read(tx *bolt.Tx) error {
	c.storageVersion = slices.Clone(tx.Bucket(schema.Meta.Name()).Get(schema.MetaStorageVersionName))
	c.buckets = map[string]map[string][]byte{}
	for _, name := range [][]byte{schema.Members.Name(), schema.MembersRemoved.Name(), schema.Cluster.Name()} {
		bucket, err := tx.CreateBucketIfNotExists(name)
		if err != nil {
			return err
		}
		rows := map[string][]byte{}
		cursor := bucket.Cursor()
		for k, v := cursor.First(); k != nil; k, v = cursor.Next() {
			rows[string(k)] = slices.Clone(v)
		}
		c.buckets[string(name)] = rows
	}
	return nil
}

func (c *clusterRows) write(tx *bolt.Tx) error {
	for name, rows := range c.buckets {
		if err := tx.DeleteBucket([]byte(name)); err != nil { // each server creates these buckets
			return err
		}
		bucket, err := tx.CreateBucket([]byte(name))
		if err != nil {
			return err
		}
		for k, v := range rows {
			if err := bucket.Put([]byte(k), v); err != nil {
				return err
			}
		}
	}

	meta := tx.Bucket(schema.Meta.Name())
	if c.storageVersion == nil {
		return meta.Delete(schema.MetaStorageVersionName)
	}
	return meta.Put(schema.MetaStorageVersionName, c.storageVersion)
}
