package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/effect"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/store/changes"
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
	c := comparison{restoration: r, groundwork: g, own: dbfile.State{File: file, Revision: db.Whole.Revision}}
	refusals := r.refuseAbandoned(g)
	fork, backup := c.compareWithLatest(ctx, db.Whole)
	refusals = append(refusals, g.src.refuseDoubtful(db.Whole, fork)...)
	refusals = append(refusals, c.refuseShrunk(db.State)...)
	known, err := c.findKnown(ctx, db.Whole)
	found := &effect.Finding{Against: known.name, Forked: fork == effect.ProvenFork || known.forked != ""}
	installed := dbfile.State{File: file, Revision: db.State.Revision}
	c.noteLaterNodes(ctx, plan, installed, known.State)
	if err == nil && known.State != installed {
		found.Effect, err = effect.Of(ctx, installed, known.State, r.keeps(r.answers))
	}
	if cause := context.Cause(ctx); cause != nil {
		return nil, cause
	}
	if err != nil {
		found.Unknown = err.Error()
	}
	found.Later = c.findLater(ctx, max(db.State.Revision, known.Revision), known.report)
	found.Later = cmp.Or(c.findLaterChanges(max(db.State.Revision, known.Revision)), found.Later)
	var doubts []string
	switch fork {
	case effect.ProvenFork:
		found.Later = "what only " + backup + " has, which is of another history"
	case effect.PossibleFork:
		doubts = append(doubts, describeUnconfirmed(backup))
	case effect.NoFork:
	}
	if id := g.history.laterHistory(g.src.Source); id != "" && found.Later == "" && found.IsEmpty() {
		found.Later = "what only backup " + id + " has, which is of another history"
	}
	if m := g.src.from.Manifest; m != nil {
		for _, s := range r.findRivals(ctx, g.history, *m) {
			doubts = append(doubts, "backup "+s.ID+" may be of another history, and what only it has is not restored")
		}
	}
	if repo, named := r.backupRepository().(interface{ Stores() []string }); named && known.File == file &&
		g.src.Kind == state.KindStore && r.choosesState(g.src) { // only backups are left
		doubts = append(doubts, r.newFinder(g.history, "").Doubts(repo.Stores())...)
	}
	if _, isSplit := mostAgreedFirst(g.o.disks); isSplit {
		doubts = append(doubts, "members have other data at the same raft index, and only one was compared")
	}
	if found.Later == "" {
		doubts = append(doubts, c.describeUncompared(max(db.State.Revision, known.Revision)))
	}
	found.Doubt = state.JoinNotes(append(doubts, known.doubt, c.describeSplit(known.forked), c.describeUnread(),
		c.describeKept())...)
	if g.src.Kind == state.KindStore && len(g.o.healthy) == 0 && len(g.o.disks) > 0 {
		plan.Source.Gap = r.describeGap(g.o.disks)
	}
	plan.Effect = found.Summarize()
	if g.src.Kind == "survivor" && !plan.Source.Past && !plan.isComplete() {
		g.history.dateByBackup(plan, db.State.Revision)
	}
	return append(refusals, c.refuseEffect(plan, db.State, known)...), nil
}

// keeps returns whether a leased key is data, by the configuration and by the answers of a run.
func (r *restoration) keeps(a Answers) func(key string) bool {
	o := r.AgentOptions
	o.KeepLeased, o.DropLeased = a.KeepLeased, a.DropLeased
	return func(key string) bool {
		_, kept := o.Keeps(key)
		return kept
	}
}

// A comparison finds the state with which a source is compared.
type comparison struct {
	*restoration
	*groundwork
	own dbfile.State // all that the source has
}

// A knownState is the newest state of the cluster that can be read.
type knownState struct {
	dbfile.State
	name   string // for a person
	report dbfile.Report
	forked string // the member whose disk it is, if that has another history than the source
	doubt  string // why a disk may have another history, or ""
}

// findKnown opens the cluster if it serves, else the best disk if that is ahead of the source or of another cluster,
// else a disk that has another history. Without any of them, the result is the source's own file, which whole
// describes.
func (c comparison) findKnown(ctx context.Context, whole dbfile.Report) (knownState, error) {
	own := knownState{State: c.own, name: c.src.from.String(), report: whole}
	if c.src.Kind == state.KindCluster {
		own.doubt = state.JoinNotes(c.src.from.Split, c.compareStopped(ctx, own))
		return own, nil
	}
	if len(c.o.healthy) > 0 {
		live, err := c.liveSource(ctx, c.history, c.o)
		if err != nil {
			return knownState{}, err
		}
		known, err := c.open(ctx, live)
		if err == nil {
			known.doubt = state.JoinNotes(live.from.Split, c.compareStopped(ctx, known))
		}
		return known, err
	}
	disks, _, err := c.disks(ctx, c.o)
	if err != nil {
		return knownState{}, err
	}
	if c.src.Kind != "survivor" {
		disks, _ = mostAgreedFirst(disks)
	}
	if len(disks) > 0 && c.o.isUnusable(disks[0]) {
		return knownState{}, fmt.Errorf("etcd on %s keeps crashing: %s", disks[0].Name, disks[0].log.DBDamage)
	}
	if len(disks) > 0 && (c.src.Kind != "survivor" || c.src.ID != disks[0].Name) {
		if m := c.src.from.Manifest; m == nil || disks[0].mayExceed(c.src) || !c.history.descendsFrom(*m, disks[0]) {
			best := *c.groundwork
			best.src = c.survivorSource(c.history, disks[0], disks)
			known, err := c.open(ctx, best.src)
			if err == nil && c.At+c.From != "" && c.src.Kind != "survivor" {
				c.groundwork = &best
				known.doubt = c.compareStopped(ctx, known)
			}
			return known, err
		}
	}
	return c.findForkedDisk(ctx, own, disks), nil
}

// describeUnread returns a doubt about the disks of a stopped cluster that were not read to their ends, or "". If a
// disk is the source, the others count only if too few are whole.
func (c comparison) describeUnread() string {
	var names []string
	isBackup := c.src.Kind == state.KindStore
	for _, s := range c.o.disks {
		if !s.isWhole() && (isBackup || s.Name == c.src.ID || c.src.Gap != "") {
			names = append(names, s.Name)
		}
	}
	for _, m := range c.targets() { // a log without its database
		if s := c.o.states[m.Name]; isBackup && !s.Exists && s.LastWrite.After(c.src.Time) {
			names = append(names, m.Name)
		}
	}
	switch {
	case len(c.o.healthy) > 0:
		return ""
	case len(names) > 0:
		return "the damaged data of " + strings.Join(names, ", ") + " may have had more"
	case len(c.o.unreadable) > 0 && isBackup:
		return "not every member's disk could be read"
	}
	return ""
}

// describeUncompared returns a doubt if anything from after the source shows a later revision than the one that was
// compared, or "".
func (c comparison) describeUncompared(revision int64) (doubt string) {
	note := func(at time.Time, reached int64, format, id string) {
		if id != c.src.ID && at.After(c.src.Time.Add(-time.Second)) && reached > revision {
			revision, doubt = reached, fmt.Sprintf(format, id, reached)
		}
	}
	lost := "backup %s had revision %d, and is damaged or gone"
	if changes.Of(c.backupRepository()).Trust.Enforces() {
		lost += ", or has no valid signature"
	}
	listed := map[string]bool{}
	for _, s := range c.history.snaps {
		if listed[s.ID] = true; s.Failed() {
			note(s.Time, s.Revision, lost, s.ID)
		} else {
			note(s.Time, s.Revision, "backup %s has revision %d, and was not compared", s.ID)
		}
	}
	last := findLastRestore(c.groundwork)
	note(last.Started, last.TargetRevision, "restore %s opened revision %d, which was not compared", last.Run)
	for _, run := range c.history.runs {
		switch {
		case run.Seen == nil, run.Kind == backupRun && listed[run.Snapshot]:
		case run.Kind == backupRun && run.Snapshot != "":
			note(run.Seen.Time, run.Seen.Revision, lost, run.Snapshot)
		default:
			note(run.Seen.Time, run.Seen.Revision, "run %s saw revision %d, which was not compared", run.ID)
		}
	}
	return doubt
}

// open reads a source into the spool, in the place of the one that was opened before.
func (c comparison) open(ctx context.Context, src *databaseSource) (known knownState, err error) {
	c.closeProbe()
	f := c.newFinder(c.history, "")
	f.Create, f.Progress, c.probe.finder = c.createProbe, oneStage{c.Options.Progress, "compare"}, f
	if known.File, err = f.Open(ctx, src.from); err == nil {
		known.name, known.report = src.from.String(), src.from.Report()
		known.Revision = known.report.Revision
	}
	return known, err
}

// findLater describes what was not compared and has changes after a revision, or later users than known; or returns "".
func (c comparison) findLater(ctx context.Context, revision int64, known dbfile.Report) string {
	if len(c.o.healthy) == 0 {
		last := c.history.newestBackup(c.src)
		isLater := last.Revision > revision
		if last.Revision == revision && last.ID != c.src.ID {
			m, err := c.backupRepository().Manifest(ctx, last)
			isLater = err == nil && known.HasEarlierAccess(m)
		}
		if !isLater {
			return ""
		}
		return fmt.Sprintf("what changed up to backup %s of %s", last.ID, stamp(last.Time))
	}
	if s := c.findFullerDisk(ctx, c.o, revision); s != nil && s.Name != c.src.ID {
		return fmt.Sprintf("what only the disk of %s has, up to revision %d", s.Name, s.revision)
	}
	return ""
}

// findFullerDisk returns a member that does not serve and has more than a revision, as after the others have restarted
// empty, or nil.
func (r *restoration) findFullerDisk(ctx context.Context, o *observation, revision int64) *survivor {
	for _, s := range r.stoppedDisks(ctx, o) {
		if s.revision > revision {
			return &s
		}
	}
	return nil
}

// stoppedDisks returns the readable disks of the members that do not serve.
func (r *restoration) stoppedDisks(ctx context.Context, o *observation) []survivor {
	if len(o.healthy) == len(r.Members) {
		return nil
	}
	disks, _, _ := r.disks(ctx, o) // no answer is unknown
	return slices.DeleteFunc(slices.Clone(disks), func(s survivor) bool { return slices.Contains(o.healthy, s.ClientURL) })
}

// refuseEffect returns the refusals for the effect of a plan that installs a state in the place of the known one.
func (c comparison) refuseEffect(plan *Plan, installed dbfile.Report, known knownState) (refusals []agents.Refusal) {
	found := plan.Effect
	if found.Unknown != "" {
		return nil
	}
	refuse := func(flag, format string, args ...any) {
		refusals = append(refusals, agents.Refusal{What: fmt.Sprintf(format, args...),
			Risk: fmt.Sprintf("the %s %s", plan.Kind, found.Summary), Flag: flag})
	}
	named := "--at " + state.Point{Source: c.src.from, Revision: installed.Revision, Past: c.src.Past}.Ref()
	remain, keys := installed.Keys-installed.Index.Leased(), known.report.Keys-known.report.Index.Leased()
	switch {
	case plan.Kind == PlanRollback:
		switch {
		case c.DiscardWrites:
		case found.ChangesAccess() && known.report.AuthHash != c.src.undoneAuth:
			refuse("--discard-writes", "users or roles of %s have changed since the restore", known.name)
		case installed.Revision < c.src.keptRevision && (!found.IsEmpty() || found.Later != ""):
			refuse("--discard-writes", "the old data dirs had revision %d, and what is left of them has %d",
				c.src.keptRevision, installed.Revision)
		}
	case known.forked != "" && c.From == "" && (c.At == "" || c.src.Kind == "survivor") &&
		(found.Removed+found.Reset > 0 || keys > 0 && !found.IsEmpty()):
		if c.src.Kind == "survivor" {
			named = survivorFlag(c.src.ID)
		}
		flags := named + " or " + survivorFlag(known.forked)
		for _, s := range c.o.disks {
			if s.Name != c.src.ID && s.Name != known.forked && s.passed == "" && s.revision > 1 {
				flags += " or " + survivorFlag(s.Name)
			}
		}
		refuse(flags, "the data of %s is of another history than %s, or one of them is damaged", known.forked, c.src.from)
	case c.choosesState(c.src) && remain*2 < keys:
		refuse(named, "%s has %s, and %s has %d", c.src.describe(), catalog.Count(remain, "key"), known.name, keys)
	}
	return refusals
}

// isAheadOf reports whether the survivor can have changes that a backup lacks. Those of users have no revision.
func (s survivor) isAheadOf(m catalog.Manifest) bool {
	l := s.log
	if l.ClusterID == m.ClusterID && l.Term <= m.RaftTerm && l.Index < m.RaftIndex && s.revision <= m.Revision {
		return false // the backup has applied all of its log
	}
	return s.maxRevision() > m.Revision || s.maxRevision() == m.Revision && l.DBAuth != m.AuthHash
}

// descendsFrom reports whether a backup is of the cluster of a disk, or of a cluster that restores have made from it.
// Only then do their revisions show which is earlier.
func (h *storedHistory) descendsFrom(m catalog.Manifest, s survivor) bool {
	ids, line := []string{"", m.ClusterID}, m.Line // a disk without a readable log has no id
	for _, l := range slices.Backward(h.lines) {
		if l.Line == line {
			if ids = append(ids, l.ClusterID); l.Run != "" {
				line = l.Parent
			}
		}
	}
	return slices.Contains(ids, s.log.ClusterID)
}

// newestBackup returns the last good backup in the line of the source or that in the current line, whichever has the
// higher revision, or a zero value. A restore raises the revision, so the clusters that were restored since count.
func (h *storedHistory) newestBackup(src *databaseSource) catalog.Snapshot {
	current, _ := catalog.Current(h.lines)
	last := map[string]catalog.Snapshot{}
	for _, s := range h.snaps {
		if isNewer(s, last[s.Line]) && !s.Failed() {
			last[s.Line] = s
		}
	}
	if last[src.Line].Revision > last[current.Line].Revision {
		return last[src.Line]
	}
	return last[current.Line]
}

// laterHistory returns the id of the newest backup with writes of a history that revisions do not show to be later, or
// "": that of a cluster which was started empty after the current line began, or the current one if it went back, or
// if the source is of a line that no one has confirmed.
func (h *storedHistory) laterHistory(src Source) string {
	line := src.Line
	if src.Kind == state.KindStore {
		line = catalog.HistoryOf(h.lines, catalog.Snapshot{Line: line, Time: src.Time})
	}
	current, _ := catalog.Current(h.lines)
	isUnconfirmed := slices.ContainsFunc(h.lines, func(l catalog.Line) bool { return l.Line == line && l.Unconfirmed() })
	var last catalog.Snapshot
	for _, s := range h.snaps {
		if s.Line != line && h.captured.Reach(s).Revision > 1 && isNewer(s, last) &&
			slices.ContainsFunc(h.lines, func(l catalog.Line) bool {
				wentBack := l.Line == current.Line && l.Run == "" && s.Revision <= src.Revision &&
					src.Kind == state.KindStore && !s.Time.Before(src.Time)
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
	for _, b := range h.snaps {
		if b.Line == s.Line && b.Revision <= revision && isNewer(b, last) && !plan.Effect.Forked {
			last = b
		}
	}
	if reach := h.captured.Reach(last); reach.Revision > last.Revision && reach.Revision <= revision {
		s.Time = reach.Time
		s.Note = state.JoinNotes(s.Note, "it has all captured changes, from whose end the RPO counts")
	} else if s.Time = last.Time; last.ID != "" {
		s.Note = state.JoinNotes(s.Note, "it is at least as new as backup "+last.ID+", from whose time the RPO counts")
	}
}

// choosesState reports whether the program has chosen the state, and not a person by an id, a revision or a moment.
func (r *restoration) choosesState(src *databaseSource) bool {
	return (r.From == "" || src.Kind == "store") && (r.At == "" || r.At == "latest" || strings.HasPrefix(r.At, BeforeKey))
}

// refuseAbandoned refuses to choose a backup from before an accepted line, or from before the last restore if that had
// installed another state: an earlier one, on purpose, or a later one that the old data dirs still have.
func (r *restoration) refuseAbandoned(g *groundwork) []agents.Refusal {
	if g.src.Kind != "store" || g.src.Past || r.At != "" && r.At != "latest" {
		return nil
	}
	if l, _ := catalog.Current(g.history.lines); l.Accepted && l.Line != g.src.Line && r.From == "" {
		return []agents.Refusal{{
			What: fmt.Sprintf("backup %s is from before line %s, which was accepted and has no good backup", g.src.ID, l.Line),
			Risk: "the history that was given up returns", Flag: "--at " + g.src.ref(),
		}}
	}
	last := findLastRestore(g)
	if !last.Started.After(g.src.from.Backup.Time) || g.src.Revision >= last.TargetRevision {
		return nil
	}
	was, other := last.Source, r.commandLine("rollback", last.Run)+" or "
	isKept := false
	for _, s := range g.o.states {
		isKept = isKept || slices.Contains(s.Kept, last.Run)
	}
	switch {
	case was.Kind == "store" && was.Revision != g.src.Revision:
		other = ""
		if slices.ContainsFunc(g.history.snaps, func(s catalog.Snapshot) bool { return s.ID == was.ID && !s.Failed() }) {
			other = fmt.Sprintf("--at %s or ", changes.RefAt(was.ID, was.Revision))
		}
	case was.Kind != "survivor" || was.Revision <= g.src.Revision || !isKept:
		return nil
	}
	return []agents.Refusal{{
		What: fmt.Sprintf("backup %s with revision %d is from before restore %s, which installed revision %d of %s %s",
			g.src.ID, g.src.Revision, last.Run, was.Revision, was.Kind, was.ID),
		Risk: "that restore is undone",
		Flag: other + "--at " + g.src.ref(),
	}}
}

// findLastRestore returns the last restore that has opened a cluster, or a zero report. Only the hosts know of a
// restore whose record no store has accepted.
func findLastRestore(g *groundwork) (last Report) {
	for _, run := range g.history.runs {
		var report Report
		if run.Kind == catalog.RestoreRecords && run.Seen != nil && run.Started.After(last.Started) &&
			json.Unmarshal(run.Detail, &report) == nil {
			last, last.Run, last.Started = report, run.ID, run.Started
		}
	}
	if h := latest(g.o.states); h != nil && h.Ended && h.Plan.Kind == PlanRestore && h.Plan.proven() &&
		h.Plan.Started.After(last.Started) {
		s := h.Plan.Source
		last = Report{Run: h.Plan.Run, Started: h.Plan.Started, TargetRevision: h.Plan.TargetRevision,
			Source: ReportSource{Kind: s.Kind, ID: s.ID, Revision: s.Revision}}
	}
	return last
}

// hasFewKeys reports whether less than half of the keys of a backup remain. Leased keys come and go, and do not count
// if the manifest has their number.
func hasFewKeys(keys, leased int64, m catalog.Manifest) bool {
	if m.Leases > 0 && m.LeasedKeys == 0 {
		leased = 0
	}
	return (keys-leased)*2 < m.Keys-m.LeasedKeys
}
