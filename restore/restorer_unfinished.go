package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
)

// An outdatedRun is an unfinished run that a restore does not resume, but replaces by a new plan.
type outdatedRun struct {
	plan Plan
	why  string // for a person
	// opened reports whether clients may have used the run's new cluster. Such a run is ended, and the new plan is
	// another run's. A run that was not opened has exchanged nothing either: it keeps its id, journals and locks, and
	// gets the new plan.
	opened bool
	serves bool // the cluster has a quorum
	// installed means that the members have what this call asks for, and perhaps later writes.
	installed bool
}

// note describes for a person what happens to the run.
func (r *outdatedRun) note() string {
	if r.opened {
		return fmt.Sprintf("run %s of %s cannot be resumed: %s. It is ended, and the restore is planned anew",
			r.plan.Run, stamp(r.plan.Started), r.why)
	}
	return fmt.Sprintf("run %s of %s had changed no data dir and is planned anew: %s",
		r.plan.Run, stamp(r.plan.Started), r.why)
}

// mark writes into a new plan which unfinished run it replaces. u can be nil.
func (r *outdatedRun) mark(plan *Plan) {
	switch {
	case r == nil:
		return
	case r.opened:
		plan.Ends = r.plan.Run
	default:
		plan.Run = r.plan.Run
	}
	plan.Notes = append(plan.Notes, r.note())
}

// judgeUnfinished applies [decide.JudgeUnfinished] to the last run. It returns nil if the run keeps its plan: the
// caller then resumes the run, or reports why it cannot. The error is a [Refusal] if a person has to decide.
func (r *restoration) judgeUnfinished(ctx context.Context, last *HostRun) (*outdatedRun, error) {
	found := &runInspector{restoration: r, last: last}
	verdict, err := decide.JudgeUnfinished(ctx, found.gatherRun(), found)
	if err != nil {
		return nil, err
	}

	switch verdict.Action {
	case decide.KeepRun:
		return nil, nil
	case decide.CheckWrites:
		return r.judgeByWrites(ctx, found)
	}

	return &outdatedRun{
		plan:      last.Plan,
		why:       found.describeReason(verdict.Reason),
		opened:    verdict.Action == decide.EndRun,
		serves:    found.cluster.Serves(),
		installed: verdict.Reason == decide.ReasonNeedsNewHold && last.Plan.Kind == PlanRestore,
	}, nil
}

// judgeByWrites applies the rules of [decide.Unfinished] to a restore that has not opened its cluster. Its results are
// those of judgeUnfinished.
func (r *restoration) judgeByWrites(ctx context.Context, found *runInspector) (*outdatedRun, error) {
	plan := found.last.Plan
	since, err := r.collectInterim(ctx, plan, found.states)
	if err != nil {
		return nil, err
	}
	since.MayServe, since.Serving = found.cluster.Quorum != decide.QuorumNo, found.cluster.Serving

	refusal := r.assess(decide.Restore, decide.Facts{Unfinished: &since}).Err()
	if refusal != nil {
		return nil, refusal
	}

	why := since.WhyPlanAnew(r.requestFor(decide.Restore))
	if why == "" {
		return nil, nil
	}

	return &outdatedRun{plan: plan, why: why, serves: found.cluster.Serves()}, nil
}

const stoppedAfterRelease = "it has stopped since, and its clients must be held again before it starts"

// describeReason returns for a person why the run is not resumed.
func (in *runInspector) describeReason(reason decide.RunReason) string {
	switch reason {
	case decide.ReasonLeftBehind:
		return "the members that it left behind have other data by now"
	case decide.ReasonLostDir:
		return in.last.Plan.lostDir(in.states)
	case decide.ReasonDamagedDir:
		return in.damage
	case decide.ReasonOtherMembers:
		return "the members are configured otherwise now"
	case decide.ReasonOtherRequest:
		return in.findDifference(in.last.Plan)
	case decide.ReasonNeedsNewHold:
		return stoppedAfterRelease
	case decide.ReasonNoQuorum:
		return "the cluster has lost its quorum, so no member can be replaced"
	case decide.ReasonOtherCluster:
		return "another cluster serves now than the one whose member it replaces"
	case decide.ReasonWholeReplaced:
		return "the whole cluster is to be replaced"
	}

	return string(reason)
}

// findDamage returns which stopped member of a started cluster cannot start again, or "". No answer is no damage.
func (r *restoration) findDamage(ctx context.Context, plan Plan, states map[string]hostapi.State) string {
	stopped := slices.DeleteFunc(plan.memberNames(), func(name string) bool { return !states[name].Stopped() })
	disks, _, _ := inspectMembers(ctx, r.on(stopped...).targets(), hostapi.InspectRequest{Log: true})
	for _, name := range stopped {
		if l := disks[name].Log; l != nil && l.Problem+l.Damage != "" {
			return fmt.Sprintf("the data dir of %s is damaged (%s)", name, cmp.Or(l.Problem, l.Damage))
		}
	}
	return ""
}

// findDifference returns what this call asks for that a plan does not do, or "".
func (r *restoration) findDifference(plan Plan) string {
	switch {
	case !r.asksFor(plan):
		return "another source is asked for"
	case r.changesVersion(plan):
		return fmt.Sprintf("etcd %s is asked for instead of %s", r.TargetVersion, plan.TargetVersion)
	}
	return ""
}

// changesVersion reports whether this call asks for servers that need another database than those of a plan.
func (r *restoration) changesVersion(plan Plan) bool {
	return r.TargetVersion != "" && minor(r.TargetVersion) != minor(plan.TargetVersion)
}

// asksFor reports whether this call asks for the source of a plan.
func (r *restoration) asksFor(plan Plan) bool {
	return (r.At == "" || history.Repeats(r.At, plan.Request.At, plan.Started) || r.namesSource(plan)) &&
		(r.From == "" || r.From == plan.Request.From)
}

// keepsPoint reports whether the plan that replaces an outdated run restores the same state. u can be nil. A moment
// such as "5m ago" and the last change of a key would be later ones now, perhaps after the mistake. Another version of
// etcd is no reason for another state, once it was named or installed.
func (r *restoration) keepsPoint(u *outdatedRun) bool {
	if u == nil || u.plan.Kind != PlanRestore || !r.asksFor(u.plan) {
		return false
	}
	asked := u.plan.Request
	return r.At != "" && asked.moves(u.plan.Started) && !r.namesSource(u.plan) ||
		r.changesVersion(u.plan) && (u.opened || asked.At+asked.From != "")
}

// moves reports whether the same request means another state later.
func (q SavedRequest) moves(asked time.Time) bool {
	return strings.HasPrefix(q.At, BeforeKey) || history.IsRelative(q.At, asked)
}

// reloadPoint returns the source of an outdated run, for the plan that replaces it.
func (sf *sourceFinder) reloadPoint(ctx context.Context, u *outdatedRun) (*databaseSource, error) {
	s := &u.plan.Source
	if u.opened && sf.Elsewhere == nil && (s.Kind == "survivor" || s.Kind == history.KindCluster) {
		old := u.plan // its members have other data by now
		old.Source.Kind, old.Source.ID, old.Source.Where = "before", old.Run, s.ID
		return sf.reloadSource(ctx, &old)
	}
	return sf.reloadSource(ctx, &u.plan)
}

// namesSource reports whether --at names the whole backup that the plan restores, with its captured changes.
func (r *restoration) namesSource(plan Plan) bool {
	return r.At != "" && r.At == plan.Source.ref() && !plan.Source.Past
}

// lostDir returns which member of a started cluster lacks its data, or "". Such a run stages no member again: a member
// that forgets what it has acknowledged can make a quorum forget it.
func (p *Plan) lostDir(states map[string]hostapi.State) string {
	for _, m := range p.Members {
		s, ok := states[m.Name]
		switch {
		case !ok:
			return m.Name + " is left out"
		case s.Journal == nil, s.Place != hostapi.PlaceNew, !s.Exists && p.Replace == nil:
			return fmt.Sprintf("%s no longer contains the data of %s", s.DataDir, m.Name)
		}
	}
	return ""
}

// collectInterim collects what happened after a run was planned. A run is resumed even if a store does not answer; this
// is reported.
func (r *restoration) collectInterim(ctx context.Context, plan Plan, states map[string]hostapi.State) (
	decide.Unfinished, error) {
	c := decide.Unfinished{
		Run: plan.Run, Started: plan.Started, Revision: plan.Source.Revision,
		Other: r.findDifference(plan),
		Named: r.namesSource(plan),
		Chosen: r.At == "" && plan.Request.At != "" || r.From == "" && plan.Request.From != "" ||
			plan.Request.ReplaceHealthy || plan.Request.moves(plan.Started),
		Written: plan.writtenSince(states),
	}
	for _, s := range states {
		c.Exchanged = c.Exchanged || s.Place != hostapi.PlaceOld
	}
	if r.Elsewhere != nil { // the backups are those of another cluster, which may still serve
		return c, nil
	}
	history, err := r.archive.loadStores(ctx)
	if err != nil {
		return c, err
	}
	if history.Unlisted() != nil {
		r.Progress.Say("it is unknown whether there are newer backups than that of run %s: %v", plan.Run, history.Unlisted())
	}
	c.Backup = plan.findLaterStored(history)
	if c.Backup != "" && r.archive.findFork(ctx, history) != nil { // the other cluster has continued
		c.Backup = ""
	}
	return c, nil
}

// findLaterStored returns what in the stores shows that the cluster has served beyond the plan, or "".
func (p *Plan) findLaterStored(history *storedHistory) string {
	known := max(p.Highest, p.Source.Revision) // a live drill adds the writes up to its stop to the source
	if end := history.captured.End(p.Source.Line, history.Snaps); end.Last > known {
		return fmt.Sprint("the captured revision ", end.Last)
	}
	if since := p.backedUpSince(history.lastServed(p.Source.ID)); since != "" {
		return since
	}
	for _, b := range history.Snaps { // its store may not have answered the plan
		if b.Revision > known && b.Line == p.Source.Line {
			return "backup " + b.ID
		}
	}
	return ""
}

// backedUpSince returns the newest proof in the stores that the cluster served after the run was planned or had stopped
// it, or "".
func (p *Plan) backedUpSince(seen Moment) string {
	if seen.Time.After(p.stoppedAt()) && seen.Time.After(p.LastServed.Time) {
		return fmt.Sprintf("%s of %s", seen.Basis, stamp(seen.Time))
	}
	return ""
}

// endOutdated ends the latest run if that started its cluster, cannot be resumed, and the cluster serves. It reports
// whether it did.
func (r *restoration) endOutdated(ctx context.Context) (bool, error) {
	last, err := r.fleet.latest(ctx)
	if err != nil || last == nil || last.Ended {
		return false, err
	}
	u, err := r.judgeUnfinished(ctx, last)
	if _, rest := agents.SplitRefusals(err); rest != nil {
		return false, rest
	}
	if u == nil || !u.opened || !u.serves {
		return false, nil
	}
	r.Progress.Say("run %s of %s had started its cluster, which serves, and is ended: %s",
		u.plan.Run, stamp(u.plan.Started), u.why)
	return true, r.endRun(ctx, u.plan)
}

// endRun ends a run whose new cluster serves. It releases the agents that the run holds, and starts the control planes
// again that were stopped with etcd.
func (r *restoration) endRun(ctx context.Context, plan Plan) error {
	x := &execution{parts: r.parts, plan: &plan, begun: r.Now()}
	if plan.mayHold() {
		continued := r.with(func(c *call) { c.later = new(c.agentOptions()) })
		release := &execution{parts: continued.parts, plan: &plan, healthyAt: r.Now()}
		if err := release.askAgents(ctx); err != nil {
			err = fmt.Errorf("nothing that this command asks for was done; repeat it "+
				"after the run, or with --replace-healthy %s for a restore: %w", r.Cluster, err)
			return x.describeStop(ctx, StepAgents, err)
		}
		for _, v := range release.verdicts { // this run gets no report
			r.Progress.Say("%s is released: %s", v.Name, history.JoinNotes(v.Verdict, v.Next))
		}
	}
	if plan.step(StepResume) != nil {
		if err := x.lockAll(ctx); err != nil {
			return err
		}
		if err := x.applyAll(ctx, hostapi.ActResume); err != nil {
			x.releaseLocks(ctx, x.targets())
			return fmt.Errorf("end run %s: %w", plan.Run, err)
		}
	}
	return x.supersede(ctx, plan)
}
