package archive

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// NewestRevision is higher than every revision.
const NewestRevision = math.MaxInt64

// A Listing is what the names of the objects show. The zero value is empty.
type Listing struct {
	Archive *Archive
	Streams []*Stream // the oldest first
	Lines   []catalog.Line
	Err     error // why there can be more

	after int64 // see [Archive.List]
}

// Covers reports whether the listing has all objects with revisions after a revision, as far as the stores answered.
func (l Listing) Covers(after int64) bool {
	isSummed := func(o Object) bool { return isOutline(o) && o.Last > after }
	return l.Archive != nil && l.after <= after &&
		!slices.ContainsFunc(l.Streams, func(s *Stream) bool { return slices.ContainsFunc(s.Objects, isSummed) })
}

// Part returns what [Archive.List] of a would have returned in the place of l, if l is complete and shows that.
func (l Listing) Part(a *Archive, after int64) (part Listing, ok bool) {
	isIn := func(a *Archive, store string) bool {
		return slices.ContainsFunc(a.Stores, func(s Store) bool { return s.Name == store })
	}
	if l.Err != nil || !l.Covers(after) ||
		slices.ContainsFunc(a.Stores, func(s Store) bool { return !isIn(l.Archive, s.Name) }) {
		return Listing{}, false
	}
	isSubset := len(a.Stores) < len(l.Archive.Stores)
	if isSubset && l.after > 0 { // a stream without objects does not show its stores
		return Listing{}, false
	}

	part = Listing{Archive: a, Lines: l.Lines, after: after}
	for _, s := range l.Streams {
		own := s.without(func(o Object) bool { return !isIn(a, o.Store) })
		if !isSubset || len(own.Objects) > 0 {
			part.Streams = append(part.Streams, own.without(func(o Object) bool { return o.Last <= after }))
		}
	}
	return part, true
}

// Named returns the stream with a name, or an empty one.
func (l Listing) Named(name string) *Stream {
	if i := slices.IndexFunc(l.Streams, func(s *Stream) bool { return s.Name == name }); i >= 0 {
		return l.Streams[i]
	}
	return ParseStream(name)
}

// IsOfCluster reports whether a stream and a backup have one cluster id, or may have.
func (l Listing) IsOfCluster(s *Stream, b catalog.Snapshot) bool {
	if l.Archive != nil {
		if id := l.Archive.Trust.Last().ClusterID(b); id != "" { // a line has no signature
			return id == s.ClusterID
		}
	}
	return slices.ContainsFunc(l.Lines, func(line catalog.Line) bool {
		return line.Line == b.Line && (line.ClusterID == s.ClusterID || line.Source == "") // it may not be readable
	})
}

// MayInclude reports whether a backup is a state of a stream that has not ended.
func (l Listing) MayInclude(s *Stream, b catalog.Snapshot) bool {
	return !b.Time.Before(s.Began) && b.Encrypted == s.Encrypted && l.IsOfCluster(s, b) && !l.HasLeft(s, b.Line)
}

// Includes reports whether a backup is a state of a stream: it was taken from the same cluster while the stream
// lasted. [Chain.Rows] confirms that by their contents.
func (l Listing) Includes(s *Stream, b catalog.Snapshot) bool {
	return l.MayInclude(s, b) && !b.Time.After(s.End().Time)
}

// End returns the label of the newest object, or a zero value. Its time is the latest of all, because a clock can be
// set back.
func (s *Stream) End() (end Label) {
	var latest time.Time
	for i := range s.Objects {
		l := &s.Objects[i].Label
		if l.Last > end.Last {
			end = *l
		}
		if l.Time.After(latest) {
			latest = l.Time
		}
	}
	end.Time = latest
	return end
}

// Spans returns the runs of consecutive revisions in the objects that have not failed.
func (s *Stream) Spans() (spans []Span) {
	for _, o := range s.Objects {
		switch n := len(spans); {
		case o.Failed:
		case n > 0 && o.First <= spans[n-1].Last+1:
			spans[n-1].Last = max(spans[n-1].Last, o.Last)
		default:
			spans = append(spans, o.Span)
		}
	}
	return spans
}

// Reach returns the last revision that follows a state without a gap, and the last time before which nothing is
// missing.
func (s *Stream) Reach(from catalog.Moment) catalog.Moment {
	for _, o := range s.Objects {
		if !o.Failed && o.continues(from.Revision) {
			if from.Revision = o.Last; !o.Late && o.Time.After(from.Time) {
				from.Time = o.Time
			}
		}
	}
	return from
}

// After returns the streams that include a backup and have later revisions, those that reach furthest first.
func (l Listing) After(b catalog.Snapshot) []*Stream {
	streams := slices.DeleteFunc(slices.Clone(l.Streams), func(s *Stream) bool {
		return !l.Includes(s, b) || s.End().Last <= b.Revision
	})
	from := catalog.Moment{Revision: b.Revision}
	slices.SortStableFunc(streams, func(x, y *Stream) int {
		return cmp.Compare(y.Reach(from).Revision, x.Reach(from).Revision)
	})
	return streams
}

// Misdated returns the streams that may continue a backup, although its time is outside of theirs. They have the next
// revision in a store of the backup, and they include an earlier backup of its line, or began by a clock that was
// ahead. Only the contents can prove that.
func (l Listing) Misdated(b catalog.Snapshot, backups []catalog.Snapshot) []*Stream {
	return slices.DeleteFunc(l.OfLine(b.Line, backups), func(s *Stream) bool {
		if l.Includes(s, b) || b.Encrypted != s.Encrypted || l.HasLeft(s, b.Line) {
			return true
		}
		follows := func(o Object) bool { return o.continues(b.Revision) && o.isBeside(b) }
		showsStep := func(o Object) bool { return catalog.IsFuture(s.Began, o.Time) }
		isEarlierState := func(a catalog.Snapshot) bool {
			isEarlier := a.Revision < b.Revision || a.Revision == b.Revision && a.Time.Before(b.Time)
			return a.Line == b.Line && isEarlier && l.Includes(s, a)
		}
		return !slices.ContainsFunc(s.Objects, follows) ||
			!slices.ContainsFunc(s.Objects, showsStep) && !slices.ContainsFunc(backups, isEarlierState)
	})
}

// SharesStore reports whether a store of a backup, or the queue, has objects of the stream.
func (s *Stream) SharesStore(b catalog.Snapshot) bool {
	return slices.ContainsFunc(s.Objects, func(o Object) bool { return o.isBeside(b) })
}

func (o Object) isBeside(b catalog.Snapshot) bool {
	return o.Store == queueName || slices.Contains(b.Stores, o.Store)
}

// Reach is [Stream.Reach] for a backup and the best stream.
func (l Listing) Reach(b catalog.Snapshot) catalog.Moment {
	from := catalog.Moment{Time: b.Time, Revision: b.Revision}
	if streams := l.After(b); len(streams) > 0 {
		return streams[0].Reach(from)
	}
	return from
}

// Restarted returns when the newest stream began, if that was too late to continue a backup; or else zero. Capture then
// takes another backup, which can reach the stores after the first changes.
func (l Listing) Restarted(b catalog.Snapshot) time.Time {
	if len(l.Streams) == 0 {
		return time.Time{}
	}

	// A backup from the very start of a stream can end before the stream's first revision.
	s := l.Streams[len(l.Streams)-1]
	beginsLater := len(s.Objects) > 0 && s.Objects[0].First > b.Revision+1
	if s.Began.After(b.Time) || beginsLater {
		return s.Began
	}
	return time.Time{}
}

// Ref returns how a person names a backup together with the changes after it.
func (l Listing) Ref(b catalog.Snapshot) string { return RefUpTo(b, l.Reach(b).Revision) }

// RefUpTo returns how a person names a backup together with the changes up to a revision, if there are any.
func RefUpTo(b catalog.Snapshot, revision int64) string {
	if revision > b.Revision {
		return RefAt(b.ID, revision)
	}
	return b.ID
}

// RefAt returns how a person names one revision in the history of the backup with an id.
func RefAt(id string, revision int64) string { return fmt.Sprintf("%s@%d", id, revision) }

// OfLine returns the streams of a line: those that include one of its backups, or that began while it was the last line
// of their cluster and include no backup.
func (l Listing) OfLine(line string, backups []catalog.Snapshot) []*Stream {
	return slices.DeleteFunc(slices.Clone(l.Streams), func(s *Stream) bool {
		own, end := "", s.End().Time
		for _, other := range l.Lines {
			if other.ClusterID == s.ClusterID && (own == "" || !other.Time.After(s.Began.Add(time.Second))) {
				own = other.Line
			}
		}
		for _, b := range backups {
			if l.MayInclude(s, b) && !b.Time.After(end) {
				if own = b.Line; own == line {
					break
				}
			}
		}
		return own != line || len(s.Objects) == 0
	})
}

// End returns the label of the newest object in the streams of a line, or a zero value.
func (l Listing) End(line string, backups []catalog.Snapshot) (end Label) {
	for _, s := range l.OfLine(line, backups) {
		if own := s.End(); own.Last > end.Last {
			end = own
		}
	}
	return end
}
