package stories

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
)

// This file reads captured changes as docs/reference/format.md describes them, without requorum's code.

const timeLayout = "20060102T150405Z"

// A stream has the intact revisions of one watch.
type stream struct {
	end  time.Time          // of its last object
	rows map[int64][][]byte // by revision
}

// objectsIn returns the paths of the objects of changes in the stores that match a pattern.
func objectsIn(stores string) []string {
	return filter(glob(stores+"/dcs/changes/*/0*"), func(path string) bool { return filepath.Ext(path) == "" })
}

// captured returns the states that requorum can make of a backup and the changes after it, by the age of the backup.
func (s *story) captured() []replica {
	var objects []string
	for _, store := range s.stores {
		objects = append(objects, objectsIn(s.dir+"/"+store)...)
	}
	if len(objects) == 0 {
		return nil
	}
	return s.continueBackups(s.backups(), objects)
}

// continueBackups returns a replica for each backup and each stream that continues it, up to the first gap.
func (s *story) continueBackups(backups []replica, objects []string) (continued []replica) {
	streams := s.readStreams(objects)
	for _, b := range filter(taken(backups), func(b replica) bool { return !b.state.isOfClone() }) {
		for _, name := range slices.Sorted(maps.Keys(streams)) {
			st, parts := streams[name], strings.Split(name, "-")
			began, err := time.Parse(timeLayout, parts[0])
			s.must(err)
			if parts[1] != fmt.Sprintf("%016x", b.cluster) || b.time.Before(began) || b.time.After(st.end) {
				continue
			}
			db := &database{maps.Clone(b.state), b.revision, b.compacted}
			for next := b.revision + 1; st.rows[next] != nil; next++ {
				for _, row := range st.rows[next] { // a deletion has no value
					s.must(db.add("key", binary.BigEndian.AppendUint64(nil, uint64(next)), row))
				}
			}
			if db.revision > b.revision {
				continued = append(continued,
					replica{database: db, path: b.path + " with " + name, cluster: b.cluster, base: b.id})
			}
		}
	}
	return continued
}

// readStreams returns the streams of the objects by their names, without the segments of a clone.
func (s *story) readStreams(objects []string) map[string]*stream {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	s.must(err)
	defer decoder.Close()
	streams := map[string]*stream{}
	for _, path := range objects {
		name := filepath.Base(filepath.Dir(path))
		if streams[name] == nil {
			streams[name] = &stream{rows: map[int64][][]byte{}}
		}
		end, err := time.Parse(timeLayout, strings.Split(filepath.Base(path), "-")[2])
		if s.must(err); end.After(streams[name].end) {
			streams[name].end = end
		}
		for object, _ := os.ReadFile(path); len(object) > 0; { // it may have been joined meanwhile
			var label, sum string
			var size int
			header, rest, _ := bytes.Cut(object, []byte("\n"))
			if _, err := fmt.Sscan(string(header), &label, &size, &sum); err != nil || size > len(rest) {
				break
			}
			object = rest[size:]
			if sum == fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%schanges/%s/%s", rest[:size], name, label))) {
				records, err := decoder.DecodeAll(rest[:size], nil)
				s.must(err)
				if bytes.Contains(records, []byte(cloneName+"-")) {
					continue
				}
				last, err := strconv.ParseInt(strings.Split(label, "-")[0], 10, 64)
				s.must(err)
				maps.Copy(streams[name].rows, rowsOf(records, last))
			}
		}
	}
	return streams
}

// rowsOf returns the rows in the records of a segment, up to its last revision.
func rowsOf(records []byte, last int64) map[int64][][]byte {
	rows := map[int64][][]byte{}
	for revision := int64(0); len(records) > 0 && revision <= last; {
		size, n := binary.Uvarint(records[1:])
		data := records[1+n:][:size]
		switch records[0] {
		case 'R', 'r':
			revision = int64(binary.BigEndian.Uint64(data))
		case 'P', 'D':
			rows[revision] = append(rows[revision], data)
		}
		records = records[1+n+len(data):]
	}
	return rows
}
