package dbfile

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/coreos/go-semver/semver"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// This file reads the write-ahead log of a member that is stopped, or that runs without a quorum. It locks
// and writes nothing, so the member can continue to run.

// Log describes the write-ahead log of a member.
type Log struct {
	ClusterID uint64 `json:"cluster_id"`
	MemberID  uint64 `json:"member_id"`
	// Term and Index belong to the last entry, or to a later snapshot from the leader. Raft compares members by Term,
	// then by Index. Among the members of a quorum, the one with the highest values has every acknowledged write.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	// Commit is the highest index that this member knew to be committed. The leader may have acknowledged later
	// entries, too.
	Commit uint64 `json:"commit"`
	// Change is the index of the last entry that changes keys, users or roles. It is 0 if the log has none, or if
	// a leader has replaced it.
	// ChangeSum is its checksum. Each request has an id of its own, so it differs in another history.
	Change    uint64 `json:"change,omitempty"`
	ChangeSum uint32 `json:"change_sum,omitempty"`
	// Settled and SettledSum are the same for the last change up to Commit.
	Settled    uint64 `json:"settled,omitempty"`
	SettledSum uint32 `json:"settled_sum,omitempty"`
	// OpenTerm is the term of the first change after Commit, or 0.
	OpenTerm uint64 `json:"open_term,omitempty"`
	// Since is the term in which the log got its first entry from a leader, or 0. A member that was started empty has
	// copied older entries, and so cannot tell what it had acknowledged before this term.
	Since uint64 `json:"since,omitempty"`
	// Snapshot is the index of the last raft snapshot, or 0. etcd writes its database before each of its own.
	Snapshot uint64 `json:"snapshot,omitempty"`
	// Founded is the end of the entries about members with which the log of a new cluster begins, or 0 if they are gone.
	Founded uint64 `json:"founded,omitempty"`
	// IsComplete means that the log has every entry since the cluster began with an empty database.
	IsComplete bool `json:"is_complete,omitempty"`
	// ClusterVersion is the last one that an entry sets, as in [Position]; or "".
	ClusterVersion string `json:"cluster_version,omitempty"`
	// Damage is the place and the reason if the log could not be read to its end. An incomplete last record is not
	// damage: the member crashed while writing it and had not acknowledged it.
	Damage string `json:"damage,omitempty"`
}

// ReadLog reads the write-ahead log in dir. If dir contains no .wal files, the error is fs.ErrNotExist. If a file is
// truncated or has a wrong checksum, ReadLog reports what it could read before, and sets Damage. It returns an error if
// it could read nothing.
func ReadLog(ctx context.Context, dir string) (Log, error) {
	return readLog(ctx, dir, new(logReader))
}

// SumEntry returns the checksum of an entry in the write-ahead log in dir, as [Log].ChangeSum has it. It is nil if the
// log lacks the entry.
func SumEntry(ctx context.Context, dir string, index uint64) (sum *uint32, err error) {
	_, err = readLog(ctx, dir, &logReader{visit: func(e *raftpb.Entry) {
		if e.GetIndex() == index {
			sum = new(crc32.ChecksumIEEE(e.Data))
		}
	}})
	return sum, err
}

// logReader reads the files of a write-ahead log.
type logReader struct {
	Log
	visit func(*raftpb.Entry) // gets every entry, also one that is replaced later; may be nil
	floor uint64              // up to this index, a snapshot has data that the entries lack
	terms []position          // the first entry of each term, without those that were replaced later
	open  []change            // the changes after Commit
	isLed bool                // a leader has sent an entry or a snapshot
	crc   uint32              // checksum at the end of the last file, with which the next file begins
	end   int64               // offset after the last whole record of that file
}

// A change is an entry that changes keys, users or roles.
type change struct {
	position
	sum uint32
}

func readLog(ctx context.Context, dir string, r *logReader) (Log, error) {
	names, err := logFiles(dir)
	if err != nil {
		return Log{}, err
	}
	for i, name := range names {
		if err := ctx.Err(); err != nil {
			return Log{}, context.Cause(ctx)
		}
		err := r.readFile(filepath.Join(dir, name))
		if i == len(names)-1 && (err == nil || errors.Is(err, io.ErrUnexpectedEOF)) { // a crash can cut a record
			err = refuseLostEnd(filepath.Join(dir, name), r.end)
		}
		if errors.Is(err, os.ErrNotExist) && i == 0 { // a running member removes old files
			continue
		}
		if err != nil {
			if r.Index == 0 {
				return Log{}, fmt.Errorf("read the write-ahead log in %s: %s: %w", dir, name, err)
			}
			r.Damage = fmt.Sprintf("%s: %v", name, err)
			break
		}
	}
	for _, name := range names { // etcd cuts a file where it cannot read on, and keeps the original
		err := new(logReader).readFile(filepath.Join(dir, name+".broken"))
		if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, io.ErrUnexpectedEOF) {
			r.Damage = cmp.Or(r.Damage, fmt.Sprintf("%s.broken: %v", name, err))
		}
	}
	if r.ClusterID == 0 {
		return Log{}, fmt.Errorf("read the write-ahead log in %s: it does not say which cluster it is of", dir)
	}
	if len(r.open) > 0 {
		r.OpenTerm = r.open[0].term
	}
	r.IsComplete = r.Founded > 0 && r.floor == 0
	return r.Log, nil
}

// ReadLogIDs returns the ids of cluster and member that the write-ahead log in dir begins with. It reads no entries.
func ReadLogIDs(dir string) (clusterID, memberID uint64, err error) {
	names, err := logFiles(dir)
	if err != nil {
		return 0, 0, err
	}
	f, err := os.Open(filepath.Join(dir, names[len(names)-1])) // the last file is never removed
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	d := wal.NewDecoder(fileutil.NewFileReader(f))
	var r logReader
	for r.ClusterID == 0 {
		var rec walpb.Record
		if err := d.Decode(&rec); err != nil {
			return 0, 0, fmt.Errorf("read the ids in %s: %w", f.Name(), err)
		}
		if rec.GetType() == wal.CrcType {
			d.UpdateCRC(rec.GetCrc())
			continue
		}
		if err := r.addRecord(&rec); err != nil {
			return 0, 0, fmt.Errorf("read the ids in %s: %w", f.Name(), err)
		}
	}
	return r.ClusterID, r.MemberID, nil
}

// logFiles returns the names of the log's files in order. It omits files before a gap.
func logFiles(dir string) ([]string, error) {
	type file struct {
		name string
		seq  uint64
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var files []file
	for _, e := range entries {
		var seq, index uint64
		_, err := fmt.Sscanf(e.Name(), "%016x-%016x.wal", &seq, &index)
		if err != nil || filepath.Ext(e.Name()) != ".wal" {
			continue
		}
		if info, err := os.Stat(filepath.Join(dir, e.Name())); err == nil && !info.Mode().IsRegular() { // a pipe blocks
			return nil, fmt.Errorf("%q in %s is no regular file: move it away", e.Name(), dir)
		}
		files = append(files, file{e.Name(), seq})
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s holds no write-ahead log: %w", dir, os.ErrNotExist)
	}
	slices.SortFunc(files, func(a, b file) int { return cmp.Compare(a.seq, b.seq) })
	var names []string
	for i, f := range files {
		if i > 0 && f.seq != files[i-1].seq+1 {
			names = nil // etcd also reads only the files after the last gap
		}
		names = append(names, f.name)
	}
	return names, nil
}

// readFile reads one file to its end. If a record is incomplete, the error is io.ErrUnexpectedEOF.
func (r *logReader) readFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	d := wal.NewDecoder(fileutil.NewFileReader(f))
	for {
		var rec walpb.Record
		err := d.Decode(&rec)
		r.end = d.LastOffset()
		switch {
		case errors.Is(err, io.EOF):
			r.crc = d.LastCRC()
			return refuseHole(f, r.end)
		case errors.Is(err, io.ErrUnexpectedEOF):
			return cmp.Or(refuseFalseLength(f, r.end), refuseHole(f, r.end), err)
		case err != nil:
			return err
		}
		if rec.GetType() == wal.CrcType {
			if last := cmp.Or(d.LastCRC(), r.crc); last != 0 && rec.GetCrc() != last {
				return errors.New("it does not continue the file before it")
			}
			d.UpdateCRC(rec.GetCrc())
			continue
		}
		if err := r.addRecord(&rec); err != nil {
			return err
		}
	}
}

// refuseLostEnd returns an error if the last file of a log does not look like one: etcd gives each file its whole size
// in advance, and begins the next when the records reach that size. Only its own repair shortens a file, and leaves a
// copy. end is the offset after the last whole record.
func refuseLostEnd(path string, end int64) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	switch _, err := os.Stat(path + ".broken"); {
	case end >= wal.SegmentSizeBytes:
		return errors.New("it is full, so a later file may be missing")
	case info.Size() >= wal.SegmentSizeBytes, err == nil:
		return nil
	case info.Size() == end && regainsSize(path):
		return nil
	}
	return fmt.Errorf("it was cut to %d bytes", info.Size())
}

// regainsSize reports whether a log file gets its whole size within a second. An etcd that starts cuts the file after
// its last record, and then extends it with zeros.
func regainsSize(path string) bool {
	for range 20 {
		time.Sleep(50 * time.Millisecond)
		if info, err := os.Stat(path); err == nil && info.Size() >= wal.SegmentSizeBytes {
			return true
		}
	}
	return false
}

// refuseHole returns an error if a log file continues after what etcd takes for its end: a record length or a sector
// of zeros. end is the offset after the last whole record. A running member may have appended there meanwhile.
func refuseHole(f *os.File, end int64) error {
	const sector, lengthField = 512, 8
	var zeros [sector]byte
	var hole []byte // the first zeros, at holeAt
	var holeAt int64
	r := bufio.NewReaderSize(io.NewSectionReader(f, end, math.MaxInt64-end), 256<<10)
	for at, size := end, lengthField; hole == nil || at-holeAt <= maxHole; size = int(sector - at%sector) {
		b, err := r.Peek(size)
		if err != nil && err != io.EOF {
			return err
		}
		switch isZero := bytes.Equal(b, zeros[:len(b)]); {
		case len(b) == 0:
			return nil
		case isZero && hole == nil:
			hole, holeAt = make([]byte, len(b)), at
		case !isZero && hole != nil:
			if _, err := f.ReadAt(hole, holeAt); err != nil || !bytes.Equal(hole, zeros[:len(hole)]) {
				return err
			}
			return fmt.Errorf("it has zeros at byte %d, and continues at byte %d", holeAt, at)
		}
		n, _ := r.Discard(len(b)) // they are in the buffer
		at += int64(n)
	}
	return nil
}

// maxHole is how far refuseHole searches, because etcd fills each file with 64 MB of zeros in advance.
const maxHole = 8 << 20

func (r *logReader) addRecord(rec *walpb.Record) error {
	switch rec.GetType() {
	case wal.MetadataType:
		var m etcdserverpb.Metadata
		if err := proto.Unmarshal(rec.Data, &m); err != nil {
			return err
		}
		if r.ClusterID != 0 && (r.ClusterID != m.GetClusterID() || r.MemberID != m.GetNodeID()) {
			return errors.New("it is of another member than the file before it")
		}
		r.ClusterID, r.MemberID = m.GetClusterID(), m.GetNodeID()
	case wal.StateType:
		var s raftpb.HardState
		if err := proto.Unmarshal(rec.Data, &s); err != nil {
			return err
		}
		r.addState(&s)
	case wal.SnapshotType:
		var s walpb.Snapshot
		if err := proto.Unmarshal(rec.Data, &s); err != nil {
			return err
		}
		r.Snapshot = max(r.Snapshot, s.GetIndex())
		if at := (position{index: s.GetIndex(), term: s.GetTerm()}); r.isReplacedBy(at) {
			r.Term, r.Index, r.floor, r.Change = at.term, at.index, at.index, 0
			r.terms, r.open, r.isLed = []position{at}, nil, true
		} else if at.index == r.Founded { // etcdutl has restored a database
			r.floor = max(r.floor, at.index)
		}
	case wal.EntryType:
		e := new(raftpb.Entry)
		if err := proto.Unmarshal(rec.Data, e); err != nil {
			return err
		}
		r.addEntry(e)
	}
	return nil
}

// addState adds the term and the commit index, which etcd writes after the entries that they belong to.
func (r *logReader) addState(s *raftpb.HardState) {
	r.Commit = s.GetCommit()
	if r.isLed && r.Since == 0 {
		r.Since = s.GetTerm()
	}
	for len(r.open) > 0 && r.open[0].index <= r.Commit {
		r.Settled, r.SettledSum, r.open = r.open[0].index, r.open[0].sum, r.open[1:]
	}
}

// isReplacedBy reports whether a snapshot is from the leader, and replaces all entries: the log ends before it, or has
// an entry of another term in its place, which was never committed.
func (r *logReader) isReplacedBy(snapshot position) bool {
	if snapshot.index > r.Index {
		return true
	}
	for _, first := range slices.Backward(r.terms) {
		if first.index <= snapshot.index {
			return first.term != snapshot.term
		}
	}
	return len(r.terms) > 0 && r.terms[0].term < snapshot.term // the entry was in a removed file, and terms only rise
}

// addEntry appends an entry and removes earlier entries with the same or a higher index, as raft does.
func (r *logReader) addEntry(e *raftpb.Entry) {
	if r.visit != nil {
		r.visit(e)
	}
	r.Term, r.Index = e.GetTerm(), e.GetIndex()
	for len(r.terms) > 0 && r.terms[len(r.terms)-1].index >= r.Index {
		r.terms = r.terms[:len(r.terms)-1]
	}
	if len(r.terms) == 0 || r.terms[len(r.terms)-1].term != r.Term {
		r.terms = append(r.terms, position{index: r.Index, term: r.Term})
	}
	for len(r.open) > 0 && r.open[len(r.open)-1].index >= r.Index {
		r.open = r.open[:len(r.open)-1]
	}
	r.isLed = r.isLed || r.Term > 1 // each member writes the entries of term 1 by itself
	if e.GetType() == raftpb.EntryNormal && isChange(e.Data) {
		r.Change, r.ChangeSum = r.Index, crc32.ChecksumIEEE(e.Data)
		r.open = append(r.open, change{position{index: r.Index, term: r.Term}, r.ChangeSum})
	} else if r.Index <= r.Change {
		r.Change = 0
	}
	if e.GetType() == raftpb.EntryNormal && r.Change != r.Index {
		r.ClusterVersion = cmp.Or(clusterVersionIn(e.Data), r.ClusterVersion)
	}
	if e.GetType() == raftpb.EntryConfChange && r.Index == r.Founded+1 {
		r.Founded++
	}
}

// contains reports whether an entry that was read is still a part of the log. In raft, index and term identify it.
func (r *logReader) contains(e *raftpb.Entry) bool {
	for _, first := range slices.Backward(r.terms) {
		if first.index <= e.GetIndex() {
			return first.term == e.GetTerm() && r.floor < e.GetIndex() && e.GetIndex() <= r.Index
		}
	}
	return false
}

// changeFields are the fields of an InternalRaftRequest that change keys, users or roles.
var changeFields = []protowire.Number{4, 5, 6, 1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204}

// isChange reports whether an encoded InternalRaftRequest has one of changeFields. It does not decode the values.
// A write of API v2 has such a field too, after its path. Below /0/, etcd 3.4 and 3.5 announce each start of a member.
func isChange(request []byte) bool {
	for len(request) > 0 {
		field, kind, n := protowire.ConsumeField(request)
		if n < 0 {
			return false
		}
		if kind == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(request[protowire.SizeTag(field):])
			if field == 3 && bytes.HasPrefix(value, []byte("/0/")) {
				return false
			}
			if slices.Contains(changeFields, field) {
				return true
			}
		}
		request = request[n:]
	}
	return false
}

// clusterVersionIn returns the cluster version that an encoded request sets, or "". etcd 3.4 and 3.5 write it as a key
// of API v2.
func clusterVersionIn(request []byte) string {
	const v2Path, v2Value, versionSet, versionOfSet = 3, 4, 1300, 1
	version := bytesField(bytesField(request, versionSet), versionOfSet)
	if string(bytesField(request, v2Path)) == "/0/version" {
		version = bytesField(request, v2Value)
	}
	if len(version) == 0 {
		return ""
	}
	if _, err := semver.NewVersion(string(version)); err != nil {
		return ""
	}
	return string(version)
}
