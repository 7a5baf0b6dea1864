package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A databaseSource is a chosen source, whose database is not fetched yet.
type databaseSource struct {
	Source
	serverVersion string   // of the servers it was taken from, empty if unknown
	trailer       bool     // the file must end with etcd's checksum
	size          int64    // of the database in bytes, as far as known
	members       []string // voting members of the cluster it was taken from, if known
	undone        []string // with a rollback: members of the cluster that it undoes
	// fetch writes the checked database to dst.
	fetch func(ctx context.Context, dst *os.File, progress func(int64)) error
	// stream, if set, is used instead of fetch: see [repository.Repository.FetchTo].
	stream func(ctx context.Context, open func() io.Writer, progress func(int64)) error
	// manifest describes what the database must contain. It is nil if there is none.
	manifest *catalog.Manifest
	// rival is the newest backup, if a survivor is preferred to it.
	rival *catalog.Manifest
}

// compareManifest returns an error if the database differs from the source's manifest. A manifest can name the intact
// bytes of another database.
func (s *databaseSource) compareManifest(r dbfile.Report) error {
	if s.manifest == nil {
		return nil
	}
	for _, c := range r.CompareManifest(*s.manifest) {
		if !c.OK() {
			return fmt.Errorf("%w: backup %s differs from its manifest: %s: %s, but the manifest has %s; "+
				"choose another backup with --at", repository.ErrVerify, s.ID, c.Name, c.Found, c.Want)
		}
	}
	return nil
}

// recent is the age up to which a backup of another line is a real alternative.
const recent = 7 * 24 * time.Hour

// chooseSource returns the source that --from names, else the freshest of backups and survivors. The error may contain
// [Refusal]s, for a choice that only the operator can make.
func (r *restoration) chooseSource(ctx context.Context, history *storedHistory, o *observation) (*databaseSource,
	error) {
	kind, name, _ := strings.Cut(r.From, ":")
	switch kind {
	case "":
		src, err := r.chooseFreshest(ctx, history, o)
		return src, r.suggestEmpty(ctx, history, o, err)
	case FromEmpty:
		return r.chooseEmpty(ctx, history, o)
	case "store":
		return r.chooseStored(ctx, history, r.At, name)
	case "survivor":
		if r.Elsewhere != nil {
			return r.chooseOldSurvivor(ctx, history, name)
		}
		return r.chooseSurvivor(ctx, history, o, name)
	case "file":
		return fileSource(name)
	}
	return nil, fmt.Errorf("--from %s: expected store, store:NAME, survivor:MEMBER or file:PATH", r.From)
}

// fileSource returns an etcd snapshot in a file as a source.
func fileSource(path string) (*databaseSource, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("%w: --from file:%s: %w", ErrNothingToRestore, path, err)
	}
	return &databaseSource{
		Source: Source{Kind: "file", ID: path, Where: path, Time: info.ModTime().UTC(),
			Note: "its time is when the file was written"},
		size: info.Size(),
		fetch: func(ctx context.Context, dst *os.File, progress func(int64)) error {
			return copyFile(ctx, dst, path, progress)
		},
	}, nil
}

// chooseStored returns the stored backup that at names, as --at does, or else the latest, and asks about the latter.
// store limits the choice to one store; it can be empty.
func (r *restoration) chooseStored(ctx context.Context, history *storedHistory, at, store string) (*databaseSource,
	error) {
	src, ask, err := r.findStored(ctx, history, at, store)
	if err == nil {
		err = ask()
	}
	if err != nil {
		return nil, err
	}
	return src, nil
}

// findStored is chooseStored without questions: ask returns the [Refusal]s.
func (r *restoration) findStored(
	ctx context.Context, history *storedHistory, at, store string,
) (src *databaseSource, ask func() error, err error) {
	snaps := history.backupsIn(store)
	if at, err = r.resolveKey(ctx, at); err != nil {
		return nil, nil, err
	}
	choice, err := catalog.Choose(history.lines, snaps, cmp.Or(at, "latest"), r.Now(),
		func(s catalog.Snapshot) (catalog.Manifest, error) { return r.backupRepository().Manifest(ctx, s) })
	if err != nil {
		if errors.Is(err, ErrNothingToRestore) {
			err = fmt.Errorf("%w\n  looked at: %s", err, history.describe(store))
		}
		return nil, nil, errors.Join(err, history.err)
	}
	snap := choice.Backup
	m, err := r.backupRepository().Manifest(ctx, snap)
	if err != nil {
		return nil, nil, fmt.Errorf("read the manifest of backup %s: %w", snap.ID, err)
	}
	src = r.storedSource(snap, m)
	src.Candidates = listCandidates(history.lines, snaps, snap)
	failed := ""
	if snap.Failed() {
		failed = "its last verification failed"
	}
	access := ""
	if choice.Past != nil {
		access = r.rewind(ctx, src, choice.Past)
	}
	src.Note = joinNotes(choice.Note, access, failed, noteUnencrypted(snaps, snap))
	return src, func() error {
		if at != "" {
			return nil
		}
		return r.refuseChoice(ctx, history, snaps, snap, m)
	}, nil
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
func (r *restoration) storedSource(snap catalog.Snapshot, m catalog.Manifest) *databaseSource {
	src := &databaseSource{
		Source: Source{Kind: "store", ID: snap.ID, Where: strings.Join(snap.Stores, ", "), Line: snap.Line,
			Revision: snap.Revision, Time: snap.Time},
		size:     m.Data.Bytes,
		manifest: &m,
		trailer:  m.Source != catalog.SourceImport,
		fetch: func(ctx context.Context, dst *os.File, progress func(int64)) error {
			return r.backupRepository().Fetch(ctx, snap, m, dst, progress)
		},
	}
	if repo, ok := ownRepository(r.backupRepository()); ok {
		src.stream = func(ctx context.Context, open func() io.Writer, progress func(int64)) error {
			return repo.FetchTo(ctx, snap, m, open, progress)
		}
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
			if s.Revision <= chosen.Revision && s.Time.Before(chosen.Time) {
				earlier = append(earlier, s)
			}
		case s.Time.After(newest[s.Line].Time):
			newest[s.Line] = s
		}
	}
	for _, s := range newest {
		// The line that a restore of ours left behind is no rival: its backups are older than the new line.
		if line := opened[chosen.Line]; line.Run != "" && !s.Time.After(line.Time) {
			continue
		}
		if r.Now().Sub(s.Time) > recent && chosen.Time.Sub(s.Time) > 0 {
			continue
		}
		refusals = append(refusals, agents.Refusal{
			What: fmt.Sprintf("two histories have recent backups: %s of %s (revision %d, line %s, the current one) "+
				"and %s of %s (revision %d, line %s)",
				chosen.ID, stamp(chosen.Time), chosen.Revision, chosen.Line, s.ID, stamp(s.Time), s.Revision, s.Line),
			Risk: "the one that is not restored is lost, apart from its backups; they may also be two clusters " +
				"under one name",
			Flag: fmt.Sprintf("--at %s or --at %s", chosen.ID, s.ID),
		})
	}
	return agents.JoinRefusals(append(refusals, r.refuseUnusual(ctx, earlier, chosen, m)...))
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
		case s.Revision < chosen.Revision, s.Revision == chosen.Revision && s.Time.Before(chosen.Time):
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
	snaps []catalog.Snapshot
	lines []catalog.Line
	runs  []catalog.Run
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
	return slices.ContainsFunc(h.runs, func(run catalog.Run) bool {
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
