package dbfile

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"

	bolt "go.etcd.io/bbolt"

	"go.etcd.io/etcd/server/v3/storage/schema"
)

// This file compares what is left of a damaged database with a sound one. etcd never changes a row of the key bucket,
// so every page with such rows is evidence of a history, also a free one. No reference between pages is followed.

// An Agreement is what the readable rows of a damaged file show about a sound database. A row counts once for each page
// that has it, and not at all if the sound database may have compacted it.
type Agreement struct {
	Same, Different int64
	Later           int64 // rows after the last revision of the sound database
	Bumps           int64 // those of Different and Later that have no key, and with which a restore raises the revision

	NewestSame  int64 // the highest revision of the same rows
	First, Last int64 // the revisions of the first and the last row of the sound database; 0 without rows
}

// CompareRemains compares the readable rows of a damaged file with the sound database at path.
func CompareRemains(ctx context.Context, damaged io.ReaderAt, path string) (a Agreement, err error) {
	defer panicToError(&err)
	var marks metaBucket
	err = withPages(path, func(p *pages, buckets map[string]bucket) (err error) {
		marks, err = p.readMetaBucket(buckets)
		return err
	})
	if err != nil {
		return a, err
	}
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return a, err
	}
	defer db.Close()
	err = db.View(func(tx *bolt.Tx) error {
		rows := tx.Bucket(schema.Key.Name()).Cursor()
		first, _ := rows.First()
		last, _ := rows.Last()
		a.First, _ = parseMarker(first) // 0 without rows
		a.Last, _ = parseMarker(last)
		return eachRemnant(ctx, damaged, func(r remnant) {
			key, value := rows.Seek(r.key)
			switch exists := bytes.Equal(key, r.key); {
			case exists && uint64(len(value)) == r.size && bytes.HasPrefix(value, r.start):
				a.Same++
				a.NewestSame = max(a.NewestSame, r.revision)
			case !exists && r.revision <= marks.compactRevision():
			default:
				a.addUnshared(r)
			}
		})
	})
	return a, err
}

// addUnshared counts a row that the sound database lacks.
func (a *Agreement) addUnshared(r remnant) {
	if r.revision > a.Last {
		a.Later++
	} else {
		a.Different++
	}
	if r.size == 0 {
		a.Bumps++
	}
}

// A remnant is a row as far as it is in the first page of its leaf. The other pages may have been used again.
type remnant struct {
	revision   int64
	key, start []byte
	size       uint64 // of the whole value
}

func eachRemnant(ctx context.Context, file io.ReaderAt, visit func(remnant)) error {
	size := 4096
	if m, err := readMeta(file); err == nil {
		size = m.pageSize
	}
	in, b := bufio.NewReaderSize(io.NewSectionReader(file, 0, math.MaxInt64), 1<<20), make([]byte, size)
	for id := uint64(0); ctx.Err() == nil; id++ {
		if _, err := io.ReadFull(in, b); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		} else if err != nil {
			return err
		}
		for _, r := range readRemnants(id, b) {
			visit(r)
		}
	}
	return context.Cause(ctx)
}

// readRemnants returns the rows in a page of any content, or nil unless all of them look like rows of the key bucket.
func readRemnants(id uint64, b []byte) (rows []remnant) {
	g := page{id: native.Uint64(b), flags: native.Uint16(b[8:]), count: int(native.Uint16(b[10:])), b: beforeZeros(b)}
	next, readable := uint64(pageHeaderSize+g.count*elementSize), uint64(len(g.b))
	if g.id != id || g.flags != flagLeaf || next > readable {
		return nil
	}
	for i := range g.count {
		start, keyEnd, end := g.claimedBounds(i)
		if start != next {
			return nil
		}
		if next = end; keyEnd >= readable {
			break
		}
		key, value := g.b[start:keyEnd], g.b[keyEnd:min(end, readable)]
		k, err := parseRowKey(key)
		if end <= readable {
			_, _, err = parseRow(key, value)
		}
		if err != nil {
			return nil
		}
		rows = append(rows, remnant{revision: k.main, key: key, start: value, size: end - keyEnd})
	}
	return rows
}

// beforeZeros cuts a page at its first sector of zeros, which a power cut may have left unwritten.
func beforeZeros(b []byte) []byte {
	var sector [512]byte
	for at := 0; at < len(b); at += len(sector) {
		if bytes.HasPrefix(b[at:], sector[:]) {
			return b[:at]
		}
	}
	return b
}
