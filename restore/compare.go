package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/effect"
	"github.com/requorum/requorum/internal/state"
	"github.com/requorum/requorum/storage/catalog"
)

// This file compares what a plan installs with the newest state that is known of the cluster.

// compareWithKnown writes the effect into the plan, and returns what it refuses. path is the file of db.
func (r *restoration) compareWithKnown(ctx context.Context, plan *Plan, g *groundwork, path string,
	db *state.Database) ([]agents.Refusal, error) {
	if r.Elsewhere != nil || r.Sandbox || g.src.Kind == FromEmpty { // nothing is replaced
		return nil, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open the database in the spool: %w", err)
	}
	defer file.Close()
	found := &effect.Finding{}
	known, keys, err := r.openKnown(ctx, g, dbfile.State{File: file}, db.Whole, found)
	if err == nil && (known.File != file || g.src.Past) {
		found.Effect, err = effect.Of(ctx, dbfile.State{File: file, Revision: db.State.Revision}, known)
	}
	if cause := context.Cause(ctx); cause != nil {
		return nil, cause
	}
	if err != nil {
		found.Unknown = err.Error()
	}
	if len(g.o.healthy) == 0 {
		found.Later = g.history.laterBackup(g.src, max(db.State.Revision, known.Revision))
	}
	plan.Effect = found.Summarize()
	refusals := r.refuseAbandoned(g)
	if remain := db.State.Keys - db.State.Index.Leased(); r.choosesState(g.src) && remain*2 < keys {
		refusals = append(refusals, agents.Refusal{
			What: fmt.Sprintf("%s has %s, and %s has %d", g.src.describe(), catalog.Count(remain, "key"), found.Against,
				keys),
			Risk: "the restore " + found.Summary,
			Flag: "--at " + state.Point{Source: g.src.from, Revision: db.State.Revision, Past: g.src.Past}.Ref(),
		})
	}
	if plan.Kind == PlanRollback && found.ChangesAccess() && !r.DiscardWrites {
		refusals = append(refusals, agents.Refusal{
			What: fmt.Sprintf("%s has other users or roles than the old data dirs", found.Against),
			Risk: "the rollback " + found.Summary,
			Flag: "--discard-writes",
		})
	}
	return refusals, nil
}

// openKnown opens the cluster if it serves, else the best disk, and returns how many keys without a lease it has. If no
// disk is ahead of the source's file, the result is that file, which own and whole describe.
func (r *restoration) openKnown(ctx context.Context, g *groundwork, own dbfile.State, whole dbfile.Report,
	found *effect.Finding) (known dbfile.State, keys int64, err error) {
	isOwn := g.src.Kind == state.KindCluster
	if len(g.o.healthy) == 0 {
		disks, _, err := r.disks(ctx, g.o)
		if err != nil {
			return known, 0, err
		}
		isOwn = len(disks) == 0 || g.src.Kind == "survivor" && g.src.ID == disks[0].Name ||
			g.src.from.Manifest != nil && disks[0].isIn(*g.src.from.Manifest)
	}
	if isOwn {
		own.Revision, found.Against = whole.Revision, g.src.from.String()
		return own, whole.Keys - whole.Index.Leased(), nil
	}
	live, err := r.liveSource(ctx, g.history, g.o)
	if err != nil {
		return known, 0, err
	}
	found.Against = live.from.String()
	r.closeProbe()
	f := r.newFinder(g.history, "")
	f.Create, f.Progress, r.probe.finder = r.createProbe, oneStage{r.Options.Progress, "compare"}, f
	if known.File, err = f.Open(ctx, live.from); err != nil {
		return known, 0, err
	}
	whole = live.from.Report()
	known.Revision = whole.Revision
	return known, whole.Keys - whole.Index.Leased(), nil
}

// isIn reports whether a backup has all that the survivor has, as far as numbers and hashes can show.
func (s survivor) isIn(m catalog.Manifest) bool {
	return s.log.ClusterID == m.ClusterID && !s.isAheadOf(m) && (s.revision == m.Revision || s.log.Written.Before(m.Time))
}

// isAheadOf reports whether the survivor can have changes that a backup lacks. Those of users have no revision.
func (s survivor) isAheadOf(m catalog.Manifest) bool {
	return s.maxRevision() > m.Revision || s.maxRevision() == m.Revision && s.log.DBAuth != m.AuthHash
}

// laterBackup describes the newest backup if it has changes that a state at a revision of the source lacks, or returns
// "". A restore raises the revision, so this also finds the backups of the clusters that were restored since.
func (h *storedHistory) laterBackup(src *databaseSource, revision int64) string {
	current, _ := catalog.Current(h.lines)
	var last catalog.Snapshot
	for _, s := range h.snaps {
		if (s.Line == src.Line || s.Line == current.Line) && s.Time.After(last.Time) && !s.Failed() {
			last = s
		}
	}
	if last.Revision <= revision {
		return ""
	}
	return fmt.Sprintf("what changed up to backup %s of %s", last.ID, stamp(last.Time))
}

// choosesState reports whether the program has chosen the state, and not a person by an id, a revision or a moment.
func (r *restoration) choosesState(src *databaseSource) bool {
	return src.Kind != "before" && (r.From == "" || src.Kind == "store") &&
		(r.At == "" || r.At == "latest" || strings.HasPrefix(r.At, BeforeKey))
}

// refuseAbandoned refuses to choose a backup from before the last restore, if that restore had installed another state:
// an earlier one, on purpose, or a later one that the old data dirs still have.
func (r *restoration) refuseAbandoned(g *groundwork) []agents.Refusal {
	var last catalog.Run
	for _, run := range g.history.runs {
		if run.Kind == catalog.RestoreRecords && run.Seen != nil && run.Started.After(last.Started) {
			last = run
		}
	}
	var report Report
	if g.src.Kind != "store" || g.src.Past || !r.choosesState(g.src) || !last.Started.After(g.src.Time) ||
		json.Unmarshal(last.Detail, &report) != nil || g.src.Revision >= report.TargetRevision {
		return nil
	}
	was, other := report.Source, r.commandLine("rollback", last.ID)
	isKept := false
	for _, s := range g.o.states {
		isKept = isKept || slices.Contains(s.Kept, last.ID)
	}
	switch {
	case was.Kind == "store" && was.Revision != g.src.Revision:
		other = fmt.Sprintf("--at %s@%d", was.ID, was.Revision)
	case was.Kind != "survivor" || was.Revision <= g.src.Revision || !isKept:
		return nil
	}
	return []agents.Refusal{{
		What: fmt.Sprintf("backup %s with revision %d is from before restore %s, which installed revision %d of %s %s",
			g.src.ID, g.src.Revision, last.ID, was.Revision, was.Kind, was.ID),
		Risk: "that restore is undone",
		Flag: other + " or --at " + g.src.ID,
	}}
}

// hasFewKeys reports whether less than half of the keys of a backup remain. Leased keys come and go, and do not count
// if the manifest has their number.
func hasFewKeys(keys, leased int64, m catalog.Manifest) bool {
	if m.Leases > 0 && m.LeasedKeys == 0 {
		leased = 0
	}
	return (keys-leased)*2 < m.Keys-m.LeasedKeys
}
