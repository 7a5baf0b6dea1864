package dbfile

import (
	"io"
	"slices"
)

// outline contains what a check needs of the key bucket, for the pages at the start of a growing file: each branch
// page, and a summary of each leaf page. The check then need not read these pages again.
//
// The tree is unknown until the file is complete, so pages are read in the order of the file, free ones too. An outline
// reports no errors. It leaves out every page that is not intact, and the check reads that one from the file. So the
// result and the first error are always those of a check without an outline.
type outline struct {
	pageSize int      // 0 before the meta page is read
	starts   []uint32 // for each page that was read, the offset of its record; 0 if it has none
	records  []byte   // a record is a branch page, or the header and the summary of a leaf page
	limit    int      // of the records, in bytes
	ended    bool     // no more pages are added

	scan    *scan // decodes the leaves; the check must hash keys with the same keyset
	decoded scannedPage
	buffer  []byte
	needed  int // bytes of the next page, if it did not fit into the last read
}

const (
	// outlineBytes limits the memory of the records. It is enough for about two million small rows, or for 3 GB of pages
	// with rows of 2 kB. Later pages stay in the kernel's cache, and are checked when the file is complete.
	outlineBytes = 48 << 20
	// largestOutlined is the size of the largest page, in bytes. Four values of etcd's default limit fit into it.
	largestOutlined = 8 << 20
)

// newOutline returns an empty outline whose records have at most limit bytes.
func newOutline(limit int) *outline {
	return &outline{limit: limit, scan: &scan{seen: newKeyset()}}
}

// size returns the number of bytes at the start of the file that the outline covers.
func (o *outline) size() int64 { return int64(len(o.starts)) * int64(o.pageSize) }

// has reports whether page id has a record. o can be nil.
func (o *outline) has(id uint64) bool {
	return o != nil && id < uint64(len(o.starts)) && o.starts[id] != 0
}

// from returns the record of page id, and all bytes after it.
func (o *outline) from(id uint64) []byte { return o.records[o.starts[id]:] }

// extend adds the next few pages from the first written bytes of file. It reports whether another call can add more.
func (o *outline) extend(file io.ReaderAt, written int64) bool {
	if o.pageSize == 0 {
		m, err := readMeta(io.NewSectionReader(file, 0, written))
		if err != nil {
			return false
		}
		o.pageSize, o.records = m.pageSize, make([]byte, 1, o.limit) // only the used part takes memory
	}
	needed, available := max(o.needed, o.pageSize), written-o.size()
	if o.ended = o.ended || needed > largestOutlined; o.ended || available < int64(needed) {
		return false
	}
	n := int(min(available, int64(max(needed, windowSize))))
	o.buffer = slices.Grow(o.buffer[:0], n)[:n]
	if got, _ := file.ReadAt(o.buffer, o.size()); got < n { // the check meets the error again
		o.ended = true
		return false
	}
	o.addPages(o.buffer)
	return true
}

// addPages adds the pages that are complete in b, which begins with the next page.
func (o *outline) addPages(b []byte) {
	for o.needed = 0; len(b) >= o.pageSize; {
		id, pages, start := uint64(len(o.starts)), 1, 0
		if native.Uint64(b) == id { // otherwise it is unused, or a part of a page that was freed
			overflow := native.Uint32(b[12:])
			if int64(overflow) >= int64(len(b)/o.pageSize) {
				o.needed = int(min((int64(overflow)+1)*int64(o.pageSize), largestOutlined+1))
				return
			}
			pages += int(overflow)
			g := parseHeader(b[:pages*o.pageSize], o.pageSize)
			if start = o.add(g); o.ended {
				return
			}
		}
		o.starts = append(append(o.starts, uint32(start)), make([]uint32, pages-1)...)
		b = b[pages*o.pageSize:]
	}
}

// add adds the record of a page, and returns its offset. It returns 0 for a page that cannot be in a key bucket.
func (o *outline) add(g page) (start int) {
	start = len(o.records)
	if g.count == 0 || g.checkElements(nil, nil) != nil {
		return 0
	}
	switch free := o.limit - start; {
	case g.flags == flagBranch && free >= g.size:
		o.records = append(o.records, g.b...)
	case g.flags == flagBranch || free < pageHeaderSize+maxSummary(g.count):
		o.ended = true
	case g.checkOnlyRows() != nil || o.scan.decodePage(g, &o.decoded) != nil:
		return 0
	default:
		o.records = appendSummary(append(o.records, g.b[:pageHeaderSize]...), g, &o.decoded)
	}
	return start
}
