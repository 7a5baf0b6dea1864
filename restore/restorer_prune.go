package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// A Kept is an old data dir that a run has kept.
type Kept struct {
	Member string `json:"member"`
	Run    string `json:"run"`
	Dir    string `json:"dir"`
	// Unsaved describes what the dir contains that no backup had before this call; empty if there is nothing.
	Unsaved string `json:"unsaved,omitempty"`
	// Saved is the ID of the saved import that has the contents of the dir; empty if it was not saved.
	Saved string `json:"saved,omitempty"`
	// Refused reports, in a dry run, that the dir would not be removed without a flag.
	Refused bool `json:"refused,omitempty"`
}

// prune is [Restorer.Prune].
func (r *restoration) prune(ctx context.Context, q PruneRequest) ([]Kept, error) {
	if !q.DryRun {
		if _, err := r.endOutdated(ctx); err != nil {
			return nil, fmt.Errorf("prune: %w", err)
		}
	}
	states, errs, err := r.fleet.inspectHosts(ctx, "", false, false)
	if err == nil {
		err = joinMap(errs)
	}
	if err != nil {
		return nil, fmt.Errorf("prune: %w", err)
	}
	history, err := r.archive.loadRepository(ctx, r.Repository)
	if err != nil {
		return nil, fmt.Errorf("prune: %w", err)
	}
	saver := &dirSaver{r: r, save: q.Save, history: history, known: map[fingerprint]dirCopy{}}
	switch last := latest(states); {
	case last == nil:
		return nil, fmt.Errorf("%w, and nothing to prune: no host remembers a run of cluster %s",
			ErrNothingToRollBack, r.Cluster)
	case !last.Ended:
		return nil, r.unfinishedError(last)
	case q.Run != "":
		return r.pruneRun(ctx, q, saver, last.Plan)
	default:
		return r.pruneAll(ctx, q, saver, states, last.Plan)
	}
}

// pruneAll prunes all runs that have kept dirs.
func (r *restoration) pruneAll(ctx context.Context, q PruneRequest, saver *dirSaver, states map[string]hostapi.State,
	last Plan) ([]Kept, error) {
	runs := map[string]bool{}
	for _, s := range states {
		for _, run := range s.Kept {
			if catalog.CheckID(catalog.KindRun, run) == nil { // a person may have made DIR.before-upgrade
				runs[run] = true
			}
		}
	}
	var kept []Kept
	var failed []error
	for _, run := range slices.Sorted(maps.Keys(runs)) {
		q.Run = run
		some, err := r.pruneRun(ctx, q, saver, last)
		kept, failed = append(kept, some...), append(failed, err)
	}
	return kept, errors.Join(failed...)
}

// pruneRun prunes the run of q. It removes no dir before all are saved or in a backup.
func (r *restoration) pruneRun(ctx context.Context, q PruneRequest, saver *dirSaver, last Plan) ([]Kept, error) {
	run, dryRun := q.Run, q.DryRun
	states, errs, err := r.fleet.inspectHosts(ctx, run, false, false)
	if err == nil {
		err = joinMap(errs)
	}
	if err != nil {
		return nil, fmt.Errorf("prune run %s: %w", run, err)
	}
	found := latest(states)
	if found == nil || found.Plan.Run != run {
		return nil, fmt.Errorf("%w: no host remembers a run %s of cluster %s", ErrNothingToRestore, run, r.Cluster)
	}
	members := slices.DeleteFunc(r.targets(), func(m hostapi.Placed) bool { return states[m.Name].Before == "" })
	if len(members) == 0 {
		return nil, nil
	}
	unproven, err := q.findUnproven(ctx, found.Plan, last)
	if err != nil {
		return nil, err
	}
	if r.PruneUnproven {
		unproven = ""
	}
	copies, err := saver.saveDirs(ctx, found.Plan, dryRun || unproven != "")
	if err != nil && !r.DiscardWrites {
		return nil, fmt.Errorf("compare the old data dirs of run %s with the backups: %w", run, err)
	}
	refused := r.assess(decide.Prune, decide.Facts{OldDirs: describeOldDirs(found.Plan, unproven, copies)}).Err()
	if refused != nil && !dryRun {
		return nil, refused
	}
	var kept []Kept
	failed := []error{refused}
	for _, m := range members {
		if !dryRun {
			req := hostapi.ApplyRequest{Action: hostapi.ActPrune, Member: m.Member, Run: run, Owner: r.Owner}
			if err := m.On.Apply(ctx, req); err != nil {
				failed = append(failed, err)
				continue
			}
		}
		kept = append(kept, Kept{
			Member: m.Name, Run: run, Dir: states[m.Name].Before, Unsaved: copies[m.Name].unsaved,
			Saved: copies[m.Name].saved, Refused: refused != nil,
		})
	}
	return kept, errors.Join(failed...)
}

// describeOldDirs returns the facts about the dirs that a run has kept.
func describeOldDirs(of Plan, unproven string, copies map[string]dirCopy) *decide.OldDirs {
	dirs := &decide.OldDirs{Run: of.Run, CanReturn: of.Kind != PlanReplace, Unproven: unproven}

	// Members often have the same cause, which is named once.
	var causes []string
	members := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(copies)) {
		if c := copies[name]; c.err != nil {
			cause := c.describeObstacle("")
			if members[cause] == nil {
				causes = append(causes, cause)
			}
			members[cause] = append(members[cause], name)
			dirs.HasSavablePart = dirs.HasSavablePart || c.awaitsSave
		}
	}

	for _, cause := range causes {
		names := members[cause]
		dirs.Unsaved = append(dirs.Unsaved, copies[names[0]].describeObstacle(strings.Join(names, ", ")))
	}
	return dirs
}

// findUnproven returns why the old dirs of a run may still be needed: neither this run nor the last one has proven its
// cluster, or something was left open that no one has acknowledged. It returns "" for a run that ended well.
func (q PruneRequest) findUnproven(ctx context.Context, of, last Plan) (why string, err error) {
	if !of.proven() && (last.Kind == PlanReplace || !last.proven()) {
		return "its cluster was never proven", nil
	}
	if q.Unproven == nil {
		return "", nil
	}
	if last.Of == of.Run && len(last.Without) > 0 { // it puts the old dirs of these members back when they return
		if why, err := q.Unproven(ctx, last.Run); why != "" || err != nil {
			return why, err
		}
	}
	return q.Unproven(ctx, of.Run)
}

// The rest of this file decides by contents whether a backup has what an old data dir has, and saves the dir otherwise.
// Revisions and times only select the backups that are worth a comparison, so a wrong selection saves too much, never
// too little.

// A dirCopy describes where else the contents of an old data dir are. It is zero if an ordinary backup has them.
type dirCopy struct {
	unsaved string // what no backup had, for a person
	saved   string // the ID of the saved import that has the contents
	err     error  // why the dir cannot be read, or not be saved in full

	awaitsSave bool // the contents were read, and only a comparison was asked for
}

// describeObstacle returns why the dirs of some members cannot be removed. c.err must be set.
func (c dirCopy) describeObstacle(members string) string {
	switch {
	case c.saved != "":
		return fmt.Sprintf("backup %s now has what could be read on %s, which may not be all: %v",
			c.saved, members, c.err)
	case c.awaitsSave:
		return fmt.Sprintf("what can be read on %s is in no backup yet, and may not be all: %v", members, c.err)
	default:
		return fmt.Sprintf("%s on %s, which cannot be saved: %v", c.unsaved, members, c.err)
	}
}

// A fingerprint is equal for databases with the same rows, users and roles.
type fingerprint struct {
	keys dbfile.HashKV
	auth string
}

// A dirSaver saves the old data dirs of one call of prune.
type dirSaver struct {
	save    func(ctx context.Context, db *os.File, reason string) (catalog.Snapshot, error) // can be nil
	r       *restoration
	history *storedHistory // with the imports that were saved meanwhile
	known   map[fingerprint]dirCopy
}

// saveDirs compares the old data dirs of a run with the backups, and returns the results by member. Unless onlyCompare
// is set, it saves each content that no backup has. Dirs without data have no result.
func (d *dirSaver) saveDirs(ctx context.Context, of Plan, onlyCompare bool) (map[string]dirCopy, error) {
	found, unreadable, err := d.r.disks.survivors(ctx, nil, of.Run)
	if err = errors.Join(append(unreadable, err)...); err != nil {
		return nil, err
	}
	copies := map[string]dirCopy{}
	for _, s := range found { // the most advanced first, because its history can contain the others
		if s.KeptBy != "" {
			copies[s.Name] = d.saveDir(ctx, of, s, onlyCompare)
		}
	}
	states, errs, err := inspectMembers(ctx, d.r.targets(), hostapi.InspectRequest{Run: of.Run, Log: true})
	for name, s := range states {
		_, isCompared := copies[name]
		switch l := s.Log; {
		case l == nil, s.Before == "":
		case l.Problem+l.Damage != "":
			s.Unsavable = "a raft log that cannot be read to its end (" + cmp.Or(l.Problem, l.Damage) + ")"
		case l.DBMissing && !isCompared:
			s.Unsavable = "a raft log whose database is missing"
		case l.V2Keys > 0 && of.Kind != PlanReplace: // the other members keep them through a replacement
			s.Unsavable = catalog.Count(l.V2Keys, "key") + " of API v2"
		}
		if s.Unsavable != "" && copies[name].err == nil {
			c := copies[name]
			c.unsaved, c.err = "data outside of the database", errors.New(s.Unsavable)
			copies[name] = c
		}
	}
	return copies, errors.Join(err, joinMap(errs))
}

func (d *dirSaver) saveDir(ctx context.Context, of Plan, s history.Disk, onlyCompare bool) dirCopy {
	dir, remove, err := d.r.disks.open(ctx, s)
	var unproven error
	if errors.Is(err, history.ErrSalvageUnproven) {
		unproven = fmt.Errorf("its damaged database was rebuilt from its raft log, but %w", history.ErrSalvageUnproven)
		dir, remove, err = d.r.disks.openUnproven(ctx, s)
	}
	if err != nil {
		return dirCopy{unsaved: "the data", err: err}
	}
	defer remove()

	// Only an ordinary backup confirms an unproven database. A saved copy of it does not.
	c := d.saveContents(ctx, of, s, dir, onlyCompare)
	if isInBackup := c == (dirCopy{}); !isInBackup && c.err == nil {
		c.err = unproven
	}
	if c.err != nil {
		c.unsaved = cmp.Or(c.unsaved, "the data")
	}
	return c
}

// saveContents saves the database of an old data dir, unless a backup has its contents.
func (d *dirSaver) saveContents(ctx context.Context, of Plan, s history.Disk, dir *history.Database,
	onlyCompare bool) dirCopy {
	print := fingerprint{dir.Whole.HashKV, dir.Whole.AuthHash}
	c, seen := d.known[print]
	if !seen {
		c = d.findCopy(ctx, of, s, dir)
	}
	switch {
	case c.unsaved == "" || c.saved != "" || c.err != nil || d.r.DiscardWrites:
	case d.save == nil:
		c.err = errors.New("nothing was given to save it with")
	case onlyCompare:
		c.awaitsSave = true
	default:
		var snap catalog.Snapshot
		reason := message.SavedDirReason(s.Name, of.Run)
		if snap, c.err = d.save(ctx, dir.File, reason); c.err == nil {
			snap.Imported, snap.SavedFor, c.saved = true, reason, snap.ID
			d.history.Snaps = append(d.history.Snaps, snap)
		}
	}
	d.known[print] = c
	return c
}

// findCopy looks for a backup with the contents of a dir. The earlier values in the history of the dir must be in
// backups, too. A backup that cannot be read has nothing.
func (d *dirSaver) findCopy(ctx context.Context, of Plan, s history.Disk, dir *history.Database) dirCopy {
	unsaved, rule := "", d.r.newDataRule(of.Request.Answers, agents.Timing{}, dir.Whole.Index)
	var covered int64 // backups have the history of the dir up to this revision
	for _, snap := range d.selectBackups(of, s, dir.Whole.Revision) {
		e, err := d.compare(ctx, snap, dir, &covered, of.Request.Answers)
		var replaced int64
		if err == nil && e.IsEmpty() {
			replaced, err = history.CountReplaced(ctx, dbfile.State{File: dir.File, Revision: dir.Whole.Revision},
				dir.Whole.CompactRevision, covered, rule)
		}
		switch {
		case err != nil:
			d.r.Log.Warn("a backup cannot be compared with an old data dir", "backup", snap.ID, "member", s.Name,
				"error", err)
		case replaced > 0:
			unsaved = fmt.Sprintf(" (with %s, overwritten or deleted since)", catalog.Count(replaced, "earlier value"))
		case e.IsEmpty() && snap.SavedFor != "":
			return dirCopy{saved: snap.ID}
		case e.IsEmpty():
			return dirCopy{}
		case unsaved == "":
			unsaved = fmt.Sprintf(" (backup %s %s%s)", snap.ID, e, describeChangedKeys(dir, snap.Revision))
		}
	}
	return dirCopy{unsaved: fmt.Sprintf("the state at revision %d%s", dir.Whole.Revision, unsaved)}
}

// selectBackups returns the good backups that can have the contents of a dir at a revision: those of its cluster id
// around this revision, the first one since the run, and imports of this revision or this run. A backup that is marked
// for deletion does not count.
func (d *dirSaver) selectBackups(of Plan, s history.Disk, revision int64) []catalog.Snapshot {
	var before, after, since catalog.Snapshot
	var imports []catalog.Snapshot
	for _, b := range d.history.Snaps { // oldest first
		own := slices.ContainsFunc(d.history.Lines, func(l catalog.Line) bool {
			return l.Line == b.Line && l.ClusterID == s.Log.ClusterID
		})
		switch {
		case b.Failed(), !b.DeleteAt.IsZero():
		case b.Imported:
			if b.Revision == revision || message.IsSavedForRun(b.SavedFor, of.Run) {
				imports = append(imports, b)
			}
		case own && b.Revision <= revision:
			before = b
		case own && after.ID == "":
			after = b
		case !own && since.ID == "" && b.Time.Unix() >= of.Started.Unix():
			since = b
		}
	}
	return slices.DeleteFunc(append([]catalog.Snapshot{before, after, since}, imports...),
		func(b catalog.Snapshot) bool { return b.ID == "" })
}

// compare returns the effect of a backup in the place of a dir. It is also empty if the history of the backup has the
// contents of the dir, at the revision of the dir. If the backup has the changes of the dir after the revision covered,
// compare raises this revision.
func (d *dirSaver) compare(ctx context.Context, snap catalog.Snapshot, dir *history.Database, covered *int64,
	answers Answers) (e history.Effect, err error) {
	m, err := d.r.Repository.Manifest(ctx, snap)
	if err != nil {
		return e, err
	}
	old := dbfile.State{File: dir.File, Revision: dir.Whole.Revision}
	// What was saved needs no key to be recognized, so a machine that cannot decrypt does not save it again.
	if snap.SavedFor != "" && dbfile.HashKV(m.HashKV) == dir.Whole.HashKV && m.AuthHash == dir.Whole.AuthHash {
		*covered = old.Revision
		return e, nil
	}
	stored, remove, err := d.r.spool.openBriefly(ctx, history.StoredSource(d.r.Repository, snap, m))
	if err != nil {
		return e, err
	}
	defer remove()
	if from, last := max(*covered, dir.Whole.CompactRevision), min(m.Revision, old.Revision); m.CompactRevision <= from {
		same, err := history.SameChanges(ctx, dir.File, stored.File, from+1, last)
		if err != nil {
			return e, err
		}
		if same {
			*covered = max(*covered, last)
		}
	}
	rule := d.r.newDataRule(answers, agents.Timing{}, dir.Whole.Index, stored.Whole.Index)
	if old.Revision < m.Revision && old.Revision >= m.CompactRevision {
		e, err := history.EffectOf(ctx, dbfile.State{File: stored.File, Revision: old.Revision}, old, rule)
		if err != nil || e.IsEmpty() {
			return e, err
		}
	}
	return history.EffectOf(ctx, dbfile.State{File: stored.File, Revision: m.Revision}, old, rule)
}

// describeChangedKeys returns where a database has changes above a revision, as the end of a sentence, or "".
func describeChangedKeys(db *history.Database, after int64) string {
	var found lostChanges
	if err := dbfile.ReadChanges(db.Name(), after, found.add); err != nil {
		return "" // only a hint
	}
	text, separator := "", "; changed keys: "
	for _, c := range found.largest() {
		text, separator = text+separator+c.String(), ", "
	}
	return text
}
