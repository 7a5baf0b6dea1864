package dbfile

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/klauspost/compress/zstd"

	"github.com/requorum/requorum/storage/catalog"
)

// The code in snapshot_file*.go reads the etcd snapshots that other programs have written, for import and for --from
// file:. They can be compressed, or be in an archive.

// maxZstdWindow is the largest window that the program zstd unpacks without a flag.
const maxZstdWindow = 128 << 20

// maxUnused is how much larger than its pages a packed database may be. bbolt grows a file by 16 MiB.
const maxUnused = 64 << 20

// A SnapshotFile reads the database in a file.
type SnapshotFile struct {
	// MaxSize is the most that Read returns, in bytes. A packed file that expands to more is an error.
	MaxSize  int64
	IsPacked bool

	db        io.Reader
	read      int64
	io.Closer // the decompressor
}

// OpenSnapshotFile returns the database in a file, whatever the name of the file is. The file can be compressed with
// gzip, bzip2 or zstd, and can be a zip or tar archive with one database.
//
// Open reads only the first pages, and returns a [*CheckError] if they are not those of a database. The caller
// checks the rest, and closes both the result and f.
func OpenSnapshotFile(f *os.File) (*SnapshotFile, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	file := bufio.NewReader(f)
	var unpacked io.ReadCloser
	if hasAt(file, 0, "PK\x03\x04") {
		unpacked, err = openZip(f, info.Size())
	} else {
		unpacked, err = decompress(file)
	}
	if err != nil {
		return nil, err
	}

	var db *databaseStream
	content := bufio.NewReader(unpacked)
	isTar := hasAt(content, 257, "ustar")
	if isTar {
		db, err = openTar(content)
	} else {
		db, err = checkStart(content)
	}
	if err != nil {
		return nil, errors.Join(explainCut(err), unpacked.Close())
	}
	if _, isPlain := unpacked.(plainFile); isPlain && !isTar {
		return &SnapshotFile{MaxSize: info.Size(), db: db, Closer: unpacked}, nil
	}
	return &SnapshotFile{MaxSize: db.size + maxUnused, IsPacked: true, db: db, Closer: unpacked}, nil
}

func (s *SnapshotFile) Read(p []byte) (int, error) {
	n, err := s.db.Read(p)
	if s.read += int64(n); s.IsPacked && s.read > s.MaxSize {
		return 0, fmt.Errorf("it expands to over %s more than its database of %s: if you trust the file, unpack it, "+
			"and name the snapshot", catalog.Size(maxUnused), catalog.Size(s.MaxSize-maxUnused))
	}
	return n, explainCut(err)
}

// A plainFile is a file that is not compressed.
type plainFile struct{ io.Reader }

func (plainFile) Close() error { return nil }

// explainCut names the cause if a packed file ends too early.
func explainCut(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("the file is incomplete: %w", err)
	}
	return err
}

// hasAt reports whether r has a magic number at an offset. It consumes nothing.
func hasAt(r *bufio.Reader, offset int, magic string) bool {
	head, _ := r.Peek(offset + len(magic)) // the next read meets the error again
	return len(head) > offset && bytes.Equal(head[offset:], []byte(magic))
}

// decompress returns the content of a compressed file, and any other file as it is.
func decompress(file *bufio.Reader) (io.ReadCloser, error) {
	switch {
	case hasAt(file, 0, "\x28\xb5\x2f\xfd"):
		r, err := zstd.NewReader(file, zstd.WithDecoderMaxWindow(maxZstdWindow), zstd.WithDecoderLowmem(true))
		if err != nil {
			return nil, fmt.Errorf("decompress with zstd: %w", err)
		}
		return r.IOReadCloser(), nil
	case hasAt(file, 0, "\x1f\x8b"):
		r, err := gzip.NewReader(file)
		if err != nil {
			return nil, fmt.Errorf("decompress with gzip: %w", err)
		}
		return r, nil
	case hasAt(file, 0, "BZh"):
		return io.NopCloser(bzip2.NewReader(file)), nil
	case hasAt(file, 0, "\xfd7zXZ\x00"):
		return nil, errors.New("it is compressed with xz: unpack it with xz -d first")
	}
	return plainFile{file}, nil
}

// A databaseStream is a stream that begins as a bbolt database.
type databaseStream struct {
	io.Reader
	size int64 // of its pages in bytes, as the meta page states it
}

// checkStart reads the first pages of a stream, and returns the whole stream if they are those of a bbolt database.
// Otherwise the error is a [*CheckError], or that of the stream.
func checkStart(r io.Reader) (*databaseStream, error) {
	var head bytes.Buffer
	var m meta
	var err error
	// The second meta page can be newer than the first one, and replaces a damaged one.
	secondPage := int64(minPageSize)
	for range 2 {
		if _, err := head.ReadFrom(io.LimitReader(r, secondPage+pageHeaderSize+metaSize-int64(head.Len()))); err != nil {
			return nil, err
		}
		m, err = readMeta(bytes.NewReader(head.Bytes()))
		secondPage = int64(cmp.Or(m.pageSize, maxPageSize))
	}
	if head.Len() == 0 {
		err = errors.New("the file is empty")
	}
	if err != nil {
		return nil, &CheckError{Stage: StageStructure, Err: err}
	}

	const mostPages = math.MaxInt64 / 4 / maxPageSize          // an impossible size must not overflow
	size := int64(min(m.pages, mostPages)) * int64(m.pageSize) //nolint:gosec // see above
	return &databaseStream{io.MultiReader(&head, r), size}, nil
}
