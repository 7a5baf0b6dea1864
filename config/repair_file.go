package config

import (
	"bytes"
	"fmt"
	"hash/crc32"

	"github.com/requorum/requorum/internal/disk"
)

// This file marks the configuration that repair writes, so that an edit can be detected.

const checksumMark = "# checksum of the lines above: "

// WithChecksum returns the text of a configuration with a last line that has its checksum.
func WithChecksum(text []byte) []byte {
	return fmt.Appendf(bytes.Clone(text), "%s%08x\n", checksumMark, crc32.ChecksumIEEE(text))
}

// IsWrittenForRepair reports whether repair has written a configuration, and no one has edited it.
func IsWrittenForRepair(file string) bool {
	text, err := disk.ReadFile(file)
	return err == nil && IsUnedited(text)
}

// IsUnedited reports whether a text still matches the checksum of [WithChecksum].
func IsUnedited(text []byte) bool {
	written, _, _ := bytes.Cut(text, []byte(checksumMark))
	return bytes.Equal(WithChecksum(written), text)
}
