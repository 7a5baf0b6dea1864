package restore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/identity"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage/catalog"
)

// planOnly is [Restorer.Plan].
func (r *restoration) planOnly(ctx context.Context) (Plan, error) {
	defer r.notePlanning()()
	r.rehearses = true
	last, err := r.latest(ctx)
	if err != nil {
		last = nil // the checks report unreachable hosts, with all other problems
	}
	r.sweepSpool(last)
	var outdated *outdatedRun
	if last != nil && !last.Ended {
		if outdated, err = r.judgeUnfinished(ctx, last); err != nil {
			return Plan{}, err
		}
		if outdated == nil {
			return Plan{}, r.unfinishedError(last)
		}
	}
	plan, p, err := r.planRestore(ctx, outdated)
	if err == nil {
		err = r.awaitPrediction(ctx, &plan, p)
	}
	p.close()
	return plan.shown(), errors.Join(err, r.removeSpool(plan.Run))
}

// refuseUnfinished returns an error if the hosts remember an unfinished run.
func (r *restoration) refuseUnfinished(ctx context.Context) error {
	last, err := r.latest(ctx)
	if err != nil {
		return nil // the checks report unreachable hosts, with all other problems
	}
	if last != nil && !last.Ended {
		return r.unfinishedError(last)
	}
	return nil
}

// unfinishedError is the error of a command that cannot begin because of an unfinished run.
func (r *restoration) unfinishedError(last *HostRun) error {
	err := fmt.Errorf("run %s, a %s of %s begun at %s, is unfinished (%d of %d steps done): continue with %q",
		last.Plan.Run, last.Plan.Kind, last.Plan.Source.ID, stamp(last.Plan.Started), last.Plan.progress(),
		len(last.Plan.Steps), r.resumeCommand(last.Plan))
	if undo := r.commandLine("rollback"); undo != r.resumeCommand(last.Plan) && !last.Plan.isRemovalBegun() {
		err = fmt.Errorf("%w, or undo it with %q", err, undo)
	}
	if last.Lock != nil && !last.LockDead {
		return &LockedError{Member: last.Members[0], Lock: *last.Lock, Age: r.Now().Sub(last.Lock.Heartbeat)}
	}
	return err
}

// resumeCommand returns the command that resumes an unfinished run.
func (r *restoration) resumeCommand(plan Plan) string {
	switch {
	case plan.Kind == PlanRollback || plan.Abandoned:
		return r.commandLine("rollback")
	case plan.Kind == PlanReplace:
		return r.replaceCommand(plan.Replace.Member)
	}
	return r.commandLine("restore")
}

// newPlan returns a plan without a source.
func (r *restoration) newPlan(kind PlanKind) (Plan, error) {
	token := make([]byte, 16)
	if _, err := rand.Read(token); err != nil {
		return Plan{}, err
	}
	plan := Plan{Format: PlanFormat, Run: catalog.NewID(catalog.KindRun), Kind: kind, Cluster: r.Cluster,
		Started: r.Now().UTC(),
		Request: Request{At: r.At, From: r.From, Answers: r.answers, ReplaceHealthy: r.ReplaceHealthy == r.Cluster},
		Without: r.without, Bump: Bump, Token: "requorum-" + hex.EncodeToString(token)}
	if r.Elsewhere != nil {
		plan.Elsewhere = r.Elsewhere.Cluster
	}
	for _, m := range r.targets() {
		plan.Members = append(plan.Members, m.Member)
	}
	plan.Steps = r.planSteps(plan.kind())
	return plan, nil
}

// planRestore plans a restore and prepares the database, whose prediction continues in the background. The plan
// replaces that of an outdated run, which may be nil.
func (r *restoration) planRestore(ctx context.Context, outdated *outdatedRun) (Plan, *preparedFile, error) {
	if outdated != nil && outdated.installed { // the freshest source continues the one that was asked for
		o := *r.Options
		o.At, o.From, o.Elsewhere = "", "", nil
		r.Options = &o
	}
	plan, err := r.newPlan(PlanRestore)
	if err != nil {
		return plan, nil, err
	}
	if outdated != nil && !outdated.opened { // the new plan takes over its files
		if err := (&execution{restoration: r, plan: &outdated.plan}).keepLastCopy(ctx); err != nil {
			return plan, nil, err
		}
	}
	outdated.mark(&plan)
	p, err := r.planOn(ctx, &plan, func(history *storedHistory, o *observation) (*databaseSource, error) {
		plan.Request.ReplaceHealthy = plan.Request.ReplaceHealthy && quorumOf(r.configuredVoters(o)) != QuorumNo
		history.addJournals(o.states)
		var src *databaseSource
		var err error
		if r.keepsPoint(outdated) {
			plan.Request.At, plan.Request.From = outdated.plan.Request.At, outdated.plan.Request.From
			src, err = r.reloadPoint(ctx, outdated)
		} else {
			src, err = r.chooseSource(ctx, history, o)
		}
		if src != nil && src.Kind == FromEmpty {
			plan.Notes = append(plan.Notes, r.openNote(src))
		}
		if src != nil && outdated != nil && outdated.opened {
			src.undone = outdated.plan.memberNames()
		}
		return src, err
	})
	return plan, p, err
}

// A chooser returns the source of a plan. Its error may contain [Refusal]s.
type chooser func(*storedHistory, *observation) (*databaseSource, error)

// planOn completes a plan with the source that choose returns. Before the database is fetched, it collects all checks
// and refusals that do not need it, and returns them as an error. It does the same with the others afterwards.
func (r *restoration) planOn(ctx context.Context, plan *Plan, choose chooser) (*preparedFile, error) {
	if len(plan.Members) == 0 {
		return nil, errors.New("every member is left out with --without: nothing would be rebuilt")
	}
	if err := r.checkAskable(*plan); err != nil {
		return nil, err
	}
	begun := r.Now()
	defer r.closeProbe()
	g, err := r.planSource(ctx, plan, choose)
	if err != nil {
		return nil, err
	}
	p, db, err := r.openInSpool(ctx, plan.Run, g.src)
	if err != nil {
		return nil, errors.Join(r.adviseEarlier(ctx, g, err), obstacles(plan.Checks, g.open))
	}
	plan.addFileFacts(g.src, db)
	refusals, err := r.compareWithKnown(ctx, plan, g, p.path, db)
	r.closeProbe()
	if g.open = append(g.open, refusals...); err == nil {
		err = r.noteDisks(ctx, plan, g.o)
	}
	if err == nil {
		err = r.planDatabase(ctx, plan, g, p, db.State)
	}
	if err != nil {
		p.close()
		return nil, err
	}
	plan.recordStep(StepPrepare, begun, r.Now())
	return p, nil
}

// A groundwork is what is known for a plan before its database is fetched.
type groundwork struct {
	history *storedHistory
	o       *observation
	src     *databaseSource
	open    []agents.Refusal // that are reported together with those of the database
}

// planSource chooses the source. It makes all checks and refusals that need only the stores' manifests, the
// configuration and the state of the hosts.
func (r *restoration) planSource(ctx context.Context, plan *Plan, choose chooser) (*groundwork, error) {
	history, o, err := r.gather(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.refuseBusy(o, plan.Kind, plan.Run, plan.Ends); err != nil {
		return nil, err
	}
	r.findMembers(ctx, history, o)
	if err := r.checkFenced(o); err != nil {
		return nil, err
	}
	plan.Checks = slices.Concat(r.checkUnconfigured(ctx, o), r.checkHosts(o), r.checkHooks(o), r.checkOldCluster(ctx))
	for _, c := range plan.Checks {
		if c.Name == "service" && c.Status == CheckWarning {
			r.warnIfUnseen(c.Member + ": " + c.Detail)
		}
	}
	lists := r.listVoters(ctx, o)
	if r.ReplaceHealthy != r.Cluster && plan.Kind == PlanRestore { // only the refusal needs it
		o.history = r.compareHistory(ctx, o)
	}
	if o.history.WentBack != "" {
		highest, _ := history.highestRevision()
		o.fuller = r.findFullerDisk(ctx, o, highest)
	}
	alive := r.refuseQuorum(o, lists)
	if plan.Kind == PlanRollback { // which expects that the new cluster serves
		alive = refuseUnfenced(lists)
	}
	src, err := choose(history, o)
	refusals, err := agents.SplitRefusals(err)
	if err != nil {
		return nil, err
	}
	refusals = slices.Concat(refusals, refuseUnfenced(r.undoneCluster(o, src)))
	stores, doubts := r.checkStores(history, src)
	refusals = append(refusals, doubts...)
	plan.Checks = slices.Concat(plan.Checks, stores, r.checkDrill(ctx, history, src))
	plan.addHistory(history, o, src, r.Now())
	if src == nil { // the operator has to choose first
		return nil, obstacles(plan.Checks, slices.Concat(refusals, alive))
	}
	plan.Checks = append(plan.Checks, r.checkVersion(plan, o, src))
	plan.Checks = append(plan.Checks, r.checkStoredLogin(src)...)
	if src.listsMembers() {
		refusals = append(refusals, r.refuseForeign(ctx, history, o, src, identity.Stored(*src.from.Manifest).Members)...)
	}
	g := &groundwork{history: history, o: o, src: src, open: slices.Concat(refusals, alive)}
	rehearsal := r.rehearses && len(o.healthy) > 0 && obstacles(plan.Checks, refusals) == nil
	if rehearsal || src.Kind == "file" { // a file is on this machine, and only its database lists the members
		return g, nil
	}
	return g, obstacles(plan.Checks, g.open)
}

// addHistory adds what the stores and the hosts know of the cluster's past. src may be nil.
func (p *Plan) addHistory(history *storedHistory, o *observation, src *databaseSource, now time.Time) {
	source := ""
	if src != nil {
		source = src.ID
		p.Source = src.Source
		if src.Past {
			p.Format = pastFormat
		}
		if src.Past && src.Kind != "store" {
			p.Format = pointFormat
		}
		if src.Captured > 0 {
			p.Format = capturedFormat
		}
	}
	p.LastServed = refineLastServed(history.lastServed(source), o, now)
	p.Highest, p.HighestFrom = history.highestRevision()
	p.listed = map[string]bool{}
	for _, s := range history.snaps {
		p.listed[s.ID] = true
	}
	for _, s := range history.captured.Streams {
		p.listed[fmt.Sprint(s.Name, s.End().Last)] = true
	}
	if history.err != nil {
		p.Notes = append(p.Notes, "not every store answered: "+history.err.Error())
	}
}

// checkVersion finds the version of the servers and writes it into the plan.
func (r *restoration) checkVersion(plan *Plan, o *observation, src *databaseSource) Check {
	version, check, err := r.findVersion(o, src)
	if err != nil {
		return Check{Name: "server version", Status: CheckFailed, Detail: err.Error()}
	}
	plan.TargetVersion = version
	return check
}

// planDatabase makes the checks and refusals that need the database, and prepares it for the new members.
func (r *restoration) planDatabase(ctx context.Context, plan *Plan, g *groundwork, p *preparedFile,
	report dbfile.Report) (err error) {
	// The agents are asked only now, because the backup may contain their addresses.
	if err := r.planAgents(ctx, plan, p); err != nil {
		return err
	}
	plan.Checks = append(plan.Checks, r.checkSettings(plan)...)
	unfit, err := r.compareControlPlane(ctx, plan, g, p.path, report)
	if err != nil {
		return err
	}
	refusals := slices.Concat(g.open, unfit)
	if !g.src.listsMembers() {
		refusals = append(refusals, r.refuseForeign(ctx, g.history, g.o, g.src, listedIn(report))...)
	}
	plan.raiseRevision(g.o)
	plan.Checks = slices.Concat(plan.Checks, r.checkFile(p, report), r.checkSizes(g.o, report.CompactSize))
	d, err := r.decideKeys(plan, report.Index)
	if err != nil {
		return err
	}
	if err := obstacles(plan.Checks, append(refusals, d.Refusals...)); err != nil {
		return err
	}
	if len(plan.endedLeases(report.Index, d)) > 0 {
		plan.Format = max(plan.Format, pointFormat)
	}
	if err := r.editDatabase(ctx, plan, p, report, d); err != nil {
		return err
	}
	// The estimate above is accurate to a few percent.
	return obstacles(r.checkSizes(g.o, plan.Prepared.Size), nil)
}

// gather loads the stores and probes the members at the same time.
func (r *restoration) gather(ctx context.Context) (history *storedHistory, o *observation, err error) {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() (err error) {
		history, err = r.loadStores(ctx)
		return err
	})
	group.Go(func() (err error) {
		o, err = r.probeMembers(ctx, "", true)
		return err
	})
	err = group.Wait()
	return history, o, err
}

func (r *restoration) checkAskable(plan Plan) error {
	if r.Askable == nil {
		return nil
	}
	return r.Askable(plan)
}

// addFileFacts adds to the plan what only the database file contains.
func (p *Plan) addFileFacts(src *databaseSource, db *state.Database) {
	p.Source = src.Source // fetching may have added to it
	p.Source.Revision = db.State.Revision
	for _, c := range src.Candidates {
		if c.Kind == "survivor" && c.Revision > p.Highest {
			p.Highest, p.HighestFrom = c.Revision, "what "+c.ID+" holds"
		}
	}
	if db.Whole.Revision > p.Highest {
		p.Highest, p.HighestFrom = db.Whole.Revision, "the database itself"
	}
}

// raiseRevision takes the revisions of running members and earlier runs into account, and sets the target revision.
func (p *Plan) raiseRevision(o *observation) {
	take := func(rev int64, from string) {
		if rev > p.Highest {
			p.Highest, p.HighestFrom = rev, from
		}
	}
	for _, s := range o.statuses {
		if s.Err == nil {
			take(s.Revision, "member at "+s.Endpoint)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(o.states)) {
		if j := o.states[name].Journal; j != nil && j.Run != p.Run {
			take(j.Plan.TargetRevision, "run "+j.Run)
		}
	}
	p.TargetRevision = p.Highest + p.Bump
}

// checkFile checks what only the database file contains: alarms, a downgrade, users.
func (r *restoration) checkFile(p *preparedFile, report dbfile.Report) (checks []Check) {
	checks = append(checks, Check{Name: "database", Status: CheckOK, Detail: fmt.Sprintf("revision %d, %s, %s",
		report.Revision, catalog.Count(report.Keys, "key"), catalog.Size(report.Size))})
	for _, a := range report.Alarms {
		c := Check{Name: "alarms", Status: CheckWarning, Detail: "the source has alarm " + a.Type + "; it is cleared"}
		switch a.Type {
		case cluster.AlarmNoSpace:
			c.Detail += fmt.Sprintf(". It had reached its quota with %s, and has some %s without its history: "+
				"the members' --quota-backend-bytes must be well above that", catalog.Size(report.Size),
				catalog.Size(report.CompactSize))
		case cluster.AlarmCorrupt:
			c.Status, c.Detail = CheckFailed, "the source has a CORRUPT alarm: one member's data differed from "+
				"the others', and nobody knows which was right; choose an earlier backup with --at"
		}
		checks = append(checks, c)
	}
	if report.Downgrade {
		checks = append(checks, Check{Name: "downgrade", Status: CheckWarning,
			Detail: "a downgrade was under way in the " +
				"source; its mark is removed"})
	}
	return append(checks, r.checkLogin(p, report))
}

// refuseBusy returns an error if another run works on a member or is unfinished there. Hosts that did not answer before
// may answer now. A rollback may undo an unfinished run, and other plans may replace the runs in replaced.
func (r *restoration) refuseBusy(o *observation, kind PlanKind, replaced ...string) error {
	for _, name := range slices.Sorted(maps.Keys(o.states)) {
		if s := o.states[name]; s.Lock != nil && !s.Dead && s.Lock.Run != r.TakeOver {
			// The host decides whose lock may be taken over.
			return &LockedError{Member: name, Lock: *s.Lock, Age: r.Now().Sub(s.Lock.Heartbeat)}
		}
	}
	if last := latest(o.states); last != nil && !last.Ended && kind != PlanRollback && !slices.Contains(replaced,
		last.Plan.Run) {
		return r.unfinishedError(last)
	}
	return nil
}

// obstacles joins failed checks and refusals to one error, or nil.
func obstacles(checks []Check, refusals []agents.Refusal) error {
	var err error
	if slices.ContainsFunc(checks, func(c Check) bool { return c.Status == CheckFailed }) {
		err = &ChecksError{Checks: checks}
	}
	refused := agents.JoinRefusals(refusals)
	switch {
	case err == nil:
		return refused
	case refused == nil:
		return err
	}
	return errors.Join(err, refused)
}

func (p *Plan) step(kind StepKind) *Step {
	for i := range p.Steps {
		if p.Steps[i].Kind == kind {
			return &p.Steps[i]
		}
	}
	return nil
}

// Text describes the plan for a person: what it does, from which source, and what was found.
func (p Plan) Text() string {
	var b strings.Builder
	line := func(label, format string, args ...any) {
		safetext.Linef(&b, "  %-9s %s", label, fmt.Sprintf(format, args...))
	}
	fmt.Fprintf(&b, "%s of cluster %s, run %s\n", p.Kind, p.Cluster, p.Run)
	if p.Elsewhere != "" {
		what := "the backups"
		if p.Source.Kind == "survivor" {
			what = "what is left"
		}
		line("elsewhere", "a cluster of its own, from %s of %s", what, p.Elsewhere)
	}
	p.kind().describe(p, line)
	for _, n := range p.Notes {
		line("note", "%s", n)
	}
	for i, s := range p.Steps {
		fmt.Fprintf(&b, "  %2d. %-9s %s\n", i+1, s.Kind, s.Does)
	}
	return b.String()
}

// A lineWriter writes one line of a plan's text.
type lineWriter func(label, format string, args ...any)

// describeRevert writes what a plan does that only puts old data dirs back.
func (p Plan) describeRevert(line lineWriter) {
	for _, m := range p.Members {
		line("member", "%s on %s: %s as it was before the run", m.Name, m.Host, m.DataDir)
	}
}

// describeRestore writes what a plan does that builds a new cluster. Checks that found nothing are only counted.
func (p Plan) describeRestore(line lineWriter) {
	line("source", "%s", p.Source.describe())
	if p.Source.Note != "" {
		line("", "%s", p.Source.Note)
	}
	if p.Effect != nil {
		line("effect", "%s", p.Effect.Summary)
	}
	if p.Source.Gap != "" {
		line("warning", "%s", p.Source.Gap)
	}
	for _, row := range p.Source.Table() {
		line(fmt.Sprintf("%9s", strings.TrimSpace(row[:1])), "%s", row[2:]) // the chosen one has its mark before it
	}
	line("opens at", "revision %d, far above the highest known one (%d, from %s), so that no client sees it go back",
		p.TargetRevision, p.Highest, p.HighestFrom)
	for _, m := range p.Members {
		line("member", "%s on %s: %s", m.Name, m.Host, m.DataDir)
	}
	for _, name := range p.Without {
		line("left out", "%s", name)
	}
	fine := 0
	for _, c := range p.Checks {
		if c.Status == CheckOK {
			fine++
			continue
		}
		line(string(c.Status), "%s", c)
	}
	if fine > 0 {
		line("ok", "%s of hosts, data and cluster", catalog.Count(fine, "check"))
	}
	p.describeAgents(line)
	if p.Discards != nil {
		line("discards", "%s", p.Discards.Detail)
	}
}
