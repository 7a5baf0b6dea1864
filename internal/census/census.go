// Package census tells whether a state of etcd continues an earlier one, if the history between them is compacted.
//
// A key that was last changed up to some revision existed at that revision, and so did one that was created up to it.
// So a census counts the keys of a state in ranges of these two revisions. Later, no range can have more keys, and one
// with as many has the same keys. A census contains no value, and one byte about the names in each range.
package census

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"math/bits"
)

// The ranges are narrow at both ends: an empty restart differs in its first revisions, and an old disk in the last.
const (
	stepBits = 2 // each doubling of the distance from an end has 1<<stepBits ranges
	kinds    = 4 // created or changed, near the first revision or near the last
)

// A Census counts keys up to a revision.
type Census struct {
	revision int64
	groups   []group
}

type group struct {
	keys  uint64
	names byte // the sum of their [Name]
}

// New returns an empty census of the state at a revision.
func New(revision int64) *Census { return &Census{revision: revision} }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Name returns what a census needs of the name of a key.
func Name(key []byte) byte { return byte(crc32.Checksum(key, castagnoli) % 251) }

// Revision returns the revision of the state.
func (c *Census) Revision() int64 { return c.revision }

// Add counts a live key, of this state or of a later one, with its create revision and its mod revision.
func (c *Census) Add(name byte, created, changed int64) {
	c.add(name, created, 0)
	c.add(name, changed, 1)
}

func (c *Census) add(name byte, revision int64, kind int) {
	if revision < 1 || revision > c.revision {
		return
	}
	distance := uint64(revision)
	if revision > c.revision/2 {
		distance, kind = uint64(c.revision-revision), kind+2 //nolint:gosec // not negative
	}
	shift := max(0, bits.Len64(distance)-stepBits-1)
	i := (shift<<stepBits+int(distance>>shift))*kinds + kind //nolint:gosec // below 8
	if i >= len(c.groups) {
		c.groups = append(c.groups, make([]group, i+1-len(c.groups))...)
	}
	c.groups[i].keys++
	c.groups[i].names += name ^ byte(revision) //nolint:gosec // any part of it will do
}

// Contradicts reports whether c, which has counted the keys of a later state, proves another history than that of
// earlier. Both must have the same revision.
func (c *Census) Contradicts(earlier *Census) bool {
	for i, is := range c.groups {
		var was group
		if i < len(earlier.groups) {
			was = earlier.groups[i]
		}
		if is.keys >= was.keys && is != was {
			return true
		}
	}
	return false
}

// String returns the form for a manifest.
func (c *Census) String() string {
	b := binary.AppendVarint(nil, c.revision)
	for _, g := range c.groups {
		if b = binary.AppendUvarint(b, g.keys); g.keys > 0 {
			b = append(b, g.names)
		}
	}
	return base64.RawStdEncoding.EncodeToString(b)
}

// Parse reverses [Census.String]. It returns nil for any other text, such as the empty one of an earlier manifest.
func Parse(text string) *Census {
	b, err := base64.RawStdEncoding.DecodeString(text)
	revision, n := binary.Varint(b)
	if err != nil || n <= 0 {
		return nil
	}
	c := New(revision)
	for b = b[n:]; len(b) > 0; b = b[n:] {
		var g group
		if g.keys, n = binary.Uvarint(b); n <= 0 || g.keys > 0 && n == len(b) {
			return nil
		}
		if g.keys > 0 {
			g.names, n = b[n], n+1
		}
		c.groups = append(c.groups, g)
	}
	return c
}
