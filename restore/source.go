package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history/identity"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/storage/catalog"
)

// A databaseSource is a chosen source, whose database is not fetched yet.
type databaseSource struct {
	Source
	from          *state.Source
	serverVersion string      // of the servers it was taken from, empty if unknown
	members       []string    // voting members of the cluster it was taken from, if known
	undone        []string    // with a rollback: members of the cluster that it undoes
	undoneAuth    string      // with a rollback: the hash of the users and roles that this cluster began with
	keptRevision  int64       // with a rollback: what the old data dirs had at least when they were kept
	broken        state.Break // of its captured changes
	// rival is the newest backup, if a survivor is preferred to it.
	rival *databaseSource
	// latest is the newest backup, if a person has named a survivor or a file.
	latest *databaseSource
}

// recent is the age up to which a backup of another line is a real alternative.
const recent = 7 * 24 * time.Hour

// chooseSource returns the source that --from, --at and --before name, else the freshest of backups and survivors. The
// error may contain [Refusal]s, for a choice that only the operator can make.
func (r *restoration) chooseSource(ctx context.Context, history *storedHistory, o *observation) (src *databaseSource,
	err error) {
	kind, name, _ := strings.Cut(r.From, ":")
	switch {
	case kind == "":
		src, err := r.chooseFreshest(ctx, history, o)
		return src, r.suggestEmpty(ctx, history, o, err)
	case kind == FromEmpty:
		return r.chooseEmpty(ctx, history, o)
	case kind == "store":
		return r.chooseStored(ctx, history, o, name)
	case kind == "survivor" && r.Elsewhere != nil:
		src, err = r.chooseOldSurvivor(ctx, history, name)
	case kind == "survivor":
		src, err = r.chooseSurvivor(ctx, history, o, name)
	case kind == "file":
		src, err = fileSource(name)
	default:
		err = fmt.Errorf("--from %s: expected store, store:NAME, survivor:MEMBER or file:PATH", r.From)
	}
	if err != nil {
		return nil, err
	}
	if r.At == "" && r.Elsewhere == nil {
		if src.latest, _ = r.resolve(ctx, history, o, "", nil); src.latest != nil { // without one, nothing is compared
			src.from.Follows = src.latest.from.Manifest
		}
	}
	return r.resolve(ctx, history, o, "", src)
}

// olderData ends the note of a source that has no time, and so no RPO: a copy is younger than what it contains.
const olderData = ", and its data can be older"

// fileSource returns an etcd snapshot in a file as a source.
func fileSource(path string) (*databaseSource, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("%w: --from file:%s: %w", ErrNothingToRestore, path, err)
	}
	return &databaseSource{
		Source: Source{Kind: "file", ID: path, Where: path,
			Note: "the file was written at " + stamp(info.ModTime()) + olderData},
		from: state.File(path, info.Size()),
	}, nil
}

// chooseStored returns the state that --at or --before names, or else the latest backup, and asks about the latter.
// store limits the backups to one store; it can be empty.
func (r *restoration) chooseStored(ctx context.Context, history *storedHistory, o *observation, store string) (
	*databaseSource, error) {
	src, err := r.resolve(ctx, history, o, store, nil)
	if err == nil && (r.At == "" || r.At == "latest" && !r.Sandbox) {
		err = r.refuseChoice(ctx, history, history.backupsIn(store), src.from.Backup, *src.from.Manifest)
		err = cmp.Or(err, r.refuseBroken(src))
	}
	if err != nil {
		return nil, err
	}
	return src, nil
}

// backupsIn returns the backups in a store, or all of them if store is empty.
func (h *storedHistory) backupsIn(store string) []catalog.Snapshot {
	if store == "" {
		return h.snaps
	}
	snaps := slices.DeleteFunc(slices.Clone(h.snaps), func(s catalog.Snapshot) bool {
		return !slices.Contains(s.Stores, store)
	})
	for i := range snaps {
		snaps[i] = snaps[i].In(store)
	}
	return snaps
}

// storedSource returns a stored backup as a source.
func storedSource(from *state.Source) *databaseSource {
	snap, m := from.Backup, from.Manifest
	src := &databaseSource{from: from, Source: Source{Kind: "store", ID: snap.ID, Where: strings.Join(snap.Stores, ", "),
		Line: snap.Line, Revision: from.Last, Captured: from.Last - snap.Revision, Time: snap.Time}}
	if m.Source == catalog.SourceImport {
		src.Time, src.Note = time.Time{}, "it was stored at "+stamp(snap.Time)+olderData
	}
	if m.Member != nil {
		src.serverVersion = m.Member.ServerVersion
	}
	for _, member := range m.Members {
		if !member.Learner {
			src.members = append(src.members, member.Name)
		}
	}
	return src
}

// refuseChoice refuses to choose silently between histories, or a backup with far fewer keys than earlier ones.
func (r *restoration) refuseChoice(ctx context.Context, history *storedHistory, snaps []catalog.Snapshot,
	chosen catalog.Snapshot, m catalog.Manifest) error {
	imports := map[string]bool{}
	opened := map[string]catalog.Line{}
	for _, l := range history.lines {
		imports[l.Line] = l.Source == catalog.LineImport
		opened[l.Line] = l
	}
	var refusals []agents.Refusal
	newest := map[string]catalog.Snapshot{}
	var earlier []catalog.Snapshot
	for _, s := range snaps {
		switch {
		case s.Failed() || imports[s.Line] || s.ID == chosen.ID:
		case s.Line == chosen.Line:
			if s.Revision <= chosen.Revision && isNewer(chosen, s) {
				earlier = append(earlier, s)
			}
		case r.At == "" && !s.Time.Before(newest[s.Line].Time): // "latest" names the current history
			newest[s.Line] = s
		}
	}
	current, _ := catalog.Current(history.lines)
	for _, s := range newest {
		// The line that a restore of ours left behind is no rival: its backups are older than the new line. Neither is
		// the line that a person gave up for a new history of the same members, or the one that is proven to continue.
		line := opened[chosen.Line]
		continues := line.ParentKnown && line.Parent == s.Line
		isKept := line.Accepted && !line.Elsewhere && line.Line == current.Line && chosen.Revision > 1
		if (line.Run != "" || isKept || continues) && !s.Time.After(line.Time) {
			continue
		}
		if r.Now().Sub(s.Time) > recent && chosen.Time.Sub(s.Time) > 0 {
			continue
		}
		refusals = append(refusals, agents.Refusal{
			What: fmt.Sprintf("two histories have recent backups: %s of %s (revision %d, line %s, the current one) "+
				"and %s of %s (revision %d, line %s)",
				chosen.ID, stamp(chosen.Time), history.captured.Reach(chosen).Revision, chosen.Line,
				s.ID, stamp(s.Time), history.captured.Reach(s).Revision, s.Line),
			Risk: "the one that is not restored is lost, apart from its backups; they may also be two clusters " +
				"under one name",
			Flag: fmt.Sprintf("--at %s or --at %s", history.captured.Ref(chosen), history.captured.Ref(s)),
		})
	}
	for _, s := range r.findRivals(ctx, history, m) {
		first, second := s, chosen
		if s.Time.After(chosen.Time) {
			first, second = chosen, s
		}
		refusals = append(refusals, agents.Refusal{
			What: fmt.Sprintf("backup %s of %s was taken while %s of %s was out of sight, so it may be of another history",
				second.ID, stamp(second.Time), first.ID, stamp(first.Time)),
			Risk: fmt.Sprintf("if the cluster was started empty or on old disks between them, each lacks data of the "+
				"other; see: requorum diff %s %s %s", r.Cluster, first.ID, second.ID),
			Flag: fmt.Sprintf("--at %s or --at %s", history.captured.Ref(chosen), history.captured.Ref(s)),
		})
	}
	return agents.JoinRefusals(append(refusals, r.refuseUnusual(ctx, history, earlier, chosen, m)...))
}

// findRivals returns the backups that may be of another history than m, although no line shows that.
func (r *restoration) findRivals(ctx context.Context, h *storedHistory, m catalog.Manifest) []catalog.Snapshot {
	return identity.Rivals(ctx, r.backupRepository(), h.lines, h.snaps, m, r.Now())
}

// listCandidates returns the best backups of each line, and why each was not chosen.
func listCandidates(lines []catalog.Line, snaps []catalog.Snapshot, chosen catalog.Snapshot) []Candidate {
	const most = 5
	current, _ := catalog.Current(lines)
	snaps = slices.Clone(snaps)
	slices.SortStableFunc(snaps, func(a, b catalog.Snapshot) int { return b.Time.Compare(a.Time) })
	var found []Candidate
	for _, s := range snaps {
		c := Candidate{Kind: "store", ID: s.ID, Where: strings.Join(s.Stores, ", "), Line: s.Line, Revision: s.Revision,
			Time: s.Time, Chosen: s.ID == chosen.ID,
			Proven: describeProof(s)}
		switch {
		case c.Chosen:
			c.Why = "chosen"
		case s.Failed():
			c.Why = "its last verification failed"
		case s.Line != current.Line:
			c.Why = "not of the current line"
		case s.Revision < chosen.Revision, s.Revision == chosen.Revision && !s.Time.After(chosen.Time):
			c.Why = "older"
		default:
			c.Why = "newer than what was asked for"
		}
		if c.Chosen || len(found) < most {
			found = append(found, c)
		}
	}
	return found
}

// describeProof returns what is known about a backup's content.
func describeProof(s catalog.Snapshot) string {
	switch {
	case s.Failed():
		return "its verification failed at " + stamp(s.FailedAt)
	case s.Drilled.Failed:
		return "its drill failed at " + stamp(s.Drilled.Time)
	case s.Drilled.Known() && s.Drilled.Time.After(s.VerifiedAt):
		return "restored in a drill at " + stamp(s.Drilled.Time)
	case !s.VerifiedAt.IsZero():
		return "verified at " + stamp(s.VerifiedAt)
	}
	return "checked when it was taken"
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// storedHistory is everything that the stores contain about the cluster.
type storedHistory struct {
	snaps    []catalog.Snapshot
	lines    []catalog.Line
	runs     []catalog.Run
	captured changes.Listing // at least after the last backups of the recent lines
	// proven has the clusters that runs built, by id, with the time of their proof. A killed run has left no record.
	proven map[string]time.Time
	// before is the history of the new cluster's own name, with Elsewhere
	before *storedHistory
	err    error // of stores that did not answer
}

// backupRun is the kind of the records of backups.
const backupRun = "backup"

// recordsFor is the age up to which records are read. Older revisions are in backups, too.
const recordsFor = 35 * 24 * time.Hour

// loadStores loads the history. An unreachable store is noted in it. If all are unreachable, the choice of a source
// fails later.
func (r *restoration) loadStores(ctx context.Context) (*storedHistory, error) {
	h, err := r.loadRepository(ctx, r.backupRepository())
	if err == nil {
		err = r.addOwnHistory(ctx, h)
	}
	return h, err
}

func (r *restoration) loadRepository(ctx context.Context, repo Repository) (*storedHistory, error) {
	h := &storedHistory{}
	var errs [3]error
	var listings sync.WaitGroup
	listings.Go(func() { h.snaps, errs[0] = repo.Snapshots(ctx) })
	listings.Go(func() { h.lines, errs[1] = repo.Lines(ctx) })
	listings.Go(func() { h.runs, errs[2] = repo.Runs(ctx, r.Now().Add(-recordsFor)) })
	listings.Wait()
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	h.err = errors.Join(errs[:]...)
	h.listCaptured(ctx, repo)
	return h, nil
}

func (h *storedHistory) describe(store string) string {
	s := catalog.Count(len(h.snaps), "backup") + " in " + catalog.Count(len(h.lines), "line")
	if store != "" {
		s += " of store " + store
	}
	if h.err != nil {
		s += "; not every store answered: " + h.err.Error()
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
	for _, s := range h.snaps {
		take(s.Revision, "backup %s", s.ID)
	}
	for _, s := range h.captured.Streams {
		take(s.End().Last, "the captured changes")
	}
	for _, l := range h.lines {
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
			m = Moment{Time: t.UTC(), Basis: fmt.Sprintf(format, args...)}
		}
	}
	imports := map[string]bool{}
	for _, l := range h.lines {
		imports[l.Line] = l.Source == catalog.LineImport
	}
	for _, s := range h.snaps {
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
