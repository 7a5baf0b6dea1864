package backup_test

import (
	"encoding/binary"
	"errors"
	"hash/fnv"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
)

// A small packed file whose database is larger than the disk is refused before anything is unpacked.
func TestPackedDatabaseNeedsRoom(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "db")
	if err := dbfile.New(path, map[string][]byte{"key": []byte("value")}); err != nil {
		t.Fatal(err)
	}
	db, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range []int{0, os.Getpagesize()} {
		const header, pages, checksum = 16, 40, 56 // offsets in a meta page of bbolt
		meta, sum := db[page+header:], fnv.New64a()
		binary.NativeEndian.PutUint64(meta[pages:], 1<<60)
		sum.Write(meta[:checksum])
		binary.NativeEndian.PutUint64(meta[checksum:], sum.Sum64())
	}
	if err := os.WriteFile(path, zstd.EncodeTo(nil, db), 0o600); err != nil {
		t.Fatal(err)
	}

	o := backup.TakeOptions{Spool: backup.Spool{Dir: dir, AllowMemory: true}}
	if _, err := backup.Examine(t.Context(), path, o); !errors.Is(err, backup.ErrSpool) {
		t.Errorf("import: %v, want ErrSpool", err)
	}

	dst, err := o.Spool.Create(0)
	if err != nil {
		t.Fatal(err)
	}
	defer dst.Close()
	var written int64
	if err := history.FileSource(path, 0).Write(t.Context(), dst, func(n int64) { written += n }); err == nil ||
		written > 0 {
		t.Errorf("as a source: %d bytes were unpacked: %v", written, err)
	}
}
