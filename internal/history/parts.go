package history

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// Part is a part of the history: all changes from revision First to revision Last. Without a backup, they are lost.
type Part struct {
	Backup      catalog.Snapshot
	Manifest    catalog.Manifest
	First, Last int64
	// NextLine is the line that begins after a gap. If a restore opened it, most of these revisions were never written.
	NextLine string

	timeline catalog.Timeline
}

// IsGap reports whether no backup contains the changes.
func (p Part) IsGap() bool { return p.Backup.ID == "" }

// Written returns the times between which a revision of the part was written. They are zero if unknown.
func (p Part) Written(revision int64) (after, before time.Time) {
	after, before = p.Manifest.Moments.Written(revision)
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
// means everything that the backup with the last revision contains, and last 0 the newest revision. Changes before the
// current line are in backups of earlier lines.
func (b *Backups) Parts(ctx context.Context, first, last int64) ([]Part, error) {
	if len(b.timelines) == 0 {
		return nil, fmt.Errorf("%w: there is no good backup", catalog.ErrNothingToRestore)
	}
	if last == 0 {
		last = newest(b.timelines[0])
	}
	var parts []Part // the newest first
	next := ""
	for i, t := range b.timelines {
		if end := newest(t); last > end {
			if i > 0 { // after the newest backup of the current line, there is nothing
				parts = append(parts, Part{First: max(first, end+1), Last: last, NextLine: next})
			}
			last = end
		}
		found, rest, err := b.partsOf(ctx, t, first, last)
		if err != nil {
			return nil, err
		}
		parts = append(parts, found...)
		if last = rest; last < max(1, first) || first == 0 && len(parts) > 0 {
			break
		}
		next = t[0].Line
	}
	if first > 0 && last >= first {
		parts = append(parts, Part{First: first, Last: last})
	}
	slices.Reverse(parts)
	return parts, nil
}

func newest(t catalog.Timeline) int64 { return t[len(t)-1].Revision }

// partsOf returns the parts in one line, the newest first. rest is the last revision before the history of the line's
// first backup, or less than first.
func (b *Backups) partsOf(ctx context.Context, t catalog.Timeline, first, last int64) (parts []Part, rest int64,
	err error) {
	for last >= max(1, first) {
		i := t.FirstWith(last)
		m, err := b.repo.Manifest(ctx, t[i])
		if err != nil {
			return nil, 0, err
		}
		start := max(1, m.CompactRevision+1)
		switch {
		case start <= last:
			parts = append(parts, Part{Backup: t[i], Manifest: m, First: max(first, start), Last: last, timeline: t})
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

// FirstChange returns the first revision that can have been written after what ref names, and LastChange the last one
// that can have been written before it. For a revision, both are this revision.
func (b *Backups) FirstChange(ctx context.Context, ref string) (int64, error) {
	return b.bound(ctx, ref, 1, func(at time.Time) int64 {
		for _, t := range b.timelines {
			i := t.FirstAfter(at)
			before, _ := b.around(ctx, t, at)
			if i > 0 {
				before = max(before, t[i-1].Revision)
			}
			if before > 0 {
				return before + 1
			}
		}
		return 1
	})
}

// LastChange is described at FirstChange. It returns 0 if the moment is after the last backup.
func (b *Backups) LastChange(ctx context.Context, ref string) (int64, error) {
	return b.bound(ctx, ref, 0, func(at time.Time) (last int64) {
		for _, t := range b.timelines {
			i := t.FirstAfter(at.Add(-1)) // also the one that was taken at this time
			if i == len(t) {
				return last
			}
			last = t[i].Revision
			if _, after := b.around(ctx, t, at); after > 0 {
				last = min(last, after)
			}
			if i > 0 {
				return last
			}
		}
		return last
	})
}

// around returns the revisions that the cluster had before and after a time, according to the next backups. They are 0
// if unknown.
func (b *Backups) around(ctx context.Context, t catalog.Timeline, at time.Time) (before, after int64) {
	i := t.FirstAfter(at)
	if i == len(t) {
		return 0, 0
	}
	m, err := t.ReadAround(i, at, func(s catalog.Snapshot) (catalog.Manifest, error) { return b.repo.Manifest(ctx, s) })
	if err != nil { // the times of the backups are enough
		return 0, 0
	}
	earlier, later := m.Moments.Around(at)
	return earlier.Revision, later.Revision
}

func (b *Backups) bound(ctx context.Context, ref string, afterBackup int64, ofMoment func(time.Time) int64) (int64,
	error) {
	if strings.Trim(ref, "0123456789") == "" {
		revision, err := strconv.ParseInt(ref, 10, 64)
		if err != nil || revision == 0 {
			return 0, fmt.Errorf("%w: revision %s", catalog.ErrReference, ref)
		}
		return revision, nil
	}
	if at, err := catalog.ParseMoment(ref, b.now); err == nil {
		return ofMoment(at), nil
	}
	snap, _, err := b.repo.Find(ctx, ref, b.now)
	if err != nil {
		return 0, err
	}
	return snap.Revision + afterBackup, nil
}
