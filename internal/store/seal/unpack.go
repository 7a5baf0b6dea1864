package seal

import (
	"archive/zip"
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"
)

var (
	gzipMagic  = []byte{0x1f, 0x8b}
	bzip2Magic = []byte("BZh")
	xzMagic    = []byte("\xfd7zXZ\x00")
	zipMagic   = []byte("PK\x03\x04")
	// tarMagic is at offset tarOffset of a tar archive.
	tarMagic = []byte("ustar")
)

const tarOffset = 257

// Unpack returns the content of a file that another program may have compressed: with zstd, gzip, bzip2, or as the only
// file of a zip archive. It returns any other file as it is, and an error for xz and tar. The caller closes both the
// content and f.
func Unpack(f *os.File) (io.ReadCloser, error) {
	content, err := unpack(f)
	if err != nil {
		return nil, err
	}
	r := bufio.NewReader(content)
	head, _ := r.Peek(tarOffset + len(tarMagic)) // the reader returns the error later
	if len(head) > tarOffset && bytes.Equal(head[tarOffset:], tarMagic) {
		return nil, errors.Join(errors.New("it is a tar archive: unpack it, and name the snapshot"), content.Close())
	}
	return struct {
		io.Reader
		io.Closer
	}{r, content}, nil
}

// unpack is Unpack without the search for a tar archive.
func unpack(f *os.File) (io.ReadCloser, error) {
	head := make([]byte, len(xzMagic))
	n, err := f.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	switch head = head[:n]; {
	case bytes.HasPrefix(head, zstdMagic):
		r, err := zstd.NewReader(f, zstd.WithDecoderMaxWindow(maxWindowSize), zstd.WithDecoderLowmem(true))
		if err != nil {
			return nil, fmt.Errorf("decompress with zstd: %w", err)
		}
		return r.IOReadCloser(), nil
	case bytes.HasPrefix(head, gzipMagic):
		r, err := gzip.NewReader(f)
		if err != nil {
			return nil, fmt.Errorf("decompress with gzip: %w", err)
		}
		return r, nil
	case bytes.HasPrefix(head, bzip2Magic):
		return io.NopCloser(bzip2.NewReader(f)), nil
	case bytes.HasPrefix(head, xzMagic):
		return nil, errors.New("it is compressed with xz: unpack it with xz -d first")
	case bytes.HasPrefix(head, zipMagic):
		return onlyFile(f)
	}
	return io.NopCloser(f), nil
}

// onlyFile opens the file in a zip archive that has no other one.
func onlyFile(f *os.File) (io.ReadCloser, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	archive, err := zip.NewReader(f, info.Size())
	if err != nil {
		return nil, fmt.Errorf("read the zip archive: %w", err)
	}
	var files []*zip.File
	for _, entry := range archive.File {
		if entry.Mode().IsRegular() {
			files = append(files, entry)
		}
	}
	if len(files) != 1 {
		return nil, fmt.Errorf("the zip archive has %d files: unpack it, and name the snapshot", len(files))
	}
	return files[0].Open()
}
