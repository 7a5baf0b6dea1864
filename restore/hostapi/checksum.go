package hostapi

import (
	"context"
	"encoding/hex"
	"hash"
	"io"
	"os"

	"github.com/cespare/xxhash/v2"

	"github.com/requorum/requorum/internal/disk"
)

// NewChecksum returns the hash that identifies a prepared database: XXH64, written as 16 hex digits. It detects damage,
// truncation and mistaken files, much faster than a cryptographic hash. SSH protects the database from attackers on its
// way, and HashKV proves that every member serves it.
func NewChecksum() hash.Hash { return xxhash.New() }

// ChecksumOf returns the checksum and the size of the file at path.
func ChecksumOf(ctx context.Context, path string) (sum string, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer f.Close()
	h := NewChecksum()
	size, err = io.CopyBuffer(h, disk.NewContextReader(ctx, f), make([]byte, 256<<10))
	return hex.EncodeToString(h.Sum(nil)), size, err
}
