package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// A gatherer collects the facts on which package decide works. It refuses nothing, and words no advice.
type gatherer struct {
	*call
	fleet   *fleet
	archive *storedBackups
	disks   *diskReader
}

// planInputs are what is known for a plan.
type planInputs struct {
	history *storedHistory
	o       *observation
	src     *databaseSource // nil until it is chosen
	facts   decide.Facts

	deletions   *decide.Deletions // nil if the source is not of the current line
	deletionErr error             // why they can be incomplete

	captureRestarted time.Time // see [history.Break]
}

// gather loads the stores and probes the members at the same time, and then asks the members that are not configured.
func (ga *gatherer) gather(ctx context.Context) (*planInputs, error) {
	g := &planInputs{}
	group, both := errgroup.WithContext(ctx)
	group.Go(func() (err error) {
		g.history, err = ga.archive.loadStores(both)
		return err
	})
	group.Go(func() (err error) {
		g.o, err = ga.fleet.probeMembers(both, "", true)
		return err
	})
	if err := group.Wait(); err != nil {
		return nil, err
	}
	ga.findMembers(ctx, g.history, g.o)
	g.history.addJournals(g.o.states)
	g.facts = decide.Facts{Now: ga.Now(), Cluster: ga.fleet.describeCluster(ctx, g.o),
		Stores: decide.Stores{Lines: g.history.Lines}}
	return g, nil
}

// addWentBack adds whether the cluster that serves lacks what its backups have, and then the disks that may have more.
func (ga *gatherer) addWentBack(ctx context.Context, stored *history.History, o *observation, f *decide.Facts) {
	h := ga.fleet.compareHistory(ctx, stored, o)
	if !h.WentBack() {
		return
	}
	backup := listedBackup(h.Backup)
	if m, err := stored.Manifest(ctx, h.Backup); err == nil {
		backup = ga.archive.backupOf(m)
	}
	reach := catalog.Moment{Revision: h.Reached}
	if latest := f.Stores.Latest; latest != nil && latest.ID == backup.ID {
		reach = catalog.Moment{Revision: latest.Reach(), Time: latest.CapturedAt} // these changes were read
	}
	f.Cluster.WentBack = &decide.WentBack{What: h.Describe(), Line: h.Line.Line, Backup: withChanges(backup, reach)}
	f.Disks = ga.disks.stopped(ctx, o)
}

// describeStored returns a source in a store as a backup.
func (ga *gatherer) describeStored(h *storedHistory, src *databaseSource) *history.Backup {
	b := ga.archive.backupOf(*src.from.Manifest)
	b.Captured, b.CapturedAt = src.Captured, h.captured.Reach(src.from.Backup).Time
	return &b
}

// describeAlternative returns a backup with all that an offer of it needs.
func (ga *gatherer) describeAlternative(ctx context.Context, g *planInputs, s catalog.Snapshot) history.Backup {
	b := listedBackup(s)
	if m, err := g.history.Manifest(ctx, s); err == nil { // else the command that is offered reports it
		b = ga.archive.backupOf(m)
		b.Foreign = ga.describeForeign(ctx, g, history.ClusterOfBackup(m), s.Line) != ""
	}
	return ga.archive.withReadableChanges(ctx, g.history, b, s)
}

// addLatest adds the latest stored state, and those of snaps that can be better.
func (ga *gatherer) addLatest(ctx context.Context, g *planInputs, latest *databaseSource, snaps []catalog.Snapshot) {
	stores, chosen, m := &g.facts.Stores, latest.from.Backup, *latest.from.Manifest
	stores.Latest = ga.describeStored(g.history, latest)
	stores.Latest.Foreign = ga.describeForeign(ctx, g, history.ClusterOfBackup(m), chosen.Line) != ""
	if latest.broken.Behind {
		stores.Break, stores.UnsignedUntil = latest.broken.Why, latest.broken.Unsigned
		g.captureRestarted = latest.broken.Restarted
	}
	if line, _ := g.history.Line(chosen.Line); line.Run == "" && line.Sight != nil && !line.Elsewhere {
		open, err := history.ReadMissed(ctx, ga.backupRepository(), g.history.Lines, g.history.Snaps)
		stores.IsSettled = err == nil && len(open) == 0
	}
	imports, newest := g.history.importLines(), map[string]catalog.Snapshot{}
	var earlier []catalog.Snapshot
	for _, s := range snaps {
		switch {
		case s.Failed() || imports[s.Line] || s.ID == chosen.ID:
		case s.Line == chosen.Line:
			isEarlierInStore := s.Revision < chosen.Revision && s.SharesStore(chosen) // whatever its time is
			if isEarlierInStore || s.Revision <= chosen.Revision && isNewer(chosen, s) {
				earlier = append(earlier, s)
			}
		case !s.Time.Before(newest[s.Line].Time):
			newest[s.Line] = s
		}
	}
	for _, line := range slices.Sorted(maps.Keys(newest)) {
		// Only the manifests of rivals are read.
		if s := newest[line]; g.facts.IsRival(withChanges(listedBackup(s), g.history.captured.Reach(s))) {
			stores.Others = append(stores.Others, ga.describeAlternative(ctx, g, s))
		}
	}
	for _, s := range ga.archive.findRivals(ctx, g.history, m) {
		stores.Unseen = append(stores.Unseen, ga.describeAlternative(ctx, g, s))
	}
	stores.Earlier = ga.archive.findUnlike(ctx, g.history, earlier, *stores.Latest)
	ga.addAcknowledged(ctx, g)
}

// addAcknowledged adds what was acknowledged since the earlier backups. These backups can be older than
// the day that addDeletion searches.
func (ga *gatherer) addAcknowledged(ctx context.Context, g *planInputs) {
	earlier := g.facts.Stores.Earlier
	if len(earlier) == 0 {
		return
	}

	oldest := earlier[len(earlier)-1]
	g.facts.Acknowledged = decide.DeletionIntent.Read(ctx, ga.backupRepository(), oldest.Line, oldest.Time)
	g.facts.AcknowledgedMembers = decide.MembersIntent.Read(ctx, ga.backupRepository(), oldest.Line, oldest.Time)
}

// addAmbiguity adds the states that --at can mean.
func (ga *gatherer) addAmbiguity(ctx context.Context, g *planInputs, e *history.AmbiguityError) {
	g.facts.Ambiguity = &decide.Ambiguity{What: e.What, Risk: e.Risk}
	for _, r := range e.Readings {
		reading := decide.Reading{Choice: r.Choice}
		if r.Backup != nil {
			reading.Backup = new(ga.describeAlternative(ctx, g, *r.Backup))
		}
		g.facts.Ambiguity.Readings = append(g.facts.Ambiguity.Readings, reading)
	}
}

// addCompetingDisks adds the disks that a restore can choose, and what the stores know of them.
func (g *planInputs) addCompetingDisks(disks []history.Disk) {
	g.facts.Disks, g.facts.DisksCompete = disks, true
	stores := &g.facts.Stores
	current, _ := catalog.Current(g.history.Lines)
	for _, d := range disks {
		if !g.history.hasEndOf(d) {
			stores.Unstored = append(stores.Unstored, d.Name)
		}
		if g.history.restoredSince(current.Time, d.Log.ClusterID) {
			stores.Rebuilt = append(stores.Rebuilt, d.Log.ClusterID)
		}
	}
}

// addSource adds the chosen source, as far as it is known before its database is fetched.
func (ga *gatherer) addSource(ctx context.Context, g *planInputs) {
	src := g.src
	g.facts.Source = &decide.Source{
		Kind: decide.SourceKind(src.Kind), ID: src.ID, Revision: src.Revision, Past: src.Past, Text: src.from.String(),
		Ref:   history.Point{Source: src.from, Revision: src.Revision, Past: src.Past}.Ref(),
		Aside: ga.Sandbox || ga.Elsewhere != nil,
	}
	if src.Kind == history.KindStore {
		g.facts.Source.Backup = ga.describeStored(g.history, src)
	}
	if src.listsMembers() {
		ga.addForeign(ctx, g, history.ClusterOfBackup(*src.from.Manifest).Members)
	}
	g.facts.Stores.LastRestore = g.describeLastRestore()
}

// describeLastRestore returns the last restore that has opened a cluster, or nil.
func (g *planInputs) describeLastRestore() *decide.PastRestore {
	last := findLastRestore(g)
	if last.Run == "" {
		return nil
	}
	was := last.Source
	past := &decide.PastRestore{Run: last.Run, Started: last.Started, Opened: last.TargetRevision}
	past.Installed = decide.Source{
		Kind: decide.SourceKind(was.Kind), ID: was.ID, Revision: was.Revision, Ref: archive.RefAt(was.ID, was.Revision),
	}
	if was.Kind == history.KindStore {
		past.Available = slices.ContainsFunc(g.history.Snaps, func(s catalog.Snapshot) bool {
			return s.ID == was.ID && !s.Failed()
		})
		return past
	}
	for _, s := range g.o.states {
		past.Available = past.Available || slices.Contains(s.Kept, last.Run)
	}
	return past
}

// findLastRestore returns the last restore that has opened a cluster, or a zero report. Only the hosts know of a
// restore whose record no store has accepted.
func findLastRestore(g *planInputs) (last Report) {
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

// findMembers loads the cluster's own list of members, from the newest backup or a member's disk, and asks the members
// on it that are not configured: after a replacement, the cluster may serve without any configured member.
func (ga *gatherer) findMembers(ctx context.Context, history *storedHistory, o *observation) {
	if ga.Elsewhere != nil || ga.Sandbox { // the old cluster is elsewhere, and may still serve
		return
	}
	take := func(l memberList) {
		if len(l.members) > 0 && (o.last == nil || l.time.After(o.last.time)) {
			o.last = &l
		}
	}
	for _, name := range slices.Sorted(maps.Keys(o.states)) {
		s := o.states[name]
		take(memberList{from: "the data dir of " + name, time: s.LastWrite, members: s.Listed, learners: s.Learners})
	}
	var after time.Time
	if o.last != nil {
		after = o.last.time
	}
	if m := ga.newestOwnManifest(ctx, history, o, after); m != nil {
		take(memberList{from: "backup " + m.ID, time: m.Time, members: votersOf(*m), learners: learnersOf(*m)})
	} else if len(ga.answers.Fenced) > 0 {
		if m := ga.newestOwnManifest(ctx, history, o, time.Time{}); m != nil {
			o.backedUp = votersOf(*m)
		}
	}
	if o.last == nil {
		return
	}
	ga.fleet.listed = len(o.last.members)
	var unknown []hostapi.ListedMember
	for _, l := range o.last.members {
		if ga.fleet.configuredAs(ctx, l) == nil {
			unknown = append(unknown, l)
		}
	}
	o.last.quorum = ga.fleet.askListed(ctx, unknown, o)
}

// addDeletion adds the open mass deletion that the stores show, if the source is of this cluster's current line.
func (ga *gatherer) addDeletion(ctx context.Context, g *planInputs) {
	if ga.Sandbox || g.src == nil || g.src.Kind == FromEmpty {
		return
	}
	current, _ := catalog.Current(g.history.Lines)
	isOfOtherLine := g.src.Kind == history.KindStore && g.src.Line != current.Line
	if isOfOtherLine || g.src.from.ClusterID != current.ClusterID || g.facts.Source.Foreign != "" {
		return
	}
	// A state from before the searched backups has the deleted keys, and without hosts no later state is offered.
	searched := decide.SearchedBackups(g.history.Snaps, current.Line, ga.asked)
	if ga.isHostless && g.src.Kind == history.KindStore && len(searched) > 0 && g.src.Revision < searched[0].Revision {
		return
	}
	finder := ga.archive.newFinder(g.history, "")
	found, err := decide.FindDeletions(ctx, finder, ga.backupRepository(), current.Line, cmp.Or(g.src.latest, g.src).from)
	g.deletions, g.deletionErr = found, err
	g.facts.AddDeletions(found)
	if g.o.servedRevision() == 0 || ga.Elsewhere != nil || g.facts.Cluster.WentBack != nil {
		return
	}
	if keys, err := ga.fleet.countKeys(ctx, g.o.healthy[0]); err == nil { // else only the comparison can find out
		g.facts.Deletion, g.facts.Cluster.Missing = found.CompareRunning(keys)
		g.facts.Cluster.Keys = keys.All
	}
}

// countKeys counts the keys of a member that serves.
func (fl *fleet) countKeys(ctx context.Context, endpoint string) (etcd.KeyCount, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	c, err := fl.Connect([]string{endpoint})
	if err != nil {
		return etcd.KeyCount{}, err
	}
	defer func() { _ = c.Close() }() // only reads
	return c.CountKeysByKind(ctx, endpoint)
}

// continueDeletion follows the keys from the end of the stores to the newest known state.
func (g *planInputs) continueDeletion(ctx context.Context, known knownState) {
	if g.deletions == nil || known.forked != "" || known.clusterID != g.src.from.ClusterID {
		return
	}
	found, err := g.deletions.Continue(ctx, decide.CheckedDatabase{File: known.File, Report: known.report})
	g.deletionErr, g.facts.Deletion = cmp.Or(err, g.deletionErr), found.Open()
}

// checkDeletion returns a warning if the search for mass deletions was incomplete.
func (g *planInputs) checkDeletion() []message.Finding {
	if g.deletionErr == nil {
		return nil
	}
	return []message.Finding{{Name: "mass-deletion", Severity: message.Warning,
		What: decide.DescribeUnknownDeletions(g.deletionErr)}}
}
