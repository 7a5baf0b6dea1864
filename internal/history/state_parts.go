package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage/catalog"
)

// Part is a part of the history: all changes from revision First to revision Last. Without a source, they are lost.
type Part struct {
	Source      *Source
	First, Last int64
	// NextLine is the line that begins after a gap. If a restore opened it, most of these revisions were never written.
	NextLine string
	// NextLineStart is the revision to which a restore has raised NextLine, or 0. Only later revisions were written there.
	NextLineStart int64

	stored   *Source // has the times of the changes, if the running cluster stands in for it
	timeline catalog.Timeline
	now      time.Time
}

// IsGap reports whether no source contains the changes.
func (p Part) IsGap() bool { return p.Source == nil }

// Written returns the times between which a revision of the part was written. They are zero if unknown.
func (p Part) Written(revision int64) (after, before time.Time) {
	s := cmp.Or(p.stored, p.Source)
	if receipts := s.receipts; len(receipts) > 0 && revision >= receipts[0].Revision {
		return s.received(revision)
	}
	before = p.now
	if m := s.Manifest; m != nil {
		after, before = m.Moments.Written(revision)
	}
	i := p.timeline.FirstWith(revision)
	if i < len(p.timeline) && (before.IsZero() || p.timeline[i].Time.Before(before)) {
		before = p.timeline[i].Time
	}
	if i > 0 && p.timeline[i-1].Time.After(after) {
		after = p.timeline[i-1].Time
	}
	return after, before
}

// Parts returns where the changes from revision first to revision last are, from the oldest to the newest. First 0
// means everything that the last backup among them contains, and last 0 the newest revision. Changes before the current
// line are in backups of earlier lines, and those after the newest backup in the live source.
func (f *Finder) Parts(ctx context.Context, first, last int64) (parts []Part, err error) {
	timelines := f.timelines()
	if len(timelines) == 0 {
		return nil, fmt.Errorf("%w: this history has no good backup", catalog.ErrNothingToRestore)
	}
	if t := timelines[0]; last == 0 || last > newest(t) {
		if parts, err = f.liveParts(ctx, t, max(first, newest(t)+1), last); err != nil {
			return nil, err
		}
		last = newest(t)
	}
	live := len(parts) // parts has the newest first until the end
	end := last
	if live > 0 {
		end = parts[0].Last
	}

	var captured []Part // if they are known first, their backups are not read
	if first > 0 {
		if captured, err = f.capturedParts(ctx, first, end); err != nil {
			return nil, err
		}
	}

	next := ""
	for _, t := range timelines {
		if stored := newest(t); last > stored {
			parts = append(parts, f.gapBefore(next, max(first, stored+1), last))
			last = stored
		}
		found, rest, err := f.partsOf(ctx, t, first, last, captured)
		if err != nil {
			return nil, err
		}
		parts = append(parts, found...)
		if last = rest; last < max(1, first) || first == 0 && len(parts) > live {
			break
		}
		next = t[0].Line
	}
	if first > 0 && last >= first {
		parts = append(parts, Part{First: first, Last: last})
	}
	slices.Reverse(parts)
	if first == 0 && len(parts) > 0 {
		if captured, err = f.capturedParts(ctx, parts[0].First, parts[len(parts)-1].Last); err != nil {
			return nil, err
		}
	}
	return preferCaptured(parts, captured), nil
}

// PreferRunning changes a result of [Finder.Parts]: the snapshot of the running cluster, if it is read anyway, stands
// in for each backup whose changes it has.
func PreferRunning(parts []Part) {
	i := slices.IndexFunc(parts, func(p Part) bool { return !p.IsGap() && p.Source.Kind == KindCluster })
	if i < 0 {
		return
	}
	live := parts[i].Source
	for j, p := range parts[:i] {
		if !p.IsGap() && p.Source.Kind == KindStore && p.Source.Line == live.Line && p.First > live.compacted {
			parts[j].Source, parts[j].stored = live, p.Source
		}
	}
}

// gapBefore returns a gap after which a line begins. line can be "".
func (f *Finder) gapBefore(line string, first, last int64) Part {
	gap := Part{First: first, Last: last, NextLine: line}
	if start := f.firstRevision(line); start >= catalog.RestoreRaise {
		gap.NextLineStart = start
	}
	return gap
}

// liveParts returns the parts after the newest backup of t, the newest first. If the live source cannot be read, it
// reports where the answer ends.
func (f *Finder) liveParts(ctx context.Context, t catalog.Timeline, first, last int64) (parts []Part, err error) {
	stored, err := f.backup(ctx, t[len(t)-1])
	if err != nil {
		return nil, err
	}
	listed := f.Captured(ctx, stored.Last)
	if end := min(listed.End(stored.Line, f.Snaps).Last, cmp.Or(last, archive.NewestRevision)); first <= end {
		parts = []Part{{First: first, Last: end}} // a gap, until the captured changes fill it
	}
	if last > 0 && last <= listed.Reach(stored.Backup).Revision {
		return parts, nil
	}
	isCurrent := f.isCurrent(f.lastOfHistory(stored.Line))
	if end := f.withLastChanges(ctx, stored, first); end != nil && !(isCurrent && f.hasLiveCompacted(ctx, end.Last)) {
		stored = end
	} else if reached, err := f.extend(ctx, stored.Whole(), archive.NewestRevision); err != nil {
		return nil, err
	} else {
		stored = reached.Source
	}
	var live *Source
	if err = errors.New("it is not of the current history"); isCurrent {
		live, err = f.liveAfter(ctx, stored)
	}
	if err != nil {
		f.say("%s", unknownSince(stored, err))
		return parts, context.Cause(ctx)
	}
	if parts = nil; last == 0 || last > live.Last {
		last = live.Last
	}
	start := max(first, live.compacted+1)
	if start <= last {
		read := time.Now().UTC().Add(time.Second).Truncate(time.Second)
		parts = append(parts, Part{Source: live, First: start, Last: last, timeline: t, now: read})
	}
	if last = min(last, start-1); first <= last {
		gap := Part{First: first, Last: last}
		if live.Line != stored.Line {
			gap = f.gapBefore(live.Line, first, last)
		}
		parts = append(parts, gap)
	}
	return parts, nil
}

// hasLiveCompacted reports whether the live source goes beyond a revision, and lacks its rows. Only then can
// [Finder.liveAfter] need the database of a backup with captured changes up to this revision.
func (f *Finder) hasLiveCompacted(ctx context.Context, revision int64) bool {
	live, err := f.liveFrom(ctx, revision+1)
	return err == nil && live.Last > revision && live.compacted >= revision
}

// HasEarlier reports whether other backups can have changes from before a result of [Finder.Parts].
func (f *Finder) HasEarlier(parts []Part) bool {
	first := int64(math.MaxInt64)
	if i := slices.IndexFunc(parts, func(p Part) bool { return p.Source != nil && p.Source.Member == nil }); i >= 0 {
		first = parts[i].First
	}
	timelines := f.timelines()
	return first > 1 && (len(timelines) > 1 || len(timelines[0]) > 1)
}

func newest(t catalog.Timeline) int64 { return t[len(t)-1].Revision }

// partsOf returns the parts in one line, the newest first. rest is the last revision before the history of the line's
// first backup, or less than first. It leaves gaps for the captured parts.
func (f *Finder) partsOf(ctx context.Context, t catalog.Timeline, first, last int64, captured []Part) (parts []Part,
	rest int64, err error) {
	for last >= max(1, first) {
		if i := slices.IndexFunc(captured, func(c Part) bool { return c.First <= last && last <= c.Last }); i >= 0 {
			parts, last = append(parts, Part{First: captured[i].First, Last: last}), captured[i].First-1
			continue
		}

		i := t.FirstWith(last)
		src, err := f.backup(ctx, t[i])
		if err != nil {
			return nil, 0, err
		}
		start := max(1, src.compacted+1)
		switch {
		case start <= last:
			parts = append(parts, Part{Source: src, First: max(first, start), Last: last, timeline: t})
			last = start - 1
		case i == 0:
			return parts, last, nil
		case first > 0: // the changes up to last are compacted in every later backup
			parts = append(parts, Part{First: max(first, t[i-1].Revision+1), Last: last})
			last = t[i-1].Revision
		}
		if first == 0 {
			return parts, last, nil
		}
	}
	return parts, last, nil
}

// FirstChange returns the first revision that can have been written after what text names. For a revision, it is this
// revision.
func (f *Finder) FirstChange(ctx context.Context, text string) (int64, error) {
	return f.bound(ctx, text, 1, func(at time.Time) int64 {
		if reading, isStepped := f.findStep(ctx, f.timelines(), at); isStepped {
			return reading.Early.Revision + 1
		}
		for _, t := range f.timelines() {
			before, _ := f.around(ctx, t, at)
			captured, _, _ := f.capturedAt(ctx, t[0].Line, at) // without it, the bound is only less exact
			before = max(before, captured)
			if i := t.FirstAfter(at.Add(-time.Second)); i > 0 { // the time of a backup is rounded down
				before = max(before, t[i-1].Revision)
			}
			if before > 0 {
				return before + 1
			}
		}
		return 1
	})
}

// LastChange returns the last revision that can have been written before what text names, or 0 if that is a moment
// after the newest backup.
func (f *Finder) LastChange(ctx context.Context, text string) (int64, error) {
	return f.bound(ctx, text, 0, func(at time.Time) (last int64) {
		if reading, isStepped := f.findStep(ctx, f.timelines(), at); isStepped {
			return reading.Next.Revision
		}
		for _, t := range f.timelines() {
			until, exact, _ := f.capturedAt(ctx, t[0].Line, at) // without it, the bound is only less exact
			if !exact {
				until = f.highestAt(ctx, t, at)
			}
			if last = cmp.Or(until, last); until == 0 || t[0].Time.Before(at) {
				break
			}
		}
		return last
	})
}

// highestAt returns the highest revision that a line can have had at a time, or 0 if that is unknown.
func (f *Finder) highestAt(ctx context.Context, t catalog.Timeline, at time.Time) int64 {
	i := t.FirstAfter(at.Add(-1)) // also the backup that was taken at this time
	if i == len(t) {
		return 0
	}
	_, after := f.around(ctx, t, at.Add(time.Second-1)) // moments are rounded up
	return min(t[i].Revision, cmp.Or(after, t[i].Revision))
}

// around returns the revisions that the cluster had before and after a time, according to the next backups. They are 0
// if unknown.
func (f *Finder) around(ctx context.Context, t catalog.Timeline, at time.Time) (before, after int64) {
	i := t.FirstAfter(at)
	if i == len(t) {
		return 0, 0
	}
	m, err := t.ReadAround(i, at, f.manifests(ctx))
	if err != nil { // the times of the backups are enough
		return 0, 0
	}
	earlier, later := m.Moments.Around(at)
	return earlier.Revision, later.Revision
}

func (f *Finder) bound(ctx context.Context, text string, afterBackup int64, ofMoment func(time.Time) int64) (
	int64, error,
) {
	ref, err := f.parse(text)
	switch {
	case err != nil, ref.Revision > 0:
		return ref.Revision, err
	case !ref.Moment.IsZero():
		return ofMoment(ref.Moment), nil
	case ref.Name == "":
		return 0, badRef("revision 0: the first one is 1")
	}
	snap, _, err := catalog.Find(f.Lines, f.Snaps, ref.Name, f.Now)
	if err == nil && afterBackup == 0 && !strings.HasPrefix(snap.ID, ref.Name) {
		return f.Captured(ctx, snap.Revision).Reach(snap).Revision, nil
	}
	return snap.Revision + afterBackup, err
}

// After returns the first stored state after the revision that text names, if no backup contains that revision. Keys
// that did not change in between are exact there. earlier is what [Finder.Resolve] has returned for text, or nil. The
// revision is 0 if no later backup can add anything to earlier.
func (f *Finder) After(ctx context.Context, text string, earlier *Point) (revision int64, later Point, err error) {
	timelines := catalog.Timelines(f.Lines, f.Snaps)
	line := slices.IndexFunc(timelines, func(t catalog.Timeline) bool {
		return len(t) > 0 && (earlier == nil || t[0].Line == earlier.Line)
	})
	ref, err := ParseRef(text, f.Now)
	if err != nil || line < 0 || ref.Name != "" {
		return 0, later, err
	}
	t := timelines[line]
	if revision = ref.Revision; !ref.Moment.IsZero() {
		revision, _ = f.around(ctx, t, ref.Moment)
	}
	i := t.FirstWith(revision)
	if i == len(t) || revision < f.firstRevision(t[0].Line) || earlier != nil && revision <= earlier.Revision {
		return 0, later, nil
	}
	src, err := f.backup(ctx, t[i])
	if err != nil {
		return 0, later, fmt.Errorf("look for revision %d: %w", revision, err)
	}
	return revision, src.At(max(revision, src.compacted)), nil
}

// Later returns the first backup in the history of p that is not older than the state that was asked for, if one can be
// read.
func (f *Finder) Later(ctx context.Context, p Point) (later Point, found bool) {
	t := f.timeline(p.Line)
	i := t.FirstWith(p.Until)
	if p.Until == 0 || i == len(t) {
		return later, false
	}
	s, err := f.backup(ctx, t[i])
	if err != nil {
		return later, false
	}
	return s.At(max(p.Until, s.compacted)), true
}

// firstRevision returns the revision at which a line was opened, or 1 if no other history came before it. Lower
// revisions belong to the earlier history, in which the keys may have had other values.
func (f *Finder) firstRevision(line string) int64 {
	if i := slices.IndexFunc(f.Lines, func(l catalog.Line) bool { return l.Line == line }); i >= 0 &&
		(i > 0 || f.Lines[i].Run != "") {
		return max(1, f.Lines[i].FirstRevision)
	}
	return 1
}
