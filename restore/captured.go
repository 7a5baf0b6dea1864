package restore

import (
	"context"
	"fmt"
	"time"

	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/storage/catalog"
)

// This file has what a restore must consider if changes were captured after its backup.

// listCaptured lists the changes after the last backups of the lines that have recent ones.
func (h *storedHistory) listCaptured(ctx context.Context, repo Repository) {
	current, _ := catalog.Current(h.lines)
	last, after := map[string]int64{}, int64(changes.Newest)
	for _, s := range h.snaps {
		if !s.Failed() && (s.Line == current.Line || h.snaps[len(h.snaps)-1].Time.Sub(s.Time) <= decide.Recent) {
			last[s.Line] = s.Revision
		}
	}
	for _, revision := range last {
		after = min(after, revision)
	}
	h.captured = (&state.Finder{Backups: repo, Lines: h.lines, Snaps: h.snaps, Unlisted: h.err}).Captured(ctx, after)
}

// lastSeenAt returns the last time at which the cluster is known to have had no more than a point.
func (h *storedHistory) lastSeenAt(p state.Point) time.Time {
	for _, run := range h.runs {
		if s := run.Seen; s != nil && s.Line == p.Line && s.Revision == p.Revision && s.Time.After(p.Time) {
			p.Time = s.Time
		}
	}
	return p.Time
}

// ref returns how a person names a whole backup with its captured changes.
func (s Source) ref() string {
	if s.Captured > 0 {
		return changes.RefAt(s.ID, s.Revision)
	}
	return s.ID
}

// refInstead returns how a person names a backup with its captured changes, as a replacement for src. In the line of
// src they end at its revision, because later ones can be the mistake that the restore undoes.
func (ar *archive) refInstead(ctx context.Context, h *storedHistory, b catalog.Snapshot, src Source) string {
	reach := ar.newFinder(h, "").Captured(ctx, b.Revision).Reach(b).Revision
	if b.Line == src.Line {
		reach = min(reach, src.Revision)
	}
	return changes.RefUpTo(b, reach)
}

// findLaterChanges describes the captured changes after a revision, or returns "".
func (c comparison) findLaterChanges(revision int64) string {
	h := c.history
	last := h.newestBackup(c.src)
	if end := h.captured.End(last.Line, h.snaps); end.Last > max(revision, last.Revision) {
		return fmt.Sprintf("what was captured up to revision %d of %s", end.Last, stamp(end.Time))
	}
	return ""
}

// withReadableChanges returns a backup with its captured changes, as far as a restore can read them. The listing alone
// does not show a damaged object.
func (ar *archive) withReadableChanges(ctx context.Context, h *storedHistory, b lineage.Backup,
	listed catalog.Snapshot) lineage.Backup {
	f := ar.newFinder(h, "")
	defer f.Close()
	reach := f.Captured(ctx, b.Revision).Reach(listed)
	if reach.Revision > b.Revision {
		// A refusal comes with the last good revision.
		if p, _ := f.Resolve(ctx, state.Request{At: changes.RefAt(b.ID, reach.Revision), Replaces: true}); p.Source != nil {
			reach.Revision = p.Revision
		}
	}
	return withChanges(b, reach)
}
