package repository

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// maxRecords is the number of records that are read for the highest revision. Each contains the highest one of its run,
// so one record is enough; the others are for runs that did not reach the cluster.
const maxRecords = 100

// Lines returns the lines of all stores, oldest first. The error is about lines that could not be read; the others are
// valid. If the credentials may not read a line (storage.ErrDenied), it has only an id and a time, which are in its
// key.
func (r *Repository) Lines(ctx context.Context) ([]catalog.Line, error) {
	found := make([]map[string]catalog.Line, len(r.stores))
	accepted, archived := make([][]string, len(r.stores)), make([][]catalog.Line, len(r.stores))
	err := r.each(r.stores, func(i int, s Named) error {
		found[i] = map[string]catalog.Line{}
		var objects []storage.Object
		for o, err := range listInForce(ctx, s.Store, catalog.LinesPrefix, "") {
			if err != nil {
				return err
			}
			if id, ok := catalog.ParseAcceptanceKey(o.Key); ok {
				accepted[i] = append(accepted[i], id)
			} else if _, _, ok := catalog.ParseLineKey(o.Key); ok {
				objects = append(objects, o)
			}
		}
		texts, unread := make([][]byte, len(objects)), make([]error, len(objects))
		readAtOnce(len(objects), func(n int) { texts[n], unread[n] = get(ctx, s.Store, objects[n].Key) })

		var bad []error
		for n, o := range objects {
			id, t, _ := catalog.ParseLineKey(o.Key)
			if _, again := found[i][id]; again { // two backups may have opened it at once
				continue
			}
			l, b, err := catalog.Line{Line: id, Time: t}, texts[n], unread[n]
			if errors.Is(err, storage.ErrArchived) {
				if l, err = r.deduceArchivedLine(ctx, s, l); err == nil {
					archived[i] = append(archived[i], l)
					continue
				}
			}
			damaged := errors.Is(err, errNotSmall)
			if err == nil {
				l, err = catalog.ParseLine(o.Key, b)
				damaged = err != nil
			}
			if damaged && o.History != nil && o.History.Hidden { // a person has moved it away
				continue
			} else if damaged {
				err = fmt.Errorf("%w (put the object back from another store or version, or move it away)", err)
			}
			if err != nil && !errors.Is(err, storage.ErrDenied) {
				bad = append(bad, err)
				continue
			}
			found[i][id] = l
		}
		return errors.Join(bad...)
	})
	if err != nil {
		err = r.listingError("lines", err)
	}
	all := map[string]catalog.Line{}
	for _, lines := range found {
		for id, l := range lines {
			if known, seen := all[id]; !seen || known.ClusterID == "" {
				all[id] = l
			}
		}
	}
	for _, l := range slices.Concat(archived...) {
		if all[l.Line].Source == "" {
			all[l.Line] = l
		}
	}

	// The search for lost lines costs a listing of the backups, so it is made only if no known line can be current.
	acceptedIDs := slices.Concat(accepted...)
	_, hasCurrent := catalog.Current(collectLines(all, acceptedIDs))
	if !hasCurrent {
		r.addLostLines(ctx, all, err)
	}

	lines := collectLines(all, acceptedIDs)
	doubtSecondBeginning(lines)
	return lines, err
}

// collectLines returns the known lines in their order, with the accepted ones marked.
func collectLines(known map[string]catalog.Line, accepted []string) (lines []catalog.Line) {
	for id, l := range known {
		if slices.Contains(accepted, id) {
			l.Accepted = true
		}
		lines = append(lines, l)
	}

	catalog.SortLines(lines)
	return lines
}

// doubtSecondBeginning makes a line unconfirmed that was opened as the first one, although there are earlier ones and
// none has its cluster id. These were out of sight, so its cluster was compared with nothing. Until it is accepted, the
// same holds for the lines that follow from it. lines must be sorted.
func doubtSecondBeginning(lines []catalog.Line) {
	ids, doubted, last := map[string]bool{}, map[string]bool{}, ""
	for i, l := range lines {
		if l.ClusterID == "" {
			continue
		}
		isNew := l.Source == catalog.LineLive && l.Parent == "" && !ids[l.ClusterID]
		if doubted[l.Parent] || isNew && (doubted[last] || l.ParentKnown && last != "") {
			lines[i].Empty, doubted[l.Line] = true, !l.Accepted
		}
		ids[l.ClusterID], last = true, l.Line
	}
}

// OpenLine writes the object of a new line to every store. A store that has it keeps it. An error names the stores that
// failed; it is [ErrNoStore] if all did. [Repository.Copy] copies the line with a backup.
func (r *Repository) OpenLine(ctx context.Context, l catalog.Line) error {
	if err := l.Check(catalog.LineKey(l)); err != nil {
		return err
	}
	if err := r.putAll(ctx, catalog.LineKey(l), l, putOnce); err != nil {
		return fmt.Errorf("opening line %s: %w", l.Line, err)
	}
	return nil
}

// AcceptLine records in every store that a person confirmed the line as a history of this cluster. An error names the
// stores that failed; it is [ErrNoStore] if all did.
func (r *Repository) AcceptLine(ctx context.Context, l catalog.Line) error {
	if err := r.putAll(ctx, catalog.AcceptanceKey(l), r.acceptance(l), putInForce); err != nil {
		return fmt.Errorf("accepting line %s: %w", l.Line, err)
	}
	return nil
}

// acceptance returns the contents of the object that confirms a line.
func (r *Repository) acceptance(l catalog.Line) map[string]string {
	return map[string]string{"line": l.Line, "cluster": r.cluster}
}

// WithdrawLine ends the confirmation of a line in every store. It is no error if there is none. An error names the
// stores that failed; the line stays confirmed as long as one store has the confirmation.
func (r *Repository) WithdrawLine(ctx context.Context, l catalog.Line) error {
	err := r.each(r.stores, func(_ int, s Named) error {
		for o, err := range listInForce(ctx, s.Store, catalog.LinesPrefix, "") { // two backups may have opened it at once
			if id, ok := catalog.ParseAcceptanceKey(o.Key); ok && id == l.Line {
				err = end(ctx, s.Store, o.Key)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("withdrawing the confirmation of line %s: %w", l.Line, err)
	}
	return nil
}

// newest returns the highest known revision and raft term of each line, except imports. They come from the newest
// backup and the later records of runs. Raft terms are in manifests, so newest reads one for each line for which
// matters returns true. The error is about what could not be read; the rest is valid.
func (r *Repository) newest(ctx context.Context, lines []catalog.Line, snaps []catalog.Snapshot,
	matters func(catalog.Line) bool) (newest map[string]catalog.Seen, unknown error) {
	newest = map[string]catalog.Seen{}
	last := map[string]catalog.Snapshot{}
	for _, s := range snaps {
		if s.Revision >= last[s.Line].Revision {
			last[s.Line] = s
		}
		seen := newest[s.Line]
		newest[s.Line] = seen.Higher(catalog.Seen{Line: s.Line, Revision: s.Revision, Time: s.Time})
	}
	var since time.Time
	for _, l := range lines {
		if l.Source == catalog.LineImport {
			delete(newest, l.Line)
			continue
		}
		seen, ok := newest[l.Line]
		if !ok {
			continue
		}
		seen.ClusterID = l.ClusterID
		if matters(l) {
			m, err := r.Manifest(ctx, last[l.Line])
			seen.RaftTerm = m.RaftTerm
			if err != nil {
				unknown = errors.Join(unknown, fmt.Errorf("the raft term of line %s is unknown: %w", l.Line, err))
			}
		}
		newest[l.Line] = seen
		if since.IsZero() || seen.Time.After(since) {
			since = seen.Time
		}
	}
	runs, err := r.readRevisions(ctx, since, slices.DeleteFunc(slices.Clone(lines), func(l catalog.Line) bool {
		return !matters(l)
	}))
	unknown = errors.Join(unknown, err)
	imports := map[string]bool{}
	for _, l := range lines {
		imports[l.Line] = l.Source == catalog.LineImport
	}
	for _, run := range runs {
		if run.Seen != nil && run.Seen.Line != "" && !imports[run.Seen.Line] {
			newest[run.Seen.Line] = newest[run.Seen.Line].Higher(*run.Seen)
		}
	}
	return newest, unknown
}

// readRevisions returns the records since a time that can have the highest revision of the candidate lines.
//
// serve records an observation each hour, with the line that [Repository.Continue] returns after the earlier ones. So
// if the last observation is of the only candidate, no earlier one is higher.
func (r *Repository) readRevisions(ctx context.Context, since time.Time, candidates []catalog.Line) (
	[]catalog.Run, error) {
	listed := r.ListRecords(ctx, since)
	all := slices.DeleteFunc(listed.Runs(), func(run catalog.Run) bool {
		return run.Kind == "expire" || run.Kind == "verify" // they do not ask the cluster
	})
	all = all[max(0, len(all)-maxRecords):]

	isObservation := func(run catalog.Run) bool { return run.Kind == catalog.WatchRecords }
	var last []catalog.Run
	for _, run := range slices.Backward(all) {
		if !isObservation(run) || !slices.ContainsFunc(last, isObservation) {
			last = append(last, run)
		}
	}
	if len(candidates) == 1 && len(last) < len(all) {
		runs, err := listed.Read(ctx, last)
		isOfCandidate := func(run catalog.Run) bool {
			return isObservation(run) && run.Seen != nil && run.Seen.Line == candidates[0].Line
		}
		if err == nil && slices.ContainsFunc(runs, isOfCandidate) {
			return runs, nil
		}
	}
	return listed.Read(ctx, all)
}

// isAnswered reports whether at least one store answered, if err is the error of a request to all stores. A new
// cluster has nothing in a store that works, and must be backed up there although another store was never reachable.
func (r *Repository) isAnswered(err error) bool {
	silent := map[string]bool{}
	for _, e := range StoreErrors(err) {
		silent[e.Store] = true
	}
	return err == nil || len(silent) > 0 && len(silent) < len(r.stores)
}

// Continue returns the line for a backup of the observed cluster, by the rules of [catalog.Continue]. If opened is
// true, the line is new and complete, but exists only after [Repository.OpenLine].
//
// A backup must not fail because something cannot be read. If a store does not answer, or credentials may not read,
// Continue decides with what is known, at least with the revisions in a listing. An alert reports this, unless another
// store answered completely, because each store has every line. There is an error only if no store can be listed, or if
// the lines are hidden.
func (r *Repository) Continue(ctx context.Context, observed catalog.Seen) (line catalog.Line, opened bool,
	alerts []string, err error) {
	lines, lineErr := r.Lines(ctx)
	snaps, snapErr := r.Snapshots(ctx)
	return r.ContinueListed(ctx, observed, lines, lineErr, snaps, snapErr)
}

// ContinueListed is [Repository.Continue] with the results of [Repository.Lines] and [Repository.Snapshots].
func (r *Repository) ContinueListed(ctx context.Context, observed catalog.Seen, lines []catalog.Line, lineErr error,
	snaps []catalog.Snapshot, snapErr error) (line catalog.Line, opened bool, alerts []string, err error) {
	if len(lines) == 0 && !r.isAnswered(lineErr) || len(snaps) == 0 && !r.isAnswered(snapErr) {
		return catalog.Line{}, false, nil, errors.Join(lineErr, snapErr)
	}
	if catalog.LacksStoredLines(lines, snaps) { // a new line would be hidden, too
		if err := r.each(r.stores, func(_ int, s Named) error {
			return refuseHiddenDirectory(ctx, s.Store, catalog.LinesPrefix)
		}); err != nil {
			return catalog.Line{}, false, nil, err
		}
	}
	lines, unread := slices.Clone(lines), false
	for i := range lines {
		if lines[i].Source == "" {
			lines[i].ClusterID, unread = observed.ClusterID, true
		}
	}
	newest, err := r.newest(ctx, lines, snaps, func(l catalog.Line) bool { return l.ClusterID == observed.ClusterID })
	if ctx.Err() != nil {
		return catalog.Line{}, false, nil, context.Cause(ctx)
	}
	if unread {
		alerts = append(alerts, "the credentials may not read the objects under "+catalog.LinesPrefix+
			": another cluster under this name goes unnoticed as long as its revision is higher; allow reading them")
	} else if partial := errors.Join(lineErr, snapErr, err); partial != nil {
		silent := map[string]bool{}
		for _, e := range StoreErrors(partial) {
			silent[e.Store] = true
		}
		if len(silent) == 0 || len(silent) == len(r.stores) {
			alerts = append(alerts, "the line was chosen by what could be read: "+partial.Error())
		} else if err != nil && !Repeats(err, lineErr, snapErr) { // the caller reports the errors of its listings
			r.log.Warn("not all stores could be read to find the history of the cluster",
				"stores", slices.Sorted(maps.Keys(silent)))
		}
	}
	id, open, more := catalog.Continue(lines, newest, observed)
	alerts = append(alerts, more...)
	if open != nil {
		open.Cluster = r.cluster
		return *open, true, alerts, nil
	}
	i := slices.IndexFunc(lines, func(l catalog.Line) bool { return l.Line == id })
	return lines[i], false, alerts, nil
}
