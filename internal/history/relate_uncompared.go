package history

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage/catalog"
)

// A gap is the time between two backups that were compared with each other.
type gap = [2]time.Time

const (
	maxGaps  = 24 // of each kind
	blindFor = 30 * 24 * time.Hour
)

func isIn(g gap, t time.Time) bool { return t.After(g[0]) && t.Before(g[1]) }

// within returns what is left of a gap when a backup in it is compared: what that has missed, and the time since.
func within(g gap, compared time.Time, missed []gap) (parts []gap) {
	for _, part := range append(slices.Clone(missed), gap{compared, g[1]}) {
		if part[0].Before(g[0]) {
			part[0] = g[0]
		}
		if part[1].After(part[0]) {
			parts = append(parts, part)
		}
	}
	return parts
}

// Manifests reads manifests, and has the captured changes between their backups.
type Manifests interface {
	Manifest(ctx context.Context, snap catalog.Snapshot) (catalog.Manifest, error)
	Changes() *archive.Archive
}

// UncomparedBackups returns the good backups that may be of another history than m, although no line shows that, the
// newest first. Their store was unreachable when m, a backup before m or another such backup was taken, and they have
// not been compared since. The newest backup of the line counts too if its revision is lower, because the cluster went
// back while m was unreachable. A backup from which captured changes lead to m does not count, nor does one that
// only a step of the clock has dated into a gap.
func UncomparedBackups(ctx context.Context, stored Manifests, lines []catalog.Line, snaps []catalog.Snapshot,
	m catalog.Manifest, now time.Time) (found []catalog.Snapshot) {
	gaps, snaps := gapsOf(m), slices.Clone(snaps)
	catalog.Mark(snaps, lines)
	slices.SortStableFunc(snaps, func(a, b catalog.Snapshot) int {
		return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Revision, a.Revision))
	})
	newest := slices.IndexFunc(snaps, func(s catalog.Snapshot) bool { // one from the future only shows a wrong clock
		return s.Line == m.Line && !s.Failed() && !s.Time.After(now)
	})
	chosen := slices.ContainsFunc(lines, func(l catalog.Line) bool { return l.Line == m.Line && l.Accepted })
	steps := clockSteps{stored, snaps, map[string][]gap{}}
	for i, s := range snaps {
		if s.ID == m.ID || s.Failed() || s.Line == m.Line && beginsAt(gaps, s.Time) {
			continue
		}
		if i == newest && s.Time.After(m.Time) && s.Revision < m.Revision && !steps.wasAhead(ctx, s) {
			gaps = append(gaps, gap{m.Time, s.Time.Add(time.Second)})
		}
		hides := func(g gap) bool { // who accepts a line decides against the others
			return isIn(g, s.Time) && (s.Line == m.Line || g[0].IsZero() && !s.Imported && !chosen) &&
				!steps.precedes(ctx, s, g)
		}
		if !slices.ContainsFunc(gaps, hides) || steps.wasAhead(ctx, s) {
			continue
		}
		own, err := stored.Manifest(ctx, s)
		if !slices.ContainsFunc(gaps, func(g gap) bool { return !endsAt(gapsOf(own), g[1]) && hides(g) }) {
			continue // it has inherited these gaps, so it follows them
		}
		if err != nil || own.ClusterID != m.ClusterID || !shareStream(ctx, stored.Changes(), s, m) {
			found = append(found, s)
		}
		if err == nil { // else it may have missed every earlier one
			gaps = closeGaps(gaps, s.Time, gapsOf(own))
		}
	}
	return found
}

// beginsAt reports whether one of the gaps begins at a time. Then the backup of this time was compared.
func beginsAt(gaps []gap, t time.Time) bool {
	return slices.ContainsFunc(gaps, func(g gap) bool { return g[0].Equal(t) })
}

func endsAt(gaps []gap, t time.Time) bool {
	return slices.ContainsFunc(gaps, func(g gap) bool { return g[1].Equal(t) })
}

func gapsOf(m catalog.Manifest) []gap { return slices.Concat(m.Gaps, m.BlindGaps) }

// clockSteps finds the backups whose times are out of order because a clock has stepped back. A cluster that went back
// leaves the same listing. But only after a step does a manifest know of a later time than its own.
type clockSteps struct {
	stored Manifests
	snaps  []catalog.Snapshot // the latest time first
	gaps   map[string][]gap   // by the IDs of the backups whose manifests were read
}

// gapsOf returns no gaps for a manifest that cannot be read.
func (c clockSteps) gapsOf(ctx context.Context, b catalog.Snapshot) []gap {
	if _, isRead := c.gaps[b.ID]; !isRead {
		m, _ := c.stored.Manifest(ctx, b)
		c.gaps[b.ID] = gapsOf(m)
	}
	return c.gaps[b.ID]
}

// precedes reports whether s is from before the backup that begins a gap, although its time is later.
func (c clockSteps) precedes(ctx context.Context, s catalog.Snapshot, g gap) bool {
	byTime := func(b catalog.Snapshot, t time.Time) int { return t.Compare(b.Time) }
	i, _ := slices.BinarySearchFunc(c.snaps, g[0], byTime)
	for _, b := range c.snaps[i:] {
		if !b.Time.Equal(g[0]) {
			break
		}
		reaches := func(known gap) bool { // a gap ends a little before the time of its backup
			return !known[0].Before(s.Time) || known[1].After(b.Time) && !catalog.IsFuture(s.Time, known[1])
		}
		if b.Line == s.Line && b.Revision >= s.Revision && b.SharesStore(s) &&
			slices.ContainsFunc(c.gapsOf(ctx, b), reaches) {
			return true
		}
	}
	return false
}

// wasAhead reports whether s was compared by the next backup with a higher revision and an earlier time.
func (c clockSteps) wasAhead(ctx context.Context, s catalog.Snapshot) bool {
	var next catalog.Snapshot
	for _, b := range c.snaps {
		isSetBack := b.Line == s.Line && b.Revision > s.Revision && b.Time.Before(s.Time)
		if isSetBack && b.SharesStore(s) && (next.ID == "" || b.Revision <= next.Revision) {
			next = b
		}
	}
	return next.ID != "" && beginsAt(c.gapsOf(ctx, next), s.Time)
}

// shareStream reports whether one stream of captured changes leads from an earlier backup of the cluster to m.
func shareStream(ctx context.Context, captured *archive.Archive, earlier catalog.Snapshot, m catalog.Manifest) bool {
	if earlier.Line != m.Line || earlier.Revision > m.Revision {
		return false
	}
	later, line := m.Snapshot(), catalog.Line{Line: m.Line, ClusterID: m.ClusterID, Source: catalog.LineLive}
	listed := captured.List(ctx, []catalog.Line{line}, earlier.Revision-1)
	return slices.ContainsFunc(listed.Streams, func(s *archive.Stream) bool {
		// The stream of an idle cluster ends before its last backup, at the same revision.
		isIdle := s.End().Last == later.Revision && !later.Time.After(earlier.Modified)
		lasts := listed.MayInclude(s, earlier) && (listed.Includes(s, later) || isIdle)
		isUnbroken := s.Reach(catalog.Moment{Revision: earlier.Revision}).Revision >= later.Revision
		return lasts && isUnbroken && !isBehind(earlier, s) && !isBehind(later, s)
	})
}

// isBehind reports whether a backup lacks revisions that a stream had received before it was taken.
func isBehind(b catalog.Snapshot, s *archive.Stream) bool {
	return slices.ContainsFunc(s.Objects, func(o archive.Object) bool {
		return o.Last > b.Revision && o.Time.Before(b.Time)
	})
}

// closeGaps returns what is left of gaps when the backup of a time is compared. missed are its own gaps.
func closeGaps(gaps []gap, compared time.Time, missed []gap) (open []gap) {
	for _, g := range gaps {
		parts := []gap{g}
		if isIn(g, compared) {
			parts = within(g, compared, missed)
		}
		for _, part := range parts {
			if !slices.Contains(open, part) {
				open = append(open, part)
			}
		}
	}
	return open
}

// Gaps are those of a [catalog.Manifest].
type Gaps struct{ Last, Blind []gap }

// Inherit adds the gaps of the backup before. compared is the one of its [UncomparedBackups] that is compared now, or
// zero.
func (own *Gaps) Inherit(before, compared catalog.Manifest) {
	reached := before.Time
	for _, g := range own.Last {
		if g[1].Before(reached) { // the clock of the backup before may have been ahead
			reached = g[1]
		}
	}
	open := func(gaps, missed []gap) []gap {
		gaps = slices.DeleteFunc(slices.Clone(gaps), func(g gap) bool { return reached.Sub(g[1]) > blindFor })
		return closeGaps(gaps, compared.Time, missed)
	}
	last := open(slices.Concat(before.Gaps, own.Last), compared.Gaps)
	blind := open(slices.Concat(before.BlindGaps, own.Blind), compared.BlindGaps)
	own.Last, own.Blind = last[max(0, len(last)-maxGaps):], blind[:min(len(blind), maxGaps)] // an outage's first matters
}
