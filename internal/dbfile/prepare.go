package dbfile

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"

	"github.com/coreos/go-semver/semver"
	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"
)

// errCorruptAlarm means that the database has a CORRUPT alarm. The data of one member differed from the data of the
// others, and it is unknown which data was correct.
var errCorruptAlarm = errors.New("a CORRUPT alarm is active in the database: the members had different data, " +
	"and this data can be wrong; choose an older backup")

// Edit sets or deletes one key.
type Edit struct {
	Key, Value []byte // without a lease; Value is ignored if Delete is true
	Delete     bool
}

// NewLease is a lease that [Prepare] adds.
type NewLease struct {
	ID  int64
	TTL int64 // in seconds
}

// Member is a voting member of the cluster that a file is prepared for.
type Member struct {
	Name     string
	PeerURLs []string
}

// PrepareOptions describe the changes to a database file.
type PrepareOptions struct {
	// Edits are applied in the revision after that of the file. There can be one edit for each key. Deleting a missing
	// key has no effect.
	Edits []Edit

	// DropLeases are the IDs of the leases to remove. If no edit changes a key of such a lease, the key stays, in a new
	// version without a lease. The same happens to keys whose lease is missing in the file.
	DropLeases []int64

	// ShortLeases are the IDs of leases that the file lacks, in ascending order. They are added with the shortest TTL, so
	// their keys expire unless their owners renew them.
	ShortLeases []int64

	// NewLeases are the leases to which leased keys without an edit move, by key. The keys keep their values and their
	// create revisions. A lease with the same ID is replaced.
	NewLeases map[string]NewLease

	// TargetRevision is the new revision of the file. The history before it is removed. It must be above the revision
	// of the edits, which is the revision of the file plus 1.
	TargetRevision int64

	// TargetVersion is the version of the servers that will start on the file, such as "3.5.35". The minimum is 3.4.
	TargetVersion string

	// Login, unless it is zero, is a user of the file and the password that it gets.
	Login Login

	Members []Member
	Token   string // initial cluster token

	// Index is the Index from the check of the same file, or nil. With it, Prepare reads the file only once, except if
	// an edit changes a key that the Index does not know.
	Index *Index

	// Past means that Index is from a check with a past revision. The new file then has the state of this revision,
	// with users, roles and leases as they are in the file.
	Past bool

	// Syncs, if set, makes Prepare sync the new file while it grows. Set it if a member will use the file itself, not a
	// copy. The last sync continues in this group. The caller must wait for it, and not use the file after its error.
	Syncs *errgroup.Group

	// Advance, if set, receives the number of bytes of each part of the file that was processed. Free pages do not
	// count.
	Advance func(n int64)
}

// PrepareResult describes what Prepare did.
type PrepareResult struct {
	SourceRevision int64 // revision of the file before
	OpenedRevision int64 // revision at which a server opens the file
	Keys           int64 // live keys in the new file
	ClusterID      uint64
	MemberIDs      map[string]uint64 // by name
	Deleted        int               // keys that edits deleted
	Puts           int               // keys that edits set
	Unleased       int               // other keys that lost their lease
	LeasesDropped  int
	AlarmsCleared  []Alarm
	Downgrade      bool // the file had the mark of a downgrade in progress, which is removed
	// RestHash is the hex sha256 of all buckets but the key bucket, see bucketHash. With HashKV, it identifies the
	// contents of the new file. Its bytes can differ each time, because bbolt writes buckets in any order.
	RestHash string
}

// Prepare turns a database file that passed CheckInChild into the database for every member of a new cluster.
//
// It writes a new file with the live keys only, as after a compaction and a defragmentation by etcd, and without a
// trailer. It applies the edits and drops the leases. It removes alarms, marks of a downgrade and the old membership.
// It sets the revision, the storage version, and the index and term at which the raft logs of the new cluster begin,
// above those of the file. Authentication changes only by o.Login. A CORRUPT alarm gives ErrCorruptAlarm.
//
// If Prepare fails, the file is unchanged. Prepare needs disk space for the new file, which is path + PartSuffix at
// first; only a killed process leaves this file behind. Stage syncs the complete file, not Prepare.
func Prepare(ctx context.Context, path string, o PrepareOptions) (_ PrepareResult, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("prepare %s: %w", path, err)
		}
	}()
	defer panicToError(&err)
	o.DropLeases = slices.Sorted(slices.Values(o.DropLeases))
	storage, err := storageVersion(o.TargetVersion)
	if err != nil {
		return PrepareResult{}, err
	}
	index, err := indexFor(path, o)
	if err != nil {
		return PrepareResult{}, err
	}
	changes, err := o.planChanges(index)
	if err != nil {
		return PrepareResult{}, err
	}
	if o.TargetRevision <= changes.revision {
		return PrepareResult{}, fmt.Errorf("target revision %d is not above %d, the revision of the edits",
			o.TargetRevision, changes.revision)
	}
	cluster, err := newCluster(initialCluster(o.Members), o.Token)
	if err != nil {
		return PrepareResult{}, fmt.Errorf("members of the new cluster: %w", err)
	}
	result := PrepareResult{
		SourceRevision: index.revision, OpenedRevision: o.TargetRevision,
		Keys:      index.count - changes.replaced + int64(len(changes.puts)),
		ClusterID: uint64(cluster.ID()), MemberIDs: memberIDs(cluster),
		Deleted: changes.deleted, Puts: changes.edits, Unleased: len(changes.puts) - changes.edits,
	}
	rows := liveRows{index: index, changes: changes, row: index.live.n}
	err = rebuild(ctx, path, o, rows.keep, func(tx *bolt.Tx) error {
		for _, step := range []func(*bolt.Tx) error{
			rows.checkComplete,
			result.clearAlarms,
			changes.write,
			func(tx *bolt.Tx) error { return result.dropLeases(tx, o.DropLeases) },
			func(tx *bolt.Tx) error { return addShortLeases(tx, o.ShortLeases) },
			func(tx *bolt.Tx) error { return addNewLeases(tx, o.NewLeases) },
			func(tx *bolt.Tx) error { return markCompacted(tx, o.TargetRevision) },
			func(tx *bolt.Tx) error { return result.setMarks(tx, storage) },
			func(tx *bolt.Tx) error { return writeMembership(tx, cluster, result.OpenedRevision) },
			func(tx *bolt.Tx) error { return writeVoters(tx, cluster, o.TargetVersion) },
			result.hashRest,
			o.Login.setPassword, // after the hash, because its salt differs each time
		} {
			if err := step(tx); err != nil {
				return err
			}
		}
		return nil
	})
	return result, err
}

// unsyncedOptions returns the options for writing a database file that no one uses yet.
func unsyncedOptions() *bolt.Options {
	return &bolt.Options{
		Timeout:        lockTimeout,
		NoSync:         true,
		NoGrowSync:     true, // do not sync or allocate when the file grows
		NoFreelistSync: true, // do not write anything when the file is opened
		// choose pages in a fixed order, so that the same input gives the same file
		FreelistType: bolt.FreelistArrayType,
	}
}

// updateDB runs one transaction on the database at path, without syncing it to disk. Unlike etcd, it stores the list of
// free pages, so that the next program can open the file without visiting every page. An etcd server drops the list
// with its first commit.
func updateDB(path string, fn func(*bolt.Tx) error) error {
	db, err := bolt.Open(path, 0o600, unsyncedOptions())
	if err != nil {
		return err
	}
	db.NoFreelistSync = false
	return errors.Join(db.Update(fn), db.Close())
}

// stripTrailer removes the sha256 trailer of a file, if there is one.
func stripTrailer(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !hasTrailer(info.Size()) {
		return nil
	}
	return os.Truncate(path, info.Size()-sha256.Size)
}

// storageVersion returns the storage version in the meta bucket for servers of the target version. It is "" before 3.6.
func storageVersion(target string) (string, error) {
	v, err := semver.NewVersion(target)
	if err != nil {
		return "", fmt.Errorf("target version %q: %w", target, err)
	}
	minor := semver.Version{Major: v.Major, Minor: v.Minor}
	newest := semver.New(version.Version)
	switch {
	case v.Major != 3 || v.Minor < 4:
		return "", fmt.Errorf("target version %s: requorum supports only etcd 3.4 and later versions of etcd 3", target)
	case minor.LessThan(version.V3_6):
		return "", nil
	case newest.LessThan(minor): // the server migrates the file from the newest version that this program knows
		minor = semver.Version{Major: newest.Major, Minor: newest.Minor}
	}
	return minor.String(), nil
}

// indexFor returns an Index with all leased keys and every key that an edit changes. If o.Index is not sufficient,
// indexFor reads the file.
func indexFor(path string, o PrepareOptions) (*Index, error) {
	current, err := fileRevision(path)
	if err != nil {
		return nil, err
	}
	last := int64(0)
	if o.Index != nil {
		if last = o.Index.revision; last != current && !(o.Past && last < current) {
			return nil, fmt.Errorf("the index is from revision %d, but the file has revision %d",
				last, current)
		}
		if o.isSufficient(o.Index) {
			return o.Index, nil
		}
	}
	exact := make(map[string]bool)
	for _, e := range o.Edits {
		exact[string(e.Key)] = true
	}
	return readIndex(path, exact, last)
}

// isSufficient reports whether x contains every key that o changes, with its value if a new version of the key needs
// it.
func (o PrepareOptions) isSufficient(x *Index) bool {
	for _, e := range o.Edits {
		if _, known := x.get(string(e.Key)); !known {
			return false
		}
	}
	return !x.truncated || !slices.ContainsFunc(x.keys, func(kv *mvccpb.KeyValue) bool {
		return len(kv.Value) == 0 && o.losesLease(x, kv)
	})
}

// losesLease reports whether a live key loses its present lease if no edit changes the key.
func (o PrepareOptions) losesLease(x *Index, kv *mvccpb.KeyValue) bool {
	if kv.Lease == 0 {
		return false
	}
	if _, moves := o.NewLeases[string(kv.Key)]; moves {
		return true
	}
	_, granted := x.leases[kv.Lease]
	if _, short := slices.BinarySearch(o.ShortLeases, kv.Lease); short {
		return false
	}
	_, dropped := slices.BinarySearch(o.DropLeases, kv.Lease) // Prepare has sorted them
	return !granted || dropped
}

// changes are the changes to keys in the revision after that of the file.
type changes struct {
	revision     int64
	replacedKeys map[int64]map[string]bool // deleted and set keys, by the revision of their current rows
	replaced     int64                     // number of keys in replacedKeys
	deleted      int
	puts         []*mvccpb.KeyValue // in key order
	edits        int                // number of puts that come from edits
}

func (o PrepareOptions) planChanges(x *Index) (changes, error) {
	c := changes{revision: x.revision + 1, replacedKeys: make(map[int64]map[string]bool)}
	edited := make(map[string]bool, len(o.Edits))
	for _, e := range o.Edits {
		if len(e.Key) == 0 {
			return changes{}, errors.New("an edit has no key")
		}
		if edited[string(e.Key)] {
			return changes{}, fmt.Errorf("two edits of key %q", e.Key)
		}
		edited[string(e.Key)] = true
		current, _ := x.get(string(e.Key))
		c.replace(current)
		switch {
		case !e.Delete:
			c.puts = append(c.puts, c.newVersion(e.Key, e.Value, current))
			c.edits++
		case current != nil:
			c.deleted++
		}
	}
	for _, kv := range x.keys {
		if !edited[string(kv.Key)] && o.losesLease(x, kv) {
			c.replace(kv)
			next := c.newVersion(kv.Key, kv.Value, kv)
			next.Lease = o.NewLeases[string(kv.Key)].ID
			c.puts = append(c.puts, next)
		}
	}
	slices.SortFunc(c.puts, func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
	return c, nil
}

// replace removes the current row of a key. current is nil if the key does not exist.
func (c *changes) replace(current *mvccpb.KeyValue) {
	if current == nil {
		return
	}
	keys := c.replacedKeys[current.ModRevision]
	if keys == nil {
		keys = make(map[string]bool)
		c.replacedKeys[current.ModRevision] = keys
	}
	keys[string(current.Key)] = true
	c.replaced++
}

// liveRows selects the rows of the key bucket that contain the current state of a live key and that no change replaces.
// The rows must arrive from the oldest to the newest.
type liveRows struct {
	index   *Index
	changes changes
	row     int64 // number of the last row, counted from the newest
	kept    int64
}

func (p *liveRows) keep(k, v []byte) (bool, error) {
	p.row--
	if !p.index.live.has(p.row) || len(v) == 0 { // an empty value marks the target revision of an earlier restore
		return false, nil
	}
	r, err := parseRowKey(k)
	if err != nil {
		return false, err
	}
	if replaced := p.changes.replacedKeys[r.main]; replaced != nil {
		kv, err := parseKeyValue(v)
		if err != nil || replaced[string(kv.key)] {
			return false, err
		}
	}
	p.kept++
	return true, nil
}

// checkComplete returns an error if keys are missing. This happens if the index is from another file.
func (p *liveRows) checkComplete(*bolt.Tx) error {
	if want := p.index.count - p.changes.replaced; p.row != 0 || p.kept != want {
		return fmt.Errorf("copied %d keys instead of %d, with %d rows left: the index is from another file",
			p.kept, want, p.row)
	}
	return nil
}

// newVersion returns the next version of a key. current is nil if the key does not exist.
func (c changes) newVersion(key, value []byte, current *mvccpb.KeyValue) *mvccpb.KeyValue {
	kv := &mvccpb.KeyValue{Key: key, Value: value, CreateRevision: c.revision, ModRevision: c.revision, Version: 1}
	if current != nil {
		kv.CreateRevision, kv.Version = current.CreateRevision, current.Version+1
	}
	return kv
}

// write writes the puts as one transaction of etcd does.
func (c changes) write(tx *bolt.Tx) error {
	rows := tx.Bucket(schema.Key.Name())
	for i, kv := range c.puts {
		v, err := proto.Marshal(kv)
		if err != nil {
			return err
		}
		if err := rows.Put(rowKey{main: c.revision, sub: int64(i)}.bytes(), v); err != nil {
			return err
		}
	}
	return nil
}

func (result *PrepareResult) hashRest(tx *bolt.Tx) error {
	h := newBucketHash()
	err := tx.ForEach(func(name []byte, b *bolt.Bucket) error {
		if bytes.Equal(name, schema.Key.Name()) {
			return nil
		}
		h.addBucket(name)
		return b.ForEach(func(k, v []byte) error {
			h.addRow(k, v)
			return nil
		})
	})
	result.RestHash = h.hex()
	return err
}

func (result *PrepareResult) clearAlarms(tx *bolt.Tx) error {
	alarms := tx.Bucket(schema.Alarm.Name())
	if alarms == nil {
		return nil
	}
	err := alarms.ForEach(func(k, _ []byte) error {
		a, err := parseAlarm(k)
		if err == nil && a.Type == "CORRUPT" {
			err = fmt.Errorf("%w (member %x)", errCorruptAlarm, a.Member)
		}
		result.AlarmsCleared = append(result.AlarmsCleared, a)
		return err
	})
	if err != nil || len(result.AlarmsCleared) == 0 {
		return err
	}
	if err := tx.DeleteBucket(schema.Alarm.Name()); err != nil {
		return err
	}
	_, err = tx.CreateBucket(schema.Alarm.Name())
	return err
}

func (result *PrepareResult) dropLeases(tx *bolt.Tx, ids []int64) error {
	rows := tx.Bucket(schema.Lease.Name())
	if rows == nil {
		return nil
	}
	for _, id := range slices.Backward(ids) { // the new bucket is one array yet, in which a deletion moves all later rows
		k := binary.BigEndian.AppendUint64(nil, uint64(id))
		if rows.Get(k) == nil {
			continue
		}
		if err := rows.Delete(k); err != nil {
			return err
		}
		result.LeasesDropped++
	}
	return nil
}

func addNewLeases(tx *bolt.Tx, leases map[string]NewLease) error {
	ttls := make(map[int64]int64, len(leases))
	for _, key := range slices.Sorted(maps.Keys(leases)) {
		ttls[leases[key].ID] = leases[key].TTL
	}
	for _, id := range slices.Sorted(maps.Keys(ttls)) { // the bucket is one array yet, in which an insertion moves rows
		if err := addLease(tx, id, ttls[id]); err != nil {
			return err
		}
	}
	return nil
}

// markCompacted raises the revision to target, as etcdutl snapshot restore --bump-revision --mark-compacted does. It
// also marks the compaction as finished, because the file has no history left.
func markCompacted(tx *bolt.Tx, target int64) error {
	k := rowKey{main: target}.bytes()
	if err := tx.Bucket(schema.Key.Name()).Put(k, nil); err != nil {
		return err
	}
	meta := tx.Bucket(schema.Meta.Name())
	return errors.Join(meta.Put(schema.ScheduledCompactKeyName, k), meta.Put(schema.FinishedCompactKeyName, k))
}

// setMarks replaces the marks of the servers that wrote the file: the cluster version, a downgrade, the raft
// configuration and the storage version.
func (result *PrepareResult) setMarks(tx *bolt.Tx, storage string) error {
	if b := tx.Bucket(schema.Cluster.Name()); b != nil {
		if v := b.Get(schema.ClusterDowngradeKeyName); v != nil {
			var err error
			if result.Downgrade, err = parseDowngrade(v); err != nil {
				return fmt.Errorf("mark of a downgrade: %w", err)
			}
		}
		if err := tx.DeleteBucket(schema.Cluster.Name()); err != nil {
			return err
		}
	}
	meta := tx.Bucket(schema.Meta.Name())
	if err := meta.Delete(schema.MetaConfStateName); err != nil {
		return err
	}
	if storage == "" {
		return meta.Delete(schema.MetaStorageVersionName)
	}
	return meta.Put(schema.MetaStorageVersionName, []byte(storage))
}

// fileRevision returns the revision at which a server opens the database.
func fileRevision(path string) (revision int64, err error) {
	err = withPages(path, func(p *pages, buckets map[string]bucket) error {
		revision, _, err = p.revisions(buckets)
		return err
	})
	return revision, err
}

// revisions returns the revision at which a server opens the database, and the compacted revision of such a server,
// which is -1 if the history was never compacted.
func (p *pages) revisions(buckets map[string]bucket) (current, compact int64, err error) {
	m, err := p.readMetaBucket(buckets)
	if err != nil {
		return 0, 0, err
	}
	s := newScan(p, m.compactRevision(), Select{})
	errStop := errors.New("newest row found")
	err = p.eachLeaf(buckets[string(schema.Key.Name())], descending, func(g page) error {
		if g.count == 0 {
			return nil
		}
		k, _, _ := g.element(g.count - 1)
		s.newest, err = parseRowKey(k)
		return errors.Join(err, errStop)
	})
	if err != nil && !errors.Is(err, errStop) {
		return 0, 0, err
	}
	current, err = s.checkRevision(m)
	return current, m.compactRevision(), err
}

// readIndex reads the whole file. The Index contains all leases, all leased keys and the live keys in exact, as they
// were at the revision last; 0 means the newest one.
func readIndex(path string, exact map[string]bool, last int64) (*Index, error) {
	x := &Index{}
	err := withPages(path, func(p *pages, buckets map[string]bucket) error {
		m, err := p.readMetaBucket(buckets)
		if err != nil {
			return err
		}
		if x.leases, err = p.readLeases(buckets); err != nil {
			return err
		}
		s := newScan(p, m.compactRevision(), Select{})
		s.exact, s.valueBudget, s.last = exact, math.MaxInt, last
		p.openWindow()
		defer p.closeWindow()
		var d scannedPage // in this goroutine, which alone is protected from errors of the disk
		err = p.eachLeaf(buckets[string(schema.Key.Name())], descending, func(g page) error {
			if err := s.decodePage(g, &d); err != nil {
				return err
			}
			return s.addPage(g, &d)
		})
		if err != nil {
			return err
		}
		x.keys, x.live, x.count = s.sortedIndex(), s.live, s.keys
		if x.revision, err = s.checkRevision(m); last != 0 {
			x.revision = last
		}
		return err
	})
	return x, err
}
