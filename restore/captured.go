package restore

import (
	"context"
	"fmt"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/storage/catalog"
)

// This file has what a restore must consider if changes were captured after its backup.

// capturedFormat is the format of a plan with captured changes. Earlier programs would resume it without them.
const capturedFormat = pointFormat + 1

// listCaptured lists the changes after the last backups of the lines that have recent ones.
func (h *storedHistory) listCaptured(ctx context.Context, repo Repository) {
	current, _ := catalog.Current(h.lines)
	last, after := map[string]int64{}, int64(changes.Newest)
	for _, s := range h.snaps {
		if !s.Failed() && (s.Line == current.Line || h.snaps[len(h.snaps)-1].Time.Sub(s.Time) <= recent) {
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
func (r *restoration) refInstead(ctx context.Context, h *storedHistory, b catalog.Snapshot, src Source) string {
	reach := r.newFinder(h, "").Captured(ctx, b.Revision).Reach(b).Revision
	if b.Line == src.Line {
		reach = min(reach, src.Revision)
	}
	return changes.RefUpTo(b, reach)
}

// mayExceed reports whether the survivor can have changes that a backup and its captured changes lack. If both have the
// same revision, the disk has the later users and leases.
func (s survivor) mayExceed(stored *databaseSource) bool {
	return s.isAheadOf(*stored.from.Manifest) && s.maxRevision() >= stored.from.Last
}

// refuseBroken refuses to choose a state silently if changes can be read behind the gap at which it ends.
func (r *restoration) refuseBroken(src *databaseSource) error {
	if !src.broken.Behind {
		return nil
	}
	return agents.Refusal{
		What: src.broken.Why,
		Risk: "the changes behind the gap are not restored; put the missing object back, or read them with: " +
			r.commandLine("log", fmt.Sprint("--since ", src.Revision+1), "--values"),
		Flag: "--at " + src.ref(),
	}
}

// refuseShrunk refuses to choose captured changes silently that delete most keys of their backup.
func (c comparison) refuseShrunk(installed dbfile.Report) []agents.Refusal {
	m := c.src.from.Manifest
	if c.src.Captured == 0 || !c.choosesState(c.src) || !hasFewKeys(installed.Keys, installed.Index.Leased(), *m) {
		return nil
	}
	return []agents.Refusal{{
		What: fmt.Sprintf("backup %s of %s has %d keys, and %d remain after the captured changes", m.ID, stamp(m.Time),
			m.Keys, installed.Keys),
		Risk: "keys may have been deleted by mistake; the backup alone lacks what was written since, so look for the " +
			"revision before the deletion: " + c.commandLine("log", "--since "+m.ID),
		Flag: "--at " + c.src.ref() + " or --at " + m.ID,
	}}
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
