package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// This file compares what a plan installs with the newest state that is known of the cluster.

// compareWithKnown adds the comparison to the facts, and its loss to the plan. path is the file of db.
func (pl *planner) compareWithKnown(ctx context.Context, plan *Plan, g *planInputs, path string,
	db *history.Database) error {
	if pl.Elsewhere != nil || pl.Sandbox || g.src.Kind == FromEmpty || plan.Live != nil { // nothing is lost
		return nil
	}
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("open the database in the spool: %w", err)
	}
	defer file.Close()
	c := pl.sources.newComparison(g, dbfile.State{File: file, Revision: db.Whole.Revision})
	c.selected, c.timing = pl.agentSet.selection(), pl.measureTiming(g)
	var newest *dbfile.Index
	g.facts.Comparison, newest = c.gatherFacts(ctx, plan, db)
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	g.facts.Disks = g.o.disks
	loss := decide.LossOf(g.facts)
	plan.Effect, plan.Source.Gap, plan.Source.FewLogs = loss.Effect, loss.Gap, loss.FewLogs
	if g.facts.Cluster.Serves() && (plan.Kind == PlanRestore || pl.DiscardWrites) { // else a write puts the run back
		plan.Effect.UntilStop = true
		plan.Effect.Summarize()
	}
	hasMajority := g.facts.Cluster.Serves() || history.FindFewLogs(g.o.disks, g.facts.Cluster.Size) == history.FewLogs{}
	if loss.Extent == decide.CountedWrites && hasMajority {
		plan.lastState = newest
	}
	if g.src.Kind == "survivor" && !plan.Source.Past && !loss.IsNone() {
		g.history.dateByBackup(plan, db.State.Revision)
	}
	return nil
}

// gatherFacts compares the database of the source with the newest state that can be read, and also returns the index
// of that state. A failure is a fact, too.
func (c comparison) gatherFacts(ctx context.Context, plan *Plan, db *history.Database) (*decide.Comparison,
	*dbfile.Index) {
	found := &decide.Comparison{Keys: db.State.Keys, LeasedKeys: db.State.Index.Leased(),
		TransientKeys: db.State.TransientKeys}
	found.BackupFork, found.BackupID = c.compareWithLatest(ctx, db.Whole)
	known, err := c.findKnown(ctx, db.Whole)
	found.Against, found.Disk, found.ForkedDisk = known.name, known.disk, known.forked
	if err == nil && found.BackupFork != history.ProvenFork {
		c.continueDeletion(ctx, known)
	}
	installed := dbfile.State{File: c.own.File, Revision: db.State.Revision}
	c.noteLaterNodes(ctx, plan, installed, known.State)
	if err == nil && known.State != installed {
		rule := c.newDataRule(c.answers, c.timing, db.State.Index, known.report.Index)
		found.Effect, err = history.EffectOf(ctx, installed, known.State, rule)
	}
	if err != nil {
		found.Failure = err.Error()
	} else {
		found.Unleased, found.AuthHash = known.report.Keys-known.report.Index.Leased(), known.report.AuthHash
		found.WentBack = c.hasGoneBack(ctx, known, db.State.Revision)
	}
	compared := max(db.State.Revision, known.Revision)
	found.Later = cmp.Or(c.findLaterChanges(compared), c.findLater(ctx, compared, known.report))
	found.LaterHistory, found.Uncompared = c.history.laterHistory(c.src.Source), c.describeUncompared(compared)
	found.Doubts = append(c.findStoredDoubts(ctx, known), known.doubt, c.describeSplit(known.forked), c.describeKept())
	if c.isHostless {
		found.Doubts = append(found.Doubts, "if you still have an old data dir, keep it, because it may have newer writes")
	}
	found.Unread = len(c.o.unreadable)
	return found, known.report.Index
}

// hasGoneBack returns [decide.Comparison].WentBack. installed is the revision of the source.
func (c comparison) hasGoneBack(ctx context.Context, known knownState, installed int64) bool {
	isBehindSource := known.Revision < installed && c.facts.Source.Foreign == ""
	return isBehindSource || c.disks.fleet.compareHistory(ctx, c.history.loaded, c.o).WentBack()
}

// findStoredDoubts returns why the stores may have more than a source that is a backup.
func (c comparison) findStoredDoubts(ctx context.Context, known knownState) (doubts []string) {
	if c.src.Kind != history.KindStore {
		return nil
	}
	for _, s := range c.archive.findRivals(ctx, c.history, *c.src.from.Manifest) {
		doubts = append(doubts, "backup "+s.ID+" may be of another history, and what only it has is not restored")
	}
	onlyBackupsAreLeft := known.File == c.own.File
	isChosen := c.At == "" || c.At == "latest" || strings.HasPrefix(c.At, BeforeKey)
	if onlyBackupsAreLeft && isChosen {
		doubts = append(doubts, c.archive.holdings(c.history).Doubts()...)
	}
	return doubts
}

// newDataRule returns which leased keys of some states are data, by the configuration and by the answers of a run.
func (c *call) newDataRule(a Answers, timing agents.Timing, states ...agents.Reader) agents.DataRule {
	o := c.agentOptionsWith(c.Answers)
	o.KeepLeased, o.DropLeased, o.Timing = a.KeepLeased, a.DropLeased, timing
	return agents.NewDataRule(c.Agents, o, states...)
}

// keeps returns whether a key keeps its lease, by the configuration and by the answers of a run.
func (c *call) keeps(a Answers) func(key string) bool {
	o := c.agentOptionsWith(c.Answers)
	o.KeepLeased, o.DropLeased = a.KeepLeased, a.DropLeased
	return func(key string) bool {
		_, kept := o.Keeps(key)
		return kept
	}
}

// A comparison finds the state with which a source is compared.
type comparison struct {
	*sourceFinder
	*planInputs
	own      dbfile.State  // all that the source has
	selected dbfile.Select // the keys for the index of a state that is opened
	timing   agents.Timing // of the source
}

func (sf *sourceFinder) newComparison(g *planInputs, own dbfile.State) comparison {
	return comparison{sourceFinder: sf, planInputs: g, own: own}
}

// A knownState is the newest state of the cluster that can be read.
type knownState struct {
	dbfile.State
	name   string // for a person
	report dbfile.Report
	disk   string // the member whose disk it is, or ""
	forked string // the same member, if its disk has another history than the source
	doubt  string // why a disk may have another history, or ""

	clusterID string
}

// findKnown opens the cluster if it serves, else the best disk if that is ahead of the source or of another cluster,
// else a disk that has another history. Without any of them, the result is the source's own file, which whole
// describes.
func (c comparison) findKnown(ctx context.Context, whole dbfile.Report) (knownState, error) {
	own := knownState{State: c.own, name: c.src.from.String(), report: whole, clusterID: c.src.from.ClusterID}
	if c.src.Kind == history.KindCluster {
		own.doubt = history.JoinNotes(c.src.from.Split, c.compareStopped(ctx, own))
		return own, nil
	}
	if len(c.o.healthy) > 0 {
		live, err := c.liveSource(ctx, c.history, c.o)
		if err != nil {
			return knownState{}, err
		}
		known, err := c.open(ctx, live)
		if err == nil {
			known.doubt = history.JoinNotes(live.from.Split, c.compareStopped(ctx, known))
		}
		return known, err
	}
	disks, _, err := c.disks.present(ctx, c.o)
	if err != nil {
		return knownState{}, err
	}
	disks = history.WithoutBlank(disks)
	if c.src.Kind == "survivor" {
		disks = c.history.replacedLast(disks, c.src.from, c.own.Revision)
	} else {
		disks, _ = history.MostAgreedFirst(disks)
	}
	if len(disks) > 0 && disks[0].IsUnusable() {
		return knownState{}, fmt.Errorf("etcd on %s keeps crashing: %s", disks[0].Name, disks[0].Log.DBDamage)
	}
	if len(disks) > 0 && (c.src.Kind != "survivor" || c.src.ID != disks[0].Name) {
		m := c.src.from.Manifest
		if m == nil || disks[0].MayExceed(*c.facts.Source.Backup) || !c.history.descendsFrom(*m, disks[0]) {
			best := *c.planInputs
			best.src = c.disks.survivorSource(c.history, disks[0], disks)
			known, err := c.open(ctx, best.src)
			c.o.noteDamage(disks[0].Name, err)
			c.o.hasSalvagedProbe = err == nil && best.src.isSalvaged
			if err == nil && c.At+c.From != "" && c.src.Kind != "survivor" {
				c.planInputs = &best
				known.doubt = c.compareStopped(ctx, known)
			}
			return known, err
		}
	}
	return c.findForkedDisk(ctx, own, disks), nil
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
	if c.backupRepository().Changes().Trust.Enforces() {
		lost += ", or has no valid signature"
	}
	listed := map[string]bool{}
	for _, s := range c.history.Snaps {
		if listed[s.ID] = true; s.Failed() {
			note(s.Time, s.Revision, lost, s.ID)
		} else {
			note(s.Time, s.Revision, "backup %s has revision %d, and was not compared", s.ID)
		}
	}
	last := findLastRestore(c.planInputs)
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
	c.spool.closeProbe()
	src.isProbe = true

	f := c.archive.newFinder(c.history, "")
	f.Create, f.Progress, c.spool.probe.finder = c.spool.createProbe, oneStage{c.Options.Progress, "compare"}, f
	f.Select = c.selected
	if known.File, err = f.Open(ctx, src.from); err == nil {
		known.name, known.report = src.from.String(), src.from.Report()
		known.Revision, known.clusterID = known.report.Revision, src.from.ClusterID
	}
	if src.Kind == "survivor" {
		known.disk = src.ID
	}
	return known, err
}

// findLater describes what was not compared and has changes after a revision, or later users than known; or returns "".
func (c comparison) findLater(ctx context.Context, revision int64, known dbfile.Report) string {
	if len(c.o.healthy) == 0 {
		last := c.history.newestBackup(c.src)
		isLater := last.Revision > revision
		if last.Revision == revision && last.ID != c.src.ID {
			m, err := c.history.Manifest(ctx, last)
			isLater = err == nil && known.HasEarlierAccess(m)
		}
		if !isLater {
			return ""
		}
		return fmt.Sprintf("what changed up to backup %s of %s", last.ID, stamp(last.Time))
	}
	for _, d := range c.disks.stopped(ctx, c.o) {
		// The revision of a member that runs and does not answer is only estimated.
		if reached := cmp.Or(d.Revision, d.LikelyRevision(c.facts.Source.Backup)); reached > revision && d.Name != c.src.ID {
			return fmt.Sprintf("what only the disk of %s has, up to revision %d", d.Name, reached)
		}
	}
	return ""
}

// findLaterChanges describes the captured changes after a revision, or returns "".
func (c comparison) findLaterChanges(revision int64) string {
	h := c.history
	last := h.newestBackup(c.src)
	if end := h.captured.End(last.Line, h.Snaps); end.Last > max(revision, last.Revision) {
		return fmt.Sprintf("what was captured up to revision %d of %s", end.Last, stamp(end.Time))
	}
	return ""
}

// describeKept returns a doubt if the spool has the last copy of an earlier run's source, or "".
func (c comparison) describeKept() string {
	kept, _ := filepath.Glob(c.spool.keptFile("*")) // none after an error
	if len(kept) == 0 || slices.Contains(kept, c.src.ID) {
		return ""
	}
	return kept[0] + " has the source of an earlier run, and was not compared"
}

// noteLaterNodes names the nodes of Kubernetes that a newer state has, and the installed one lacks. A kubelet registers
// its node only when it starts.
func (c comparison) noteLaterNodes(ctx context.Context, plan *Plan, installed, known dbfile.State) {
	for _, a := range c.Agents {
		if a.Kind != "kubernetes" {
			continue
		}
		dir := path.Join("/", strings.TrimPrefix(a.Name, a.Kind+" "), "minions") + "/"
		later := c.readBackedUpNodes(ctx, a.Name, max(installed.Revision, known.Revision))
		if known.File != nil && known != installed {
			later = append(later, readNames(ctx, known, dir)...)
		}
		if len(later) == 0 {
			continue
		}
		own := readNames(ctx, installed, dir)
		slices.Sort(later)
		later = slices.DeleteFunc(slices.Compact(later), func(name string) bool { return slices.Contains(own, name) })
		if len(later) > 0 {
			plan.Notes = append(plan.Notes, "these nodes joined later, and are missing until you run `systemctl restart "+
				"kubelet` on them after the restore: "+message.SafeLine(strings.Join(later, ", ")))
		}
	}
}

// readNames returns the names of the keys in a directory, as far as they can be read.
func readNames(ctx context.Context, s dbfile.State, dir string) (names []string) {
	for v, err := range dbfile.ReadState(ctx, s.File, s.Revision, dbfile.HistoryOptions{Keys: dbfile.WithPrefix(dir)}) {
		if err == nil {
			names = append(names, v.Key[len(dir):])
		}
	}
	return names
}

// readBackedUpNodes returns the nodes in the facts of the newest backup, if that is after a revision and can be read.
func (c comparison) readBackedUpNodes(ctx context.Context, agent string, revision int64) []string {
	last := c.history.newestBackup(c.src)
	if last.Revision <= revision {
		return nil
	}
	facts, _ := c.archive.readFacts(ctx, last) // without them, no node is named
	var observed struct{ Nodes struct{ Names []string } }
	for _, a := range facts.Agents {
		if a.Name == agent && json.Unmarshal(a.Data, &observed) == nil {
			return observed.Nodes.Names
		}
	}
	return nil
}
