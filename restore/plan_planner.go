package restore

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A planner writes new plans. It gathers facts, asks package decide, and prepares the database.
type planner struct {
	*call
	spool    *spool
	fleet    *fleet
	archive  *storedBackups
	agentSet *agentSet
	disks    *diskReader
	gatherer *gatherer
	sources  *sourceFinder
	preparer *preparer
	// stepsOf returns the steps of a new plan, by its kind of run.
	stepsOf func(*Plan) []Step
}

// newPlan returns a plan without a source.
func (pl *planner) newPlan(kind PlanKind) (Plan, error) {
	token := make([]byte, 16)
	if _, err := rand.Read(token); err != nil {
		return Plan{}, err
	}
	plan := Plan{Format: planFormat, Run: catalog.NewID(catalog.KindRun), Kind: kind, Cluster: pl.Cluster,
		Started: pl.Now().UTC(),
		Request: SavedRequest{At: pl.At, From: pl.From, Answers: pl.answers, ReplaceHealthy: pl.ReplaceHealthy == pl.Cluster},
		Without: pl.without, Hostless: pl.isHostless, Bump: Bump, Token: "requorum-" + hex.EncodeToString(token)}
	if pl.Elsewhere != nil {
		plan.Elsewhere = pl.Elsewhere.Cluster
	}
	for _, m := range pl.targets() {
		plan.Members = append(plan.Members, m.Member)
	}
	if pl.isLive {
		plan.Live = &liveState{}
	}
	plan.Steps = pl.stepsOf(&plan)
	plan.Commands = pl.commandsOf(&plan).Names()
	return plan, nil
}

// A chooser returns the source of a plan, and adds its facts to the planInputs. Its error may contain the [Refusal]s of
// other packages.
type chooser func(*planInputs) (*databaseSource, error)

// spoolName returns the name of a new plan's files in the spool. A plan that is only shown leaves those of its run
// alone.
func (pl *planner) spoolName(plan *Plan) string { return cmp.Or(pl.rehearsal, plan.Run) }

// planOn completes a plan with the source that choose returns. Before the database is fetched, it collects all checks
// and refusals that do not need it, and returns them as an error. It does the same with the others afterwards.
func (pl *planner) planOn(ctx context.Context, plan *Plan, choose chooser) (*preparedFile, error) {
	if len(plan.Members) == 0 {
		return nil, errors.New("every member is left out with --without: nothing would be rebuilt")
	}
	if err := pl.checkAskable(*plan); err != nil {
		return nil, err
	}
	ctx = etcd.WithSharedLogins(ctx)
	begun := pl.Now()
	defer pl.spool.closeProbe()
	g, err := pl.gatherer.gather(ctx)
	if err != nil {
		return nil, err
	}
	p, db, err := pl.openSource(ctx, plan, g, choose)
	if err != nil {
		return nil, err
	}
	if err := pl.completePlan(ctx, plan, g, p, db); err != nil {
		p.close()
		return nil, err
	}
	plan.recordStep(StepPrepare, begun, pl.Now())
	return p, nil
}

// completePlan compares the open database of the source with all that is known, and prepares it for the new members.
func (pl *planner) completePlan(ctx context.Context, plan *Plan, g *planInputs, p *preparedFile,
	db *history.Database) error {
	plan.Source = g.src.Source // fetching may have added to it
	plan.Source.Revision = db.State.Revision
	g.facts.Source.Gap, g.facts.Source.FewLogs = g.src.Gap, g.src.FewLogs

	err := pl.compareWithKnown(ctx, plan, g, p.path, db)
	pl.spool.closeProbe()
	if err != nil {
		return err
	}
	if err := pl.disks.noteDisks(ctx, plan, g.o); err != nil {
		return err
	}
	if keys := plan.noteV2Keys(); plan.mayServeV2(g.o.states) {
		g.facts.V2Keys = keys
	}

	plan.raiseRevision(g.o, db.Whole.Revision)
	if err := pl.planDatabase(ctx, plan, g, p, db.State); err != nil || pl.CheckPlan == nil {
		return err
	}
	return pl.CheckPlan(ctx, plan.shown())
}

// openSource chooses the source, and opens its database. Only that shows the revision of a disk with all of its log. If
// it is behind the stores, the source is chosen again with this knowledge, at most once for each disk.
func (pl *planner) openSource(ctx context.Context, plan *Plan, g *planInputs, choose chooser) (*preparedFile,
	*history.Database, error) {
	blank, gathered := *plan, g.facts
	for {
		if err := pl.planSource(ctx, plan, g, choose); err != nil {
			return nil, nil, err
		}
		p, db, err := pl.preparer.openInSpool(ctx, pl.spoolName(plan), g.src)
		if err != nil {
			return nil, nil, errors.Join(pl.archive.adviseEarlier(ctx, g, err), pl.assess(plan.Kind.action(), g.facts).Err())
		}
		g.facts.Source.Revision = db.State.Revision
		i := slices.IndexFunc(g.o.disks, func(d history.Disk) bool { return d.Name == g.src.ID && d.Replayed == 0 })
		if i < 0 || !g.facts.IsChoiceBehind() {
			return p, db, nil
		}
		g.o.disks[i].Replayed = max(1, db.State.Revision)
		p.close()
		if err := pl.spool.remove(pl.spoolName(plan)); err != nil {
			return nil, nil, err
		}
		*plan, g.facts = blank, gathered
	}
}

// planSource chooses the source. It makes all checks and refusals that need only the stores' manifests, the
// configuration and the state of the hosts.
func (pl *planner) planSource(ctx context.Context, plan *Plan, g *planInputs, choose chooser) (err error) {
	stored, o := g.history, g.o
	if err := pl.fleet.refuseBusy(o, plan.Kind, plan.Run, plan.Ends); err != nil {
		return err
	}
	if err := pl.fleet.checkFenced(o); err != nil {
		return err
	}
	plan.Checks = slices.Concat(pl.fleet.checkUnconfigured(ctx, o), pl.fleet.checkHosts(o), pl.fleet.checkHooks(o),
		pl.fleet.checkOldCluster(ctx), pl.fleet.checkDroppedLearners(ctx, o))
	for _, c := range plan.Checks {
		if (c.Name == hostapi.ServiceCheck || c.Name == learnersCheck) && c.Severity == message.Warning {
			pl.warnIfUnseen(c.Subject + ": " + c.What)
		}
	}
	g.src, err = choose(g)
	if ambiguity, ok := errors.AsType[*history.AmbiguityError](err); ok {
		pl.gatherer.addAmbiguity(ctx, g, ambiguity)
		err = nil // package decide words the refusal
	}
	refusals, err := agents.SplitRefusals(err)
	if err != nil {
		return err
	}
	if pl.ReplaceHealthy != pl.Cluster && plan.Kind == PlanRestore { // only the refusal needs it
		pl.gatherer.addWentBack(ctx, stored.loaded, o, &g.facts)
	}
	if g.src != nil {
		pl.gatherer.addSource(ctx, g)
	}
	if plan.Kind == PlanRestore {
		pl.gatherer.addDeletion(ctx, g)
	}
	stores, doubts := pl.archive.checkStores(stored)
	if !pl.Sandbox {
		g.facts.Stores.Doubts = doubts
	}
	d := pl.assess(plan.Kind.action(), g.facts)
	if d.Refuses(decide.OtherHistory, decide.WrongState) { // the person has to choose first
		g.src = nil
	}
	plan.Checks = slices.Concat(plan.Checks, stores, pl.archive.checkDrill(ctx, stored, g.src))
	plan.addHistory(stored, o, g.src, pl.Now())
	plan.Sight = pl.archive.describeSight(stored, plan)
	if g.src == nil {
		return obstacles(plan.Checks, d, refusals...)
	}
	plan.survivesKill = o.survivesKill()
	plan.Checks = append(plan.Checks, pl.checkVersion(plan, o, g.src))
	if pl.needsLogin(plan) {
		plan.Checks = append(plan.Checks, pl.checkStoredLogin(g.src)...)
	}
	isOnlyServing := len(o.healthy) > 0 && failedChecks(plan.Checks) == nil &&
		!d.Refuses(decide.ForeignData, decide.LostWrites)
	// A file is on this machine, and only its database lists the members.
	if pl.rehearsal != "" && isOnlyServing || g.src.Kind == history.KindFile {
		return nil
	}
	return obstacles(plan.Checks, d)
}

// addHistory adds what the stores and the hosts know of the cluster's past. src may be nil.
func (p *Plan) addHistory(history *storedHistory, o *observation, src *databaseSource, now time.Time) {
	source := ""
	if src != nil {
		source = src.ID
		p.Source = src.Source
	}
	p.LastServed = refineLastServed(history.lastServed(source), o, now)
	p.Highest, p.HighestFrom = history.highestRevision()
	p.listed = map[string]bool{}
	for _, s := range history.Snaps {
		p.listed[s.ID] = true
	}
	for _, s := range history.captured.Streams {
		p.listed[fmt.Sprint(s.Name, s.End().Last)] = true
	}
	unlisted := history.Unlisted()
	if repository.Repeats(history.LinesErr, history.SnapsErr) {
		unlisted = history.SnapsErr
	}
	if unlisted != nil {
		p.noteFailure(progress.FailureNotef("not every store answered: %v", unlisted).InOneLine())
	}
}

// oldestVersion is the oldest etcd that a restore can start.
const oldestVersion = "3.4.0"

// checkVersion finds the version of the servers and writes it into the plan.
func (pl *planner) checkVersion(plan *Plan, o *observation, src *databaseSource) message.Finding {
	version, check, err := pl.fleet.findVersion(o, src)
	if err != nil {
		return message.Finding{Name: VersionCheck, Severity: message.Critical, What: err.Error()}
	}
	if plan.TargetVersion = version; lessVersion(version, oldestVersion) {
		check.Severity = message.Critical
		check.What += ", and a restore needs etcd " + minor(oldestVersion) + " or later: install that on the members, " +
			"where these backups then work; or restore by hand, with requorum export and etcdctl snapshot restore"
	}
	return check
}

// databaseFindings are the refusals that need the database.
type databaseFindings struct {
	decision decide.Decision
	unfit    []agents.Refusal // of hosts whose certificates and keys do not fit it
	keys     agents.Decision
}

// checkDatabase adds the checks that need the database to the plan, and returns the refusals.
func (pl *planner) checkDatabase(ctx context.Context, plan *Plan, g *planInputs, p *preparedFile,
	report dbfile.Report) (found databaseFindings, err error) {
	// The agents are asked only now, because the backup may contain their addresses.
	stored := func() *history.History { return g.history.loaded }
	var oldMembers []catalog.Member
	if g.src.listsMembers() {
		oldMembers = g.src.from.Manifest.Members
	}
	if err := pl.agentSet.planAgents(ctx, stored, plan, p, oldMembers); err != nil {
		return found, err
	}
	plan.Checks = append(plan.Checks, pl.agentSet.checkSettings(plan)...)
	if err := pl.agentSet.planPrimaries(ctx, plan, p.index); err != nil {
		return found, err
	}
	if found.unfit, err = pl.compareControlPlane(ctx, plan, g, p.path, report); err != nil {
		return found, err
	}
	if !g.src.listsMembers() {
		pl.gatherer.addForeign(ctx, g, listedIn(report))
	}
	plan.Checks = append(plan.Checks, g.checkDeletion()...)
	found.decision = pl.assess(plan.Kind.action(), g.facts)
	for _, w := range found.decision.Warnings() {
		plan.Checks = append(plan.Checks, message.Finding{Name: w.Rule, Severity: message.Warning, What: w.String()})
		pl.warnIfUnseen(w.String())
	}
	plan.Checks = append(plan.Checks, checkFile(report)...)
	if pl.needsLogin(plan) {
		plan.Checks = append(plan.Checks, pl.checkLogin(p, report))
	}
	plan.Checks = append(plan.Checks, pl.fleet.checkSizes(g.o, report.CompactSize)...)
	pl.planLeases(plan, g)
	found.keys, err = pl.preparer.decideKeys(plan, report.Index)
	return found, err
}

// planDatabase makes the checks and refusals that need the database, and prepares it for the new members.
func (pl *planner) planDatabase(ctx context.Context, plan *Plan, g *planInputs, p *preparedFile,
	report dbfile.Report) error {
	found, err := pl.checkDatabase(ctx, plan, g, p, report)
	if err != nil {
		return err
	}
	d := found.keys
	refusals := slices.Concat(found.unfit, d.Refusals, pl.agentSet.refuseUnheld(plan, p.index))
	if err := obstacles(plan.Checks, found.decision, refusals...); err != nil {
		return err
	}
	if err := pl.preparer.editDatabase(ctx, plan, p, report, d); err != nil {
		return err
	}
	// The estimate above is accurate to a few percent.
	return failedChecks(pl.fleet.checkSizes(g.o, plan.Prepared.Size))
}

func (pl *planner) checkAskable(plan Plan) error {
	if pl.Askable == nil {
		return nil
	}
	return pl.Askable(plan)
}

// raiseRevision sets the target revision above every known one: of the stores, which the plan has already, of its
// database, of disks, running members and earlier runs.
func (p *Plan) raiseRevision(o *observation, database int64) {
	var seen []decide.Sighting
	add := func(revision int64, from string) {
		seen = append(seen, decide.Sighting{Revision: revision, From: from})
	}
	add(p.Highest, p.HighestFrom)
	add(database, "the database itself")
	for _, s := range o.statuses {
		if s.Err == nil {
			add(s.Revision, "member at "+s.Endpoint)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(o.states)) {
		if j := o.states[name].Journal; j != nil && j.Run != p.Run {
			add(planOf(j).TargetRevision, "run "+j.Run)
		}
	}
	var disks []history.Disk
	for _, name := range slices.Sorted(maps.Keys(p.Disks)) {
		disks = append(disks, history.Disk{Name: name, Revision: p.Disks[name].DBRevision})
	}
	for _, c := range p.Source.Candidates { // they can be kept dirs, or those of another cluster
		disks = append(disks, history.Disk{Name: c.ID, Revision: c.Revision})
	}
	highest := decide.Highest(disks, seen...)
	p.Highest, p.HighestFrom, p.TargetRevision = highest.Revision, highest.From, highest.Revision+p.Bump
}

// checkFile checks what only the database file contains: alarms, and a downgrade.
func checkFile(report dbfile.Report) (checks []message.Finding) {
	checks = append(checks, message.Finding{Name: diagnosis.DatabaseCheck, Severity: message.OK,
		What: fmt.Sprintf("revision %d, %s, %s",
			report.Revision, catalog.Count(report.Keys, "key"), catalog.Size(report.Size))})
	for _, a := range report.Alarms {
		c := message.Finding{Name: "alarms", Severity: message.Warning, What: "the source has alarm " + a.Type +
			"; it is cleared"}
		switch a.Type {
		case etcd.AlarmNoSpace:
			c.What += fmt.Sprintf(". It had reached its quota with %s, and has some %s without its history: "+
				"the members' --quota-backend-bytes must be well above that", catalog.Size(report.Size),
				catalog.Size(report.CompactSize))
		case etcd.AlarmCorrupt:
			c.Severity, c.What = message.Critical, "the source has a CORRUPT alarm: one member's data differed from "+
				"the others', and nobody knows which was right; choose an earlier backup with --at"
		}
		if !slices.ContainsFunc(checks, c.Equal) { // each member raises its own alarm
			checks = append(checks, c)
		}
	}
	if report.Downgrade {
		checks = append(checks, message.Finding{Name: "downgrade", Severity: message.Warning,
			What: "a downgrade was under way in the " +
				"source; its mark is removed"})
	}
	return checks
}

// failedChecks returns an error if a check has failed.
func failedChecks(checks []message.Finding) error {
	if slices.ContainsFunc(checks, func(c message.Finding) bool { return c.Severity == message.Critical }) {
		return &ChecksError{Checks: checks}
	}
	return nil
}

// obstacles joins failed checks, the refusals of a decision and those of other packages to one error, or nil.
func obstacles(checks []message.Finding, d decide.Decision, others ...agents.Refusal) error {
	failed := failedChecks(checks)
	needsRepair := slices.ContainsFunc(checks, func(c message.Finding) bool {
		return c.Severity == message.Critical && c.Name != hostCheck
	})
	if failed != nil && d.Fails() && !needsRepair {
		failed = &message.Error{Err: failed, Offer: d.Offer}
	}
	return errors.Join(failed, agents.JoinRefusals(append(d.Refusals(), others...)))
}
