package history

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage/catalog"
)

// This file finds states by their revisions where a clock has stepped, so that their times are out of order.

// A lineReading is what the times of one line show about a moment.
type lineReading struct {
	catalog.Reading
	line string
	// earlyLine is the line of Early. It is an earlier one if the clock can have been behind since line began.
	earlyLine string
}

// findStep returns the reading of a moment, and whether a step of the clock concerns it.
func (f *Finder) findStep(ctx context.Context, timelines []catalog.Timeline, at time.Time) (lineReading, bool) {
	for i, t := range timelines {
		if !slices.ContainsFunc(t, func(s catalog.Snapshot) bool { return !s.Time.After(at) }) {
			continue
		}
		r := lineReading{f.readTimes(ctx, t, at), t[0].Line, t[0].Line}
		if r.IsStepped && r.Early.Revision == 0 {
			earlier, _ := f.findStep(ctx, timelines[i+1:], at)
			r.Early, r.earlyLine = earlier.Early, earlier.earlyLine
		}
		// The revisions of two writers are out of order with right clocks, too.
		return r, r.IsStepped && f.Writers(ctx, WriterSearch{Line: r.line}).Fork == nil
	}
	return lineReading{}, false
}

// readTimes reads a moment by all times that a line has near it: those of backups, in their manifests, and of captured
// changes. Times that cannot be read only make the result less exact.
func (f *Finder) readTimes(ctx context.Context, t catalog.Timeline, at time.Time) catalog.Reading {
	nearest := t[max(0, t.FirstAfter(at)-1)]
	t = t.Beside(nearest)
	times := t.Moments()
	byBackups := times.Read(at, f.Now)
	for i := range times {
		times[i].Time = times[i].Time.Add(time.Second) // it was rounded down
	}

	// The backup before the moment can have a wrong time that only the times before this backup show.
	base, next := max(0, t.FirstWith(byBackups.Early.Revision+1)-1), t.FirstWith(byBackups.Late.Revision+1)
	for _, i := range slices.Compact([]int{base, base + 1, next}) {
		if i >= len(t) {
			break
		}
		if m, err := f.Manifest(ctx, t[i]); err == nil {
			times = append(times, m.Moments...)
		}
	}
	streams := f.Captured(ctx, t[max(0, base-1)].Revision).OfLine(nearest.Line, f.Snaps)
	streams = slices.DeleteFunc(streams, func(s *archive.Stream) bool { return !s.SharesStore(nearest) })
	for _, s := range streams {
		for _, o := range s.Objects {
			if !o.Late && !o.Failed {
				times = append(times, catalog.Moment{Time: o.Time.Add(time.Second), Revision: o.Last})
			}
		}
	}

	// The name of an object shows only its last time.
	byNames := times.Read(at, f.Now)
	for _, s := range streams {
		for _, span := range objectsNear(s, byNames, at) {
			times = append(times, f.readReceiptTimes(ctx, s, span, at)...)
		}
	}

	r := times.Read(at, f.Now)
	r.IsStepped = r.IsStepped || byBackups.IsStepped
	return r
}

// objectsNear returns the revisions of the objects that can have a moment: those that follow its readings, and the one
// that ends soonest after it. They are one object unless the clock has stepped.
func objectsNear(s *archive.Stream, r catalog.Reading, at time.Time) (spans []archive.Span) {
	var soonest archive.Object
	for _, o := range s.Objects {
		if o.Time.Add(time.Second).After(at) && (soonest.Last == 0 || o.Time.Before(soonest.Time)) {
			soonest = o
		}
	}
	for _, revision := range []int64{r.Early.Revision + 1, r.Late.Revision + 1, soonest.Last} {
		has := func(o archive.Object) bool { return o.First <= revision && revision <= o.Last }
		i := slices.IndexFunc(s.Objects, has)
		if i >= 0 && !slices.Contains(spans, s.Objects[i].Span) {
			spans = append(spans, s.Objects[i].Span)
		}
	}
	return spans
}

// readReceiptTimes returns times of the revisions in a span: those on both sides of a moment, and one of each second.
func (f *Finder) readReceiptTimes(ctx context.Context, s *archive.Stream, span archive.Span, at time.Time) (
	times catalog.Moments) {
	c, err := f.fetchChain(ctx, false, s, span)
	if err != nil || c.Last < c.First {
		return nil
	}

	_, _ = c.Rows(ctx, "", func(r archive.Row) error { // the times before an error are valid
		received, n := r.Time.Add(time.Millisecond), len(times) // it was rounded down
		switch {
		case r.Late:
		case n > 0 && times[n-1].Time.Unix() == received.Unix() && times[n-1].Time.After(at) == received.After(at):
			times[n-1] = catalog.Moment{Time: received, Revision: r.Revision}
		default: // until then, the cluster had the revision before
			times = append(times, catalog.Moment{Time: received, Revision: r.Revision - 1},
				catalog.Moment{Time: received, Revision: r.Revision})
		}
		return nil
	})
	return times
}

// atStep returns the state of a moment near a step of the clock, or a refusal that offers the states on both sides.
func (f *Finder) atStep(ctx context.Context, r lineReading, at time.Time) (Point, error) {
	late, err := f.inLine(ctx, r.line, r.Late.Revision)
	if err != nil {
		return late, err
	}
	if !r.IsAmbiguous() && r.earlyLine == r.line {
		late.Until = r.Next.Revision
		return late, nil
	}

	choices := []message.Choice{late.Offer().Noting("if the clock was ahead before the step")}
	if r.Early.Revision > 0 {
		early, err := f.inLine(ctx, r.earlyLine, r.Early.Revision)
		if err != nil {
			return early, err
		}
		choices = slices.Insert(choices, 0, early.Offer().Noting("if the clock was behind after the step"))
	}
	what := fmt.Sprintf("%s can mean more than one revision, because higher revisions have earlier times, as after a "+
		"step of the clock", at.UTC().Format(time.RFC3339))
	return Point{}, f.refuseAmbiguous(what, "the earlier state can lack writes from before that moment, and the later "+
		"one can have writes from after it", choices...)
}

// streamsAfter returns the streams that continue a backup. If its time does not fit a stream that is known to be of
// its line, the contents decide.
func (f *Finder) streamsAfter(ctx context.Context, listed archive.Listing, b *Source) []*archive.Stream {
	streams := listed.After(b.Backup)
	for _, s := range listed.Misdated(b.Backup, f.Snaps) {
		if f.continuesBackup(ctx, s, b) {
			streams = append(streams, s)
		}
	}
	return streams
}

// continuesBackup reports whether a stream is proven to follow the last revision of a backup. It reads the backup.
func (f *Finder) continuesBackup(ctx context.Context, s *archive.Stream, b *Source) bool {
	next := archive.Span{First: b.Last + 1, Last: b.Last + 1}
	c, err := f.fetchChain(ctx, b.Manifest.Signed, s, next)
	if err != nil || c.Last < next.Last || b.Last <= b.Manifest.CompactRevision {
		return false
	}

	digest, err := remember(ctx, f.memo, "digest "+b.ID, func() (string, error) { return f.readLastDigest(ctx, b) })
	if err == nil {
		_, err = c.Rows(ctx, digest, func(archive.Row) error { return nil })
	}
	return err == nil
}

// readLastDigest returns the [archive.Digest] of the last revision of a backup.
func (f *Finder) readLastDigest(ctx context.Context, b *Source) (string, error) {
	file, err := f.Create(b.Size)
	if err != nil {
		return "", err
	}
	defer file.Close()
	if _, err := Open(ctx, b.Whole(), file, OpenOptions{Progress: progress.Discard{}}); err != nil {
		return "", err
	}

	var last archive.Digest
	err = dbfile.ReadRevision(file, b.Last, last.Add)
	return last.Sum(), err
}
