package dbfile

import (
	"slices"

	"github.com/requorum/requorum/storage/catalog"
)

// Continuity is whether a database has the history of a backup.
type Continuity int

// The results of [Report.CompareHistory].
const (
	Unknown Continuity = iota
	Continues
	Contradicts
)

// CompareHistory decides by contents whether the database continues a backup of a cluster with the same ID. A cluster
// that was rebuilt by hand can have the ID and the revisions of the backup. The check needs the backup in
// [CheckOptions.Follows]. The result is Unknown if the database is behind the backup, or was compacted since.
func (r Report) CompareHistory(m catalog.Manifest) Continuity {
	want := HashKV(m.HashKV)
	switch {
	case want.Revision == 0:
		return Unknown
	case r.Revision > want.Revision && r.CompactRevision < want.CompactRevision: // no history loses a compaction
		return Contradicts
	case r.EarlierHashKV.Revision != want.Revision || r.EarlierHashKV.CompactRevision != want.CompactRevision:
		return Unknown
	case r.EarlierHashKV.Hash != want.Hash:
		return Contradicts
	}
	return Continues
}

// earlierHash computes HashKV at an earlier revision from the pages that a [scan] has decoded.
type earlierHash struct {
	revision, compact int64
	seen              keyset // as in scan, but only for rows up to the revision
	anyLive           bool
	covered           suffixCRC
	inCovered         []bool // for each row of the current page
}

// addPage adds a decoded page. Every page must be older than the page before.
func (e *earlierHash) addPage(p *pages, g page, d *scannedPage) error {
	e.inCovered = slices.Grow(e.inCovered[:0], g.count)[:g.count]
	for i := g.count - 1; i >= 0; i-- {
		r := &d.rows[i]
		if e.inCovered[i] = r.main <= e.revision; e.inCovered[i] && e.compact >= 0 {
			live := !e.seen.hasHash(r.hash, !r.created) && !r.tombstone
			e.inCovered[i], e.anyLive = r.main > e.compact || live, e.anyLive || live
		}
	}
	switch {
	case !slices.Contains(e.inCovered, false):
		e.covered.prepend(d.all)
	case slices.Contains(e.inCovered, true):
		return p.withBytes(g, func(g page) { e.covered.prepend(checksumRows(g, e.inCovered)) })
	}
	return nil
}

// hashKV returns the result, or zero for a compacted history without a live key, in which HashKV covers other rows.
func (e *earlierHash) hashKV() HashKV {
	if e.compact >= 0 && !e.anyLive {
		return HashKV{}
	}
	return HashKV{Hash: hashOfBucket(e.covered), CompactRevision: e.compact, Revision: e.revision}
}
