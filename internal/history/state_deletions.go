package history

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
)

// maxDeletionPause is the longest pause within a loop that deletes keys one by one.
const maxDeletionPause = time.Minute

// A Deletion is a request that has deleted keys which can be put back, or a series of requests for one key each.
type Deletion struct {
	// Before is the state just before the deletion. It is not exact if only an earlier state is known.
	Before  Point
	After   time.Time // when it began at the earliest; zero if unknown
	Time    time.Time // by when it had ended; zero if unknown
	Missing int       // how many of its keys the running cluster lacks
	Key     string    // one of the missing keys

	last     int64 // its last revision
	keys     int   // deleted in its first revision
	afterPut bool  // a selected key was written since the deletion before it
}

// A DeletionQuery selects the deletions for [Finder.Deletions].
type DeletionQuery struct {
	Keys   []dbfile.KeyRange
	Exists map[string]bool // the selected keys of the running cluster
	After  int64           // deletions up to this revision are ignored
	Leased LeaseFilter     // if it is nil, no leased key counts
}

func (q DeletionQuery) selects(key string) bool {
	return slices.ContainsFunc(q.Keys, func(r dbfile.KeyRange) bool { return r.Contains(key) })
}

// options returns the narrowest single range that has all selected keys.
func (q DeletionQuery) options() (o dbfile.HistoryOptions) {
	if len(q.Keys) == 1 {
		o.Keys = q.Keys[0]
	}
	return o
}

// Deletions returns the deletions of the last day in the line of the newest stored state, the oldest first. If there
// are none, it searches further back, up to the first backup that shows any; end is the revision at which it has given
// up, or 0. The history in the first backup of a line is of unknown age, and counts as older than a day.
func (f *Finder) Deletions(ctx context.Context, newest *Source, q DeletionQuery) (all []Deletion, end int64, _ error) {
	today, err := f.FirstChange(ctx, "24h ago")
	if err != nil {
		return nil, 0, err
	}
	if t := f.timeline(newest.Line); len(t) > 0 {
		today = max(today, t[0].Revision+1)
	}

	var deletedLater map[string]bool
	for s, err := range f.searchBack(ctx, newest, today) {
		if errors.Is(err, errSearchLimit) {
			return nil, s.next, nil
		} else if err != nil {
			return nil, 0, err
		}
		gap, err := f.deletionInGap(ctx, s, q, deletedLater)
		if err != nil {
			return nil, 0, err
		}
		if gap.Missing > 0 {
			all = slices.Insert(all, 0, gap)
		}

		found, err := f.deletionsIn(ctx, s, q)
		if err != nil {
			return nil, 0, err
		}
		if found.endsWithPut && len(all) > 0 {
			all[0].afterPut = true
		}
		all, deletedLater = append(found.deletions, all...), found.deletedLater

		if s.first <= q.After || s.first < today && len(all) > 0 {
			break
		}
		if s.Kind == KindStore && s.Source != newest {
			f.release(s.Source) // the spool has no room for all backups
		}
	}

	all = slices.DeleteFunc(joinSeries(all), func(d Deletion) bool { return d.last <= q.After })
	if recent := slices.IndexFunc(all, func(d Deletion) bool { return d.last >= today }); recent > 0 {
		all = all[recent:]
	}
	return all, 0, nil
}

// deletionInGap returns the keys that were deleted between the end of a segment and the next one.
func (f *Finder) deletionInGap(ctx context.Context, s segment, q DeletionQuery, deletedLater map[string]bool) (
	Deletion, error) {
	d := Deletion{Before: s.Whole(), last: s.next}
	if s.Last >= s.next {
		return d, nil
	}

	d.Before.Until = s.next - 1
	var leased []dbfile.Version
	for v, err := range dbfile.ReadState(ctx, s.opened.File, s.Last, q.options()) {
		if err != nil {
			return d, err
		}
		switch {
		case !q.selects(v.Key), q.Exists[v.Key], deletedLater[v.Key]:
		case v.Lease == 0:
			d.addMissing(v.Key)
		default:
			leased = append(leased, v)
		}
	}

	leases, err := dbfile.ReadLeases(s.opened.File)
	if err != nil {
		return d, err
	}
	leased, err = q.selectLeased(ctx, leased, true, leases) // the gap hides which keys were deleted together
	for _, v := range leased {
		d.addMissing(v.Key)
	}
	return d, err
}

func (d *Deletion) addMissing(key string) {
	if d.Missing++; d.Key == "" {
		d.Key = key
	}
}

// segmentDeletions is what one segment shows.
type segmentDeletions struct {
	deletions    []Deletion      // one for each revision
	deletedLater map[string]bool // the keys of its first state that the running cluster lacks
	endsWithPut  bool
}

func (f *Finder) deletionsIn(ctx context.Context, s segment, q DeletionQuery) (found segmentDeletions, _ error) {
	found.deletedLater = map[string]bool{}
	leaseOf := map[string]int64{} // the row of a deletion does not show the lease of its key
	for v, err := range dbfile.ReadState(ctx, s.opened.File, s.first, q.options()) {
		if err != nil {
			return found, err
		}
		if v.Lease != 0 {
			leaseOf[v.Key] = v.Lease
		}
		if q.selects(v.Key) && !q.Exists[v.Key] {
			found.deletedLater[v.Key] = true
		}
	}

	if min(s.Last, s.next) <= s.first {
		return found, nil
	}

	if err := s.stored.readReceipts(ctx); err != nil {
		return found, err
	}
	leases, err := dbfile.ReadLeases(s.opened.File)
	if err != nil {
		return found, err
	}
	part := Part{Source: s.Source, stored: s.stored, timeline: f.timeline(s.Line), now: f.Now}
	for request, err := range readRequests(ctx, s, s.first+1, q.options()) {
		if err != nil {
			return found, err
		}
		var leased []dbfile.Version
		for _, v := range request {
			lease := leaseOf[v.Key]
			delete(leaseOf, v.Key)

			switch {
			case !q.selects(v.Key):
			case v.Deleted && lease != 0:
				v.Lease = lease
				leased = append(leased, v)
			case v.Lease != 0:
				leaseOf[v.Key] = v.Lease
			case !v.Deleted:
				found.endsWithPut = true
			default:
				found.add(part, v, q.Exists[v.Key])
			}
		}

		if leased, err = q.selectLeased(ctx, leased, countDeleted(request) == 1, leases); err != nil {
			return found, err
		}
		for _, v := range leased {
			found.add(part, v, q.Exists[v.Key])
		}
	}
	return found, nil
}

// add records the deletion of a key. exists means that the running cluster has the key again.
func (s *segmentDeletions) add(part Part, v dbfile.Version, exists bool) {
	if n := len(s.deletions); n == 0 || s.deletions[n-1].last != v.ModRevision {
		d := Deletion{Before: part.Source.At(v.ModRevision - 1), last: v.ModRevision, afterPut: s.endsWithPut}
		d.After, d.Time = part.Written(v.ModRevision)
		s.deletions, s.endsWithPut = append(s.deletions, d), false
	}

	d := &s.deletions[len(s.deletions)-1]
	if d.keys++; !exists {
		d.addMissing(v.Key)
	}
}

// joinSeries joins the deletions of single keys that follow each other without a write or a known pause.
func joinSeries(all []Deletion) (joined []Deletion) {
	for i, d := range all {
		if i == 0 || d.keys != 1 || all[i-1].keys != 1 || d.afterPut || d.After.Sub(all[i-1].Time) > maxDeletionPause {
			joined = append(joined, d)
			continue
		}

		series := &joined[len(joined)-1]
		series.last, series.Time, series.Missing = d.last, d.Time, series.Missing+d.Missing
		if series.Key == "" {
			series.Key = d.Key
		}
	}
	return joined
}
