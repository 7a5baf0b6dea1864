package dbfile

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/bzip2"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/klauspost/compress/zstd"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// The code in snapshot_file*.go reads the etcd snapshots that other programs have written, for import and for
// [UserFile]. They can be compressed, or be in an archive.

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
	content, err := unpack(f, new(archiveWalk))
	if err != nil {
		return nil, err
	}
	if content.isJSON() {
		return nil, errors.Join(ErrKeyList, content.Close())
	}
	return content.openDatabase()
}

// An unpackedFile reads a file without its compression. For a zip archive, it reads the database.
type unpackedFile struct {
	*bufio.Reader
	io.Closer // the decompressor

	fileSize int64
	walk     *archiveWalk
}

// unpack opens the content of a file. walk gets the other entries of an archive.
func unpack(f *os.File, walk *archiveWalk) (unpackedFile, error) {
	info, err := f.Stat()
	if err != nil {
		return unpackedFile{}, err
	}
	file := bufio.NewReader(f)
	if err := refuseRaftFile(file, info); err != nil {
		return unpackedFile{}, err
	}

	var content io.ReadCloser
	if hasAt(file, 0, zipMagic) {
		content, err = walk.openZip(f, info.Size())
	} else {
		content, err = decompress(file)
	}
	return unpackedFile{Reader: bufio.NewReader(content), Closer: content, fileSize: info.Size(), walk: walk}, err
}

func (u unpackedFile) isTar() bool { return hasAt(u.Reader, 257, "ustar") }

func (u unpackedFile) isJSON() bool { return !u.isTar() && beginsAsJSON(u.Reader) }

// openDatabase returns the database in the content. After an error, u is closed.
func (u unpackedFile) openDatabase() (*SnapshotFile, error) {
	isTar, open := u.isTar(), checkStart
	if isTar {
		open = u.walk.openTar
	}
	db, err := open(u.Reader)
	if err != nil {
		return nil, errors.Join(explainCut(err), u.Close())
	}

	if _, isPlain := u.Closer.(plainFile); isPlain && !isTar {
		return &SnapshotFile{MaxSize: u.fileSize, db: db, Closer: u.Closer}, nil
	}
	return &SnapshotFile{MaxSize: db.size + maxUnused, IsPacked: true, db: db, Closer: u.Closer}, nil
}

// refuseRaftFile returns an error for the files of a data dir that users take for its data.
func refuseRaftFile(file *bufio.Reader, info os.FileInfo) error {
	const instead = "the data is in member/snap/db. Name that file or, for --from file:, the whole data dir"
	head, _ := file.Peek(4 * binary.MaxVarintLen64) // the next read meets the error again
	switch {
	case isRaftSnapshot(head, info.Size()):
		return message.Usage("it is a snapshot of raft, without the keys of etcd 3: %s", instead)
	case segmentName.MatchString(info.Name()):
		return message.Usage("it is only a part of the raft log: %s", instead)
	}
	return nil
}

// isRaftSnapshot reports whether a file of a size begins as member/snap/*.snap does: with a checksum, and the length of
// all the rest. The name proves nothing, because users also call the files of etcdctl *.snap.
func isRaftSnapshot(head []byte, size int64) bool {
	const checksumTag, dataTag = 0x08, 0x12 // of snappb.Snapshot
	r := bytes.NewReader(head)
	var value uint64
	for _, want := range []byte{checksumTag, dataTag} {
		tag, err := r.ReadByte()
		if err == nil {
			value, err = binary.ReadUvarint(r)
		}
		if err != nil || tag != want {
			return false
		}
	}
	return value == uint64(size-int64(len(head)-r.Len())) //nolint:gosec // the head is a part of the file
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
	} else if err != nil && bytes.IndexByte(head.Bytes(), 0) < 0 {
		err = errors.New("not a bbolt database, but text: name a file of etcdctl snapshot save or, for keys, " +
			"the unchanged output of etcdctl get -w json")
	}
	if err != nil {
		return nil, &CheckError{Stage: StageStructure, Err: err}
	}

	const mostPages = math.MaxInt64 / 4 / maxPageSize          // an impossible size must not overflow
	size := int64(min(m.pages, mostPages)) * int64(m.pageSize) //nolint:gosec // see above
	return &databaseStream{io.MultiReader(&head, r), size}, nil
}
