package dbfile

import "encoding/binary"

// summary is a checked leaf page of the key bucket in an outline: its first and last row key, then a scannedRow for
// each row, in about 18 bytes. It never leaves the process that wrote it. A check with an outline has no Index, so
// rows are neither selected nor leased.
type summary []byte

// Flags of a row, in the bits below its size.
const (
	summaryTombstone = 1 << iota
	summaryCreated
	summaryVisible
	summaryFlagBits = iota
)

// maxSummary returns the largest size of a summary, in bytes.
func maxSummary(rows int) int {
	const key, row = 2*binary.MaxVarintLen64 + 1, 2*binary.MaxVarintLen64 + 2 + 8 + 4
	return 2*key + rows*row
}

// appendSummary appends the summary of a page with at least one row. d is the result of decodePage.
func appendSummary(b []byte, g page, d *scannedPage) []byte {
	for _, i := range []int{0, g.count - 1} {
		k, _, _ := g.element(i)
		key, _ := parseRowKey(k) // succeeded before
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(key.main)), uint64(key.sub))
		b = append(b, bit(key.tombstone, 1))
	}
	previous := d.rows[0].main
	for i := range d.rows {
		r := &d.rows[i]
		flags := bit(r.tombstone, summaryTombstone) | bit(r.created, summaryCreated) | bit(r.visible, summaryVisible)
		b = binary.AppendUvarint(b, uint64(r.main-previous))
		b = binary.AppendUvarint(b, uint64(r.size)<<summaryFlagBits|uint64(flags))
		b = native.AppendUint16(b, uint16(r.hash.part))
		b = native.AppendUint64(b, r.hash.fingerprint)
		b = native.AppendUint32(b, r.crc)
		previous = r.main
	}
	return b
}

func bit(set bool, value byte) byte {
	if set {
		return value
	}
	return 0
}

// bounds returns the first and the last key of the page.
func (s summary) bounds() (first, last []byte) { return s.takeKey().bytes(), s.takeKey().bytes() }

// decode fills rows, which has one element for each row of the page.
func (s summary) decode(rows []scannedRow) {
	main := s.takeKey().main
	s.takeKey()
	for i := range rows {
		main += int64(s.takeNumber())
		sized := s.takeNumber()
		rows[i] = scannedRow{
			main: main, size: int(sized >> summaryFlagBits),
			hash: keyHash{part: uint64(native.Uint16(s)), fingerprint: native.Uint64(s[2:])}, crc: native.Uint32(s[10:]),

			tombstone: sized&summaryTombstone != 0, created: sized&summaryCreated != 0, visible: sized&summaryVisible != 0,
		}
		s = s[14:]
	}
}

func (s *summary) takeKey() rowKey {
	return rowKey{main: int64(s.takeNumber()), sub: int64(s.takeNumber()), tombstone: s.takeNumber() != 0}
}

func (s *summary) takeNumber() uint64 {
	v, n := binary.Uvarint(*s)
	*s = (*s)[n:]
	return v
}
