package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// An storedBackups reads what the stores have of the cluster.
type storedBackups struct {
	*call
	create func(size int64) (*os.File, error) // returns a file without a name

	given        *history.History // see takeHandover
	skipsRecords bool             // a diagnosis needs none
	// listsRecordsAhead makes a diagnosis list all records meanwhile, for the check and the plan of a repair.
	listsRecordsAhead bool
}

// storedHistory is the history of the cluster, with what only a restore adds to it.
type storedHistory struct {
	history.History
	loaded   *history.History // without these additions
	runs     []catalog.Run    // see chooseRecords
	captured archive.Listing  // at least after the last backups of the recent lines
	// proven has the clusters that runs built, by id, with the time of their proof. A killed run has left no record.
	proven map[string]time.Time
	// before is the history of the new cluster's own name, with Elsewhere
	before *storedHistory
}

// loadStores loads the history. An unreachable store is noted in it. If all are unreachable, the choice of a source
// fails later.
func (sb *storedBackups) loadStores(ctx context.Context) (*storedHistory, error) {
	h, err := sb.loadRepository(ctx, sb.backupRepository())
	if err == nil {
		err = sb.addOwnHistory(ctx, h)
	}
	return h, err
}

func (sb *storedBackups) loadRepository(ctx context.Context, repo Repository) (*storedHistory, error) {
	h := &storedHistory{}
	since := sb.Now().Add(-recordsFor)
	var records repository.RecordList
	switch h.loaded, sb.given = sb.given, nil; {
	case h.loaded == nil && sb.listsRecordsAhead:
		h.loaded = history.LoadWithRecords(ctx, repo, time.Time{})
	case h.loaded == nil && sb.skipsRecords:
		h.loaded = history.Load(ctx, repo)
	case h.loaded == nil:
		h.loaded = history.LoadWithRecords(ctx, repo, since)
		records = h.loaded.ListedRecords()
	case !sb.skipsRecords:
		records = h.loaded.Records(ctx, since)
	}
	h.History = *h.loaded
	h.Lines = slices.Clone(h.Lines) // for addJournals
	recent := slices.DeleteFunc(records.Runs(), func(run catalog.Run) bool { return run.Started.Before(since) })

	var unread error
	var requests sync.WaitGroup
	requests.Go(func() { h.runs, unread = records.Read(ctx, chooseRecords(&h.History, recent, sb.Now())) })
	if !sb.isDrill() { // no client has seen revisions in the sandbox
		h.listCaptured(ctx)
	}
	requests.Wait()
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	if !repository.Repeats(unread, h.SnapsErr) {
		h.SnapsErr = errors.Join(h.SnapsErr, unread) // a record can name a backup that is not listed
	}
	return h, nil
}

func (h *storedHistory) describe(ctx context.Context, store string, queue archive.Queue) string {
	s := catalog.Count(len(h.Snaps), "backup")
	if store != "" {
		s += " of store " + store
	}
	if h.Unlisted() != nil {
		s += "; not every store answered, so there may be more: " + history.AdviseUnlisted(h.Unlisted()) +
			", and repeat this command"
	}
	if h.Unlisted() != nil && queue.HasChanges(ctx) {
		s += "\n  keep spool_dir: its queue has captured changes, which a restore adds to their backup from a store"
	}
	return s
}

// highestRevision returns the highest revision that was ever known, and where.
func (h *storedHistory) highestRevision() (rev int64, from string) {
	take := func(r int64, format string, args ...any) {
		if r > rev {
			rev, from = r, fmt.Sprintf(format, args...)
		}
	}
	for _, s := range h.Snaps {
		take(s.Revision, "backup %s", s.ID)
	}
	for _, s := range h.captured.Streams {
		take(s.End().Last, "the captured changes")
	}
	for _, l := range h.Lines {
		take(l.FirstRevision, "line %s", l.Line)
	}
	for _, run := range h.runs {
		if run.Seen != nil {
			take(run.Seen.Revision, "record of run %s", run.ID)
		}
	}
	if h.before != nil {
		if r, where := h.before.highestRevision(); r > rev {
			return r, where
		}
	}
	return rev, from
}

// restoredSince reports whether a restore after a moment opened the cluster with this id.
func (h *storedHistory) restoredSince(after time.Time, clusterID string) bool {
	return h.proven[clusterID].After(after) || slices.ContainsFunc(h.runs, func(run catalog.Run) bool {
		return slices.Contains([]PlanKind{PlanRestore, PlanRollback}, PlanKind(run.Kind)) && run.Seen != nil &&
			run.Seen.ClusterID == clusterID && run.Ended.After(after)
	})
}

// lastServed returns the last moment at which the cluster served, according to the stores. The record of the run that
// took the backup source does not count: it is as old as the backup.
func (h *storedHistory) lastServed(source string) Moment {
	var m Moment
	take := func(t time.Time, format string, args ...any) {
		if t.After(m.Time) {
			m = Moment{Time: t.UTC(), Kind: MomentStored, Basis: fmt.Sprintf(format, args...)}
		}
	}
	imports := h.importLines()
	for _, s := range h.Snaps {
		if !imports[s.Line] {
			take(s.Time, "backup %s", s.ID)
		}
	}
	for _, run := range h.runs {
		if run.Seen != nil && (run.Snapshot != source || run.Kind != backupRun) {
			take(run.Seen.Time, "record of run %s", run.ID)
		}
	}
	return m
}

// findRivals returns the backups that may be of another history than m, although no line shows that.
func (sb *storedBackups) findRivals(ctx context.Context, h *storedHistory, m catalog.Manifest) []catalog.Snapshot {
	return history.UncomparedBackups(ctx, sb.backupRepository(), h.Lines, h.Snaps, m, sb.Now())
}

// findFork returns the evidence that another cluster writes to the stores too, or nil.
func (sb *storedBackups) findFork(ctx context.Context, h *storedHistory) *archive.Fork {
	return sb.newFinder(h, "").Writers(ctx, history.WriterSearch{}).Fork
}

// storedEndOf returns the last revision that the cluster of a disk is known to have stored, or 0. fork can be nil.
func (h *storedHistory) storedEndOf(d history.Disk, fork *archive.Fork) int64 {
	if fork != nil && fork.ClusterID == d.Log.ClusterID {
		return fork.Reached
	}
	return h.endOf(h.lineOf(d))
}

// lineOf returns the newest line with the cluster id of a survivor, or "". An empty restart keeps the id, so its line
// does not count for a survivor that has reached the end of the line before, if that has the higher revisions, or if
// the survivor has stopped before the new line began.
func (h *storedHistory) lineOf(s history.Disk) (line string) {
	reached := map[string]int64{}
	for _, b := range h.Snaps {
		reached[b.Line] = max(reached[b.Line], b.Revision)
	}
	for _, l := range h.Lines {
		hasEnd := line != "" && !s.IsBehind(reached[line])
		stoppedBefore := s.Log.Written.Unix() <= l.Time.Unix() && s.IsBehind(h.endOf(l.Line))
		isBefore := l.Unconfirmed() && hasEnd && (reached[l.Line] < reached[line] || stoppedBefore)
		if l.Source != catalog.LineImport && l.ClusterID == s.Log.ClusterID && !isBefore {
			line = l.Line
		}
	}
	return line
}

// hasEndOf reports whether the last line with the cluster id of a survivor is stored up to its revision.
func (h *storedHistory) hasEndOf(s history.Disk) bool {
	for _, l := range slices.Backward(h.Lines) {
		if l.Source != catalog.LineImport && l.ClusterID == s.Log.ClusterID {
			return h.endOf(l.Line) >= s.Revision
		}
	}
	return true
}

// endOf returns the last stored revision of a line, or 0.
func (h *storedHistory) endOf(line string) int64 {
	end := h.captured.End(line, h.Snaps).Last
	for _, b := range h.Snaps {
		if b.Line == line {
			end = max(end, b.Revision)
		}
	}
	return end
}

// descendsFrom reports whether a backup is of the cluster of a disk, or of a cluster that restores have made from it.
// Only then do their revisions show which is earlier.
func (h *storedHistory) descendsFrom(m catalog.Manifest, s history.Disk) bool {
	id := s.Log.ClusterID // a disk without a readable log has no id
	return id == "" || id == m.ClusterID || slices.Contains(h.ancestry(m.Line), id)
}

// ancestry returns the cluster id of a line, and those of the clusters from which restores have made it.
func (h *storedHistory) ancestry(line string) (ids []string) {
	for _, l := range slices.Backward(h.Lines) {
		if l.Line == line {
			if ids = append(ids, l.ClusterID); l.Run != "" {
				line = l.Parent
			}
		}
	}
	return ids
}

// replacedLast returns ranked disks with those at the end that a restore has left behind on its way to a source, which
// has reached a revision. Their raft logs can be longer than the source's, and are still older.
func (h *storedHistory) replacedLast(disks []history.Disk, src *history.Source, revision int64) []history.Disk {
	var others, replaced []history.Disk
	for _, d := range disks {
		id := d.Log.ClusterID
		if id != src.ClusterID && slices.Contains(h.ancestry(src.Line), id) && d.IsBehind(revision) {
			replaced = append(replaced, d)
		} else {
			others = append(others, d)
		}
	}
	return append(others, replaced...)
}

// newestBackup returns the newest backup in the line of the source or that in the current line, whichever has the
// higher revision, or a zero value. A restore raises the revision, so the clusters that were restored since count.
func (h *storedHistory) newestBackup(src *databaseSource) catalog.Snapshot {
	current, _ := catalog.Current(h.Lines)
	ofSource, _ := catalog.NewestOfLine(h.Snaps, src.Line)
	ofCurrent, _ := catalog.NewestOfLine(h.Snaps, current.Line)
	if ofSource.Revision > ofCurrent.Revision {
		return ofSource
	}
	return ofCurrent
}

// laterHistory returns the id of the newest backup with writes of a history that revisions do not show to be later, or
// "": that of a cluster which was started empty after the current line began, or the current one if it went back, or
// if the source is of a line that no one has confirmed.
func (h *storedHistory) laterHistory(src Source) string {
	line := src.Line
	if src.Kind == history.KindStore {
		line = catalog.HistoryOf(h.Lines, catalog.Snapshot{Line: line, Time: src.Time})
	}
	current, _ := catalog.Current(h.Lines)
	isUnconfirmed := slices.ContainsFunc(h.Lines, func(l catalog.Line) bool { return l.Line == line && l.Unconfirmed() })
	var last catalog.Snapshot
	for _, s := range h.Snaps {
		if s.Line != line && h.captured.Reach(s).Revision > 1 && isNewer(s, last) &&
			slices.ContainsFunc(h.Lines, func(l catalog.Line) bool {
				wentBack := l.Line == current.Line && l.Run == "" && s.Revision <= src.Revision &&
					src.Kind == history.KindStore && !s.Time.Before(src.Time)
				return l.Line == s.Line && (wentBack || isUnconfirmed && l.Line == current.Line ||
					l.Empty && l.Unconfirmed() && l.Time.After(current.Time))
			}) {
			last = s
		}
	}
	return last.ID
}

// dateByBackup gives a survivor that may lack writes the time of the last backup that it contains, or no time. Its
// files do not show since when it lacks them, because every start of etcd writes to these.
func (h *storedHistory) dateByBackup(plan *Plan, revision int64) {
	s := &plan.Source
	var last catalog.Snapshot
	for _, b := range h.Snaps {
		if b.Line == s.Line && b.Revision <= revision && isNewer(b, last) && !plan.Effect.Forked {
			last = b
		}
	}
	if reach := h.captured.Reach(last); reach.Revision > last.Revision && reach.Revision <= revision {
		s.Time = reach.Time
		s.addBackground("the disk has all captured changes, but may lack later writes")
	} else if s.Time = last.Time; last.ID != "" {
		s.addNote("the disk is at least as new as backup " + last.ID + ", but may lack later writes")
	}
}

// importLines returns the lines of imports.
func (h *storedHistory) importLines() map[string]bool {
	imports := map[string]bool{}
	for _, l := range h.Lines {
		imports[l.Line] = l.Source == catalog.LineImport
	}
	return imports
}

// backupsIn returns the backups in a store, or all of them if store is empty.
func (h *storedHistory) backupsIn(store string) []catalog.Snapshot {
	if store == "" {
		return h.Snaps
	}
	snaps := slices.DeleteFunc(slices.Clone(h.Snaps), func(s catalog.Snapshot) bool {
		return !slices.Contains(s.Stores, store)
	})
	for i := range snaps {
		snaps[i] = snaps[i].In(store)
	}
	return snaps
}

// addJournals adds which clusters our runs built. A run that was killed after the start has not opened its line: the
// next backup did, and did not know the cluster.
func (h *storedHistory) addJournals(states map[string]hostapi.State) {
	h.proven = map[string]time.Time{}
	for _, s := range states {
		plan := planOf(s.Journal)
		if plan.Prepared == nil {
			continue
		}
		if proof := plan.step(StepProve); proof != nil && !proof.Done.IsZero() {
			h.proven[plan.Prepared.ClusterID] = proof.Done
		}
		for i := range h.Lines {
			if l := &h.Lines[i]; l.Run == "" && l.ClusterID == plan.Prepared.ClusterID {
				l.Run = s.Journal.Run
			}
		}
	}
}

// compareHistory compares the cluster that serves with its backups.
func (fl *fleet) compareHistory(ctx context.Context, h *history.History, o *observation) history.Continuity {
	if len(o.healthy) == 0 || fl.Elsewhere != nil {
		return history.Continuity{}
	}
	c, err := fl.Connect(o.healthy)
	if err != nil {
		return history.Continuity{Unknown: true}
	}
	defer func() { _ = c.Close() }() // only reads
	return h.RelateRunning(ctx, history.Running{Client: c, Statuses: o.statuses}, fl.Now())
}

// findReplacedBy returns the ids of the clusters that the run of a journal has replaced, if its member is still of the
// cluster that the run has built. A cluster that a person has accepted since does not count. The journal can be nil.
func (h *storedHistory) findReplacedBy(j *hostapi.Journal, clusterID string) (ids []string) {
	plan := planOf(j)
	if plan.Prepared == nil || plan.Prepared.ClusterID != clusterID || !plan.proven() {
		return nil
	}
	current, _ := catalog.Current(h.Lines)
	for _, old := range plan.Disks {
		isAccepted := current.Accepted && current.ClusterID == old.ClusterID
		if old.ClusterID != "" && old.ClusterID != clusterID && !isAccepted {
			ids = append(ids, old.ClusterID)
		}
	}
	return ids
}

// haveDiverged reports whether the members that serve are known to have different data.
func (fl *fleet) haveDiverged(ctx context.Context, o *observation) bool {
	c, err := fl.Connect(o.healthy)
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }() // only reads
	return c.CompareData(ctx, o.statuses).What != ""
}

// The rest of this file has what a restore must consider if changes were captured after its backup.

// listCaptured lists the changes after the last backups of the lines that have recent ones.
func (h *storedHistory) listCaptured(ctx context.Context) {
	current, _ := catalog.Current(h.Lines)
	last, after := map[string]int64{}, int64(archive.NewestRevision)
	for _, s := range h.Snaps {
		if !s.Failed() && (s.Line == current.Line || h.Snaps[len(h.Snaps)-1].Time.Sub(s.Time) <= decide.Recent) {
			last[s.Line] = s.Revision
		}
	}
	for _, revision := range last {
		after = min(after, revision)
	}
	h.captured = h.Captured(ctx, after)
}

// lastSeenAt returns the last time at which the cluster is known to have had no more than a point.
func (h *storedHistory) lastSeenAt(p history.Point) time.Time {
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
		return archive.RefOn(s.ID, s.Revision, s.Branch)
	}
	return s.ID
}

// refInstead returns how a person names a backup with its captured changes, as a replacement for src. In the line of
// src they end at its revision, because later ones can be the mistake that the restore undoes.
func (sb *storedBackups) refInstead(ctx context.Context, h *storedHistory, b catalog.Snapshot, src Source) string {
	reach := sb.newFinder(h, "").Captured(ctx, b.Revision).Reach(b).Revision
	if b.Line == src.Line {
		reach = min(reach, src.Revision)
	}
	return archive.RefUpTo(b, reach)
}

// withReadableChanges returns a backup with its captured changes, as far as a restore can read them. The listing alone
// does not show a damaged object.
func (sb *storedBackups) withReadableChanges(ctx context.Context, h *storedHistory, b history.Backup,
	listed catalog.Snapshot) history.Backup {
	f := sb.newFinder(h, "")
	defer f.Close()
	reach := f.Captured(ctx, b.Revision).Reach(listed)
	if reach.Revision > b.Revision {
		// A refusal comes with the last good revision.
		if p, _ := f.Resolve(ctx, history.Request{At: archive.RefAt(b.ID, reach.Revision), Replaces: true}); p.Source != nil {
			reach.Revision = p.Revision
		}
	}
	return withChanges(b, reach)
}

// withChanges returns a backup with the captured changes up to a revision.
func withChanges(b history.Backup, reach catalog.Moment) history.Backup {
	b.Captured, b.CapturedAt = max(0, reach.Revision-b.Revision), reach.Time
	return b
}

// listedBackup returns what the listing of a store shows of a backup.
func listedBackup(s catalog.Snapshot) history.Backup {
	return history.Backup{ID: s.ID, Line: s.Line, Time: s.Time, Revision: s.Revision}
}
