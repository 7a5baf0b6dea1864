package stories

import (
	"encoding/binary"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"google.golang.org/protobuf/proto"
)

// A database is what an etcd database file contains.
type database struct {
	state     state
	revision  int64
	compacted int64
}

// A replica is a readable copy of a cluster's data: a data dir, a backup, or a backup with captured changes.
// Replicas are read without requorum.
type replica struct {
	*database
	path    string
	cluster uint64

	member   string // of a data dir
	old      bool   // the data dir is a DIR.before-RUN
	diverged bool   // the data dir lacks writes that its raft log has

	id        string    // of a backup
	time      time.Time // in whole seconds
	imported  bool
	reachable bool // the store of the backup is configured and mounted

	base string // of captured changes: the id of their backup
}

// Files that the simulator adds to a data dir. They are in member/, because a restore leaves other files in place.
const (
	divergedFile = "member/diverged"
	loggedFile   = "member/logged.db" // the database with the writes that were only in the raft log at a crash
)

func anyDiverged(replicas []replica) bool {
	return slices.ContainsFunc(replicas, func(r replica) bool { return r.diverged })
}

func databaseFile(dataDir string) string { return filepath.Join(dataDir, "member/snap/db") }

// replicas returns all data dirs, backups and captured states.
func (s *story) replicas() []replica {
	all := s.allBackups()
	all = append(all, s.continueBackups(all, objectsIn(s.dir+"/store*"))...)
	for _, site := range s.sites {
		all = append(all, site.dataDirs()...)
	}
	return all
}

// dataDirs returns the readable data dirs of the site, including the old ones.
func (s *site) dataDirs() (dirs []replica) {
	for _, m := range s.Members {
		for _, dir := range append(glob(m.DataDir+".before-*"), m.DataDir) {
			db := s.readFile(databaseFile(dir))
			if logged := s.readFile(filepath.Join(dir, loggedFile)); db != nil && logged != nil &&
				logged.revision > db.revision {
				db = logged
			}
			if db != nil {
				dirs = append(dirs, replica{database: db, path: dir, cluster: clusterOf(dir), member: m.Name,
					old: dir != m.DataDir, diverged: exists(filepath.Join(dir, divergedFile))})
			}
		}
	}
	return dirs
}

// disks returns the readable data dirs that the members use.
func (s *site) disks() []replica { return filter(s.dataDirs(), func(c replica) bool { return !c.old }) }

// backups returns the backups that requorum can reach, the oldest first.
func (s *story) backups() []replica {
	return filter(s.allBackups(), func(c replica) bool { return c.reachable })
}

// allBackups also returns the backups of stores that are missing or no longer configured.
func (s *story) allBackups() (backups []replica) {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	s.must(err)
	defer decoder.Close()
	for _, path := range glob(s.dir + "/store*/dcs/snapshots/*/*/manifest.json") {
		var manifest struct {
			ID, Source string
			Time       time.Time
			Cluster    string `json:"cluster_id"`
			Data       struct{ Key string }
		}
		text, _ := os.ReadFile(path)
		if json.Unmarshal(text, &manifest) != nil {
			continue
		}
		store, _, _ := strings.Cut(path, "/dcs/snapshots/")
		stored, _ := os.ReadFile(filepath.Join(store, "dcs", manifest.Data.Key))
		file, _ := decoder.DecodeAll(stored, nil)
		if db := s.readDatabase(file); db != nil {
			cluster, _ := strconv.ParseUint(manifest.Cluster, 16, 64)
			backups = append(backups, replica{database: db, path: filepath.Dir(path), cluster: cluster, id: manifest.ID,
				time: manifest.Time.Truncate(time.Second), imported: manifest.Source != "live",
				reachable: slices.Contains(s.stores, filepath.Base(store))})
		}
	}
	slices.SortStableFunc(backups, func(a, b replica) int {
		return slices.Index(s.ids['b'], a.id) - slices.Index(s.ids['b'], b.id)
	})
	return backups
}

// readFile is readDatabase for a path.
func (s *story) readFile(path string) *database {
	file, _ := os.ReadFile(path)
	return s.readDatabase(file)
}

// readDatabase returns the content of a database file, or nil if the file cannot be read.
func (s *story) readDatabase(file []byte) *database {
	if db, ok := s.databases[string(file)]; ok || len(file) == 0 {
		return db
	}
	path := filepath.Join(s.dir, "scratch.db") // a running etcd locks the original
	s.must(os.WriteFile(path, file, 0o600))
	bolt, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return nil
	}
	defer bolt.Close()
	db := &database{state: state{}, revision: 1}
	s.must(bolt.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(bucket []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(key, value []byte) error { return db.add(string(bucket), key, value) })
		})
	}))
	s.databases[string(file)] = db
	return db
}

// add applies a row of a bucket. The key of a row in the bucket "key" is its revision, with a "t" for a deletion.
func (db *database) add(bucket string, key, value []byte) error {
	switch {
	case bucket == "authUsers":
		db.state["user "+string(key)] = "exists"
	case bucket == "meta" && string(key) == "scheduledCompactRev":
		db.compacted = int64(binary.BigEndian.Uint64(value))
		db.revision = max(db.revision, db.compacted)
	case bucket == "key":
		var kv mvccpb.KeyValue
		if err := proto.Unmarshal(value, &kv); err != nil {
			return err
		}
		db.revision = max(db.revision, int64(binary.BigEndian.Uint64(key)))
		db.state[string(kv.Key)] = string(kv.Value)
		if len(key) > 17 || kv.Lease != 0 || len(kv.Value) == 0 {
			delete(db.state, string(kv.Key))
		}
	}
	return nil
}

// clusterOf returns the cluster id in the raft log of a data dir, or 0.
func clusterOf(dataDir string) uint64 {
	for _, path := range glob(dataDir + "/member/wal/*.wal") {
		f, err := os.Open(path)
		if err != nil {
			return 0
		}
		var record walpb.Record
		var metadata pb.Metadata
		decoder := wal.NewDecoder(fileutil.NewFileReader(f))
		for err == nil && record.GetType() != wal.MetadataType {
			err = decoder.Decode(&record)
		}
		f.Close()
		if err == nil && proto.Unmarshal(record.Data, &metadata) == nil {
			return metadata.GetClusterID()
		}
	}
	return 0
}

func glob(pattern string) []string {
	paths, _ := filepath.Glob(pattern)
	return paths
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// must ends the story after an error of the simulator itself.
func (s *story) must(err error) {
	if err != nil {
		s.t.Helper()
		s.t.Fatal(err)
	}
}
