package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// rollback is [Restorer.Rollback].
func (r *restoration) rollback(ctx context.Context, run string) (Report, error) {
	begun := r.Now()
	last, err := r.findRun(ctx, run)
	if errors.Is(err, ErrNothingToRollBack) || err == nil && last.Ended {
		if hold := r.findHeldReplacement(ctx, run, last); hold != nil {
			return r.abandonHeld(ctx, *hold, begun)
		}
	}
	if err != nil {
		return Report{}, err
	}
	if !r.DryRun {
		r.spool.removePlanningNotes()
	}
	plan := last.Plan
	if plan.Kind == PlanReplace && (plan.abandons() || !plan.reverts()) {
		return r.rollbackReplacement(ctx, last, begun)
	}
	left, err := r.findOrphans(ctx, last)
	if err != nil {
		return Report{}, err
	}
	if left != nil {
		return r.retireOrphans(ctx, left, begun)
	}
	if err := r.refuseUndone(last, run); err != nil && !r.canStartAfter(ctx, plan) {
		if plan.reverts() && !plan.retires() && !r.DryRun {
			if err := r.repeatAllow(ctx, plan); err != nil {
				r.Log.Warn("allow starts once more", "run", plan.Run, "error", err)
			}
		}
		return Report{}, err
	}
	lost := plan.Lost // of them, those that a rollback does not know as its own stay lost
	plan.Lost = slices.DeleteFunc(slices.Clone(plan.Without), func(name string) bool {
		return !slices.Contains(lost, name)
	})
	r.without = slices.Concat(plan.Without, plan.participants(r.without))
	plan.Lost = append(plan.Lost, plan.participants(r.without)...)
	switch {
	case plan.reverts():
		return r.revertDirs(ctx, plan, begun, !last.Ended)
	case !last.Ended && plan.Kind == PlanRollback && run == "":
		if err := errors.Join(r.adopt(plan), r.agentSet.checkHeldAgents(&plan),
			r.agentSet.checkAddedAgents(ctx, &plan)); err != nil {
			return Report{}, err
		}
		if err := r.refuseOutdatedRollback(ctx, &plan); err != nil {
			return Report{}, err
		}
		x := &execution{parts: r.parts, plan: &plan, begun: begun, resumed: true}
		return x.execute(ctx)
	}
	states, errs, err := r.fleet.inspectHosts(ctx, plan.Run, false, true)
	if err == nil {
		err = joinMap(errs)
	}
	if err != nil {
		return Report{}, fmt.Errorf("roll back run %s: %w", plan.Run, err)
	}
	if !last.Ended && !mayHaveServed(states, len(plan.Lost)) && !plan.opened(states) {
		return r.revertDirs(ctx, plan, begun, false)
	}
	return r.restoreOldDirs(ctx, plan, !last.Ended, begun)
}

// refusePlanned refuses to roll back the latest run on the hosts if a later restore was killed while it was planned.
// The operator means the later one, which has changed nothing.
func (r *restoration) refusePlanned(last *HostRun) error {
	if last == nil || !last.Ended {
		return nil
	}
	at := r.spool.killedPlanning()
	if end := last.Plan.step(StepEnd); !at.After(last.Plan.Started) || end != nil && !at.After(end.Done) {
		return nil
	}
	err := fmt.Errorf("%w: the restore that began at %s was killed while it was planned, and had changed nothing",
		ErrNothingToRollBack, stamp(at))
	if last.Plan.Kind == PlanRestore && !last.Plan.reverts() {
		err = fmt.Errorf("%w. To undo the restore before it, of %s: %s",
			err, stamp(last.Plan.Started), r.commandLine("rollback", last.Plan.Run))
	}
	return err
}

// refuseUndone refuses to roll back a run twice: a repeated command must not restore what the first one discarded.
func (r *restoration) refuseUndone(last *HostRun, run string) error {
	switch plan := last.Plan; {
	case !last.Ended:
		return nil
	case plan.reverts() && r.agentSet.hasAgentsToHold(&plan):
		return fmt.Errorf("%w: run %s has been rolled back already. If etcd is down, %s", ErrNothingToRollBack, plan.Run,
			r.adviseHeldStart())
	case plan.reverts():
		return fmt.Errorf("%w: run %s has been rolled back already; the data dirs are as they were before it, "+
			"and etcd may be started on them", ErrNothingToRollBack, plan.Run)
	case plan.Kind == PlanRollback && run != plan.Run:
		return fmt.Errorf("%w: run %s has been rolled back already, by run %s of %s. "+
			"To undo that rollback, and bring back what it discarded: %s", ErrNothingToRollBack, plan.Of, plan.Run,
			stamp(plan.Started), r.commandLine("rollback", plan.Run))
	}
	return nil
}

// refuseOutdatedRollback refuses to resume a rollback that has started its own cluster and lost it again. Before that
// start, the undone cluster may have continued to serve: writes since then are counted, and must be allowed like the
// earlier ones.
func (r *restoration) refuseOutdatedRollback(ctx context.Context, plan *Plan) error {
	states, errs, err := r.fleet.inspectHosts(ctx, plan.Run, false, true)
	if err != nil || len(errs) > 0 { // the error of the resumed run names the next commands
		return err
	}
	if plan.opened(states) {
		why := plan.lostDir(states)
		if why == "" && r.agentSet.needsNewHold(plan, states) {
			o, err := r.fleet.probeMembers(ctx, plan.Run, false)
			if err != nil || len(o.healthy) > 0 {
				return err
			}
			why = stoppedAfterRelease
		}
		if why != "" {
			return fmt.Errorf("run %s had started its cluster and cannot be resumed: %s; restore the newest "+
				"data with %q",
				plan.Run, why, r.commandLine("restore"))
		}
		return nil
	}
	found, _, err := r.fleet.inspectHosts(ctx, plan.Of, false, false)
	if err != nil {
		return err
	}
	of := latest(found)
	if of == nil || of.Plan.Run != plan.Of {
		return nil
	}
	o, err := r.fleet.probeMembers(ctx, plan.Run, false)
	if err != nil {
		return err
	}
	now, err := r.fleet.countDiscards(ctx, of.Plan, o)
	if err != nil || !now.Known && len(plan.writtenSince(states)) == 0 { // nothing was written since it was allowed
		return err
	}
	plan.Discards = now
	return r.assess(decide.Rollback, decide.Facts{Undone: describeUndone(of.Plan, now)}).Err()
}

// participants returns those of the named members that take part in the run.
func (p *Plan) participants(names []string) (part []string) {
	for _, m := range p.Members {
		if slices.Contains(names, m.Name) {
			part = append(part, m.Name)
		}
	}
	return part
}

// findRun returns the run to roll back.
func (r *restoration) findRun(ctx context.Context, run string) (*HostRun, error) {
	last, err := r.fleet.latest(ctx)
	if err != nil {
		return nil, err
	}
	r.spool.sweep(last)
	if last != nil && last.Lock != nil && !last.LockDead && r.TakeOver != last.Plan.Run {
		return nil, &LockedError{Member: last.Members[0], Lock: *last.Lock, Age: r.Now().Sub(last.Lock.Heartbeat)}
	}
	if run == "" {
		if err := r.refusePlanned(last); err != nil {
			return nil, err
		}
	}
	if last != nil && last.Ended && last.Plan.wasPutBack() && (run == "" && !r.WithoutHold || run == last.Plan.Of) {
		run, last = last.Plan.Of, nil
	}
	if last != nil && (run == "" || run == last.Plan.Run || last.Ended && run == last.Plan.Of) {
		return last, nil
	}
	if last != nil && !last.Ended {
		return nil, r.unfinishedError(last)
	}
	if run != "" {
		states, _, err := r.fleet.inspectHosts(ctx, run, false, false)
		if err != nil {
			return nil, err
		}
		if found := latest(states); found != nil {
			return found, nil
		}
		return nil, fmt.Errorf("%w: no host remembers a run %s of cluster %s", ErrNothingToRollBack, run, r.Cluster)
	}
	return nil, fmt.Errorf("%w: no restore of %s was found on its hosts", ErrNothingToRollBack, r.Cluster)
}

// revertDirs puts the old dirs back. It first marks the plan, so that the run cannot be resumed.
func (r *restoration) revertDirs(ctx context.Context, plan Plan, begun time.Time, resumed bool) (Report, error) {
	for _, added := range except(r.targets(), plan.memberNames()) { // it was configured after the run had begun
		r.without = append(r.without, added.Name)
	}
	if err := r.adopt(plan); err != nil {
		return Report{}, err
	}
	return executeRevert(ctx, r.parts, plan, resumed, begun)
}

// restoreOldDirs rolls a started run back by a restore from the old data dirs.
func (r *restoration) restoreOldDirs(ctx context.Context, of Plan, unfinished bool, begun time.Time) (Report, error) {
	if err := r.agentSet.checkHeldAgents(&of); err != nil && unfinished {
		return Report{}, err
	}
	plan, err := r.planner.newPlan(PlanRollback)
	if err != nil {
		return Report{}, err
	}
	plan.Of, plan.Request.From, plan.Lost = of.Run, "before:"+of.Run, of.Lost
	p, err := r.planner.planOn(ctx, &plan, func(g *planInputs) (_ *databaseSource, err error) {
		if plan.Discards, err = r.fleet.countDiscards(ctx, of, g.o); err != nil {
			return nil, err
		}
		g.facts.Undone, g.facts.Cluster.Undone = describeUndone(of, plan.Discards), r.fleet.votersNamed(g.o, of.memberNames())
		return r.disks.chooseOldDirs(ctx, of, g.o)
	})
	if errors.Is(err, ErrNothingToRestore) && unfinished && of.mayHold() {
		stopped := &Stopped{Run: of.Run, Step: StepAgents, Err: err}
		err = stopped.offering(message.Paste(r.resumeCommand(of)).Noting("continues the run, which still holds its clients"))
	}
	if err != nil {
		return Report{}, errors.Join(err, r.spool.remove(plan.Run))
	}
	x := &execution{parts: r.parts, plan: &plan, begun: begun, prepared: p}
	if unfinished {
		x.supersedes = &of
	}
	return x.confirm(ctx)
}

// chooseOldDirs returns the most recent data in the dirs that a run kept, by term and index of the raft log, with the
// writes that are only in the log. If these cannot be recovered, the next best dir is used.
func (dr *diskReader) chooseOldDirs(ctx context.Context, of Plan, o *observation) (*databaseSource, error) {
	found, unreadable, err := dr.comparedSurvivors(ctx, &observation{}, of.Run)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, dr.explainMissingOldDirs(of, o, unreadable)
	}

	dr.rankSalvaged(ctx, found, nil)               // its note has advice for present data dirs only
	found, split := history.MostAgreedFirst(found) // a rollback cannot ask
	src := dr.oldDirSource(of, found[0], found)
	src.from.Write = func(ctx context.Context, dst *os.File, progress func(int64)) error {
		var passed []error
		for i, s := range found {
			one := dr.oldDirSource(of, s, found)
			isLastResort := !slices.ContainsFunc(found[i+1:], func(d history.Disk) bool { return !d.IsDamaged() })
			one.isNamed = isLastResort // a rollback has no --from, and asks for these dirs

			err := dst.Truncate(0)
			if err == nil {
				_, err = dst.Seek(0, io.SeekStart)
			}
			if err == nil {
				err = one.from.Write(ctx, dst, progress)
			}
			if err == nil {
				src.Source, src.isSalvaged = one.Source, one.isSalvaged
				if split {
					src.addNote("other members had other data at this raft index, and their dirs are kept")
				}
				if len(passed) > 0 {
					src.addNote(fmt.Sprintf("passed over: %v", errors.Join(passed...)))
				}
				return nil
			}
			if cause := context.Cause(ctx); cause != nil {
				return cause
			}
			passed = append(passed, fmt.Errorf("%s: %w", s.Name, err))
		}
		return dr.explainUnreadOldDirs(errors.Join(passed...))
	}
	return src, nil
}

// explainMissingOldDirs returns the error of a rollback that has found no old database. It advises a restore of the
// newest data only if the cluster is down, because a healthy one refuses that.
func (dr *diskReader) explainMissingOldDirs(of Plan, o *observation, unreadable []error) error {
	err := fmt.Errorf("%w: no member has a database from before run %s", ErrNothingToRestore, of.Run)
	if len(o.healthy) == 0 {
		err = fmt.Errorf("%w; restore the newest data with %s", err, dr.commandLine("restore"))
	}

	err = errors.Join(append([]error{err}, unreadable...)...)
	return &message.Error{Err: err, Offer: message.Of(dr.offerEarlierStates())}
}

// explainUnreadOldDirs returns the error of a rollback that could read none of the old data dirs.
func (dr *diskReader) explainUnreadOldDirs(err error) error {
	err = fmt.Errorf("no old data dir could be read, so nothing was changed: %w", err)
	return &message.Error{Err: err, Offer: message.Of(dr.offerEarlierStates().OnlyIf("the old data is damaged"))}
}

// offerEarlierStates returns what is left if a rollback is impossible. The list includes what runs prune has saved.
func (dr *diskReader) offerEarlierStates() message.Choice {
	return message.Choice{Command: dr.command("list")}.
		Noting("shows the earlier states that restore --at can go back to")
}

// oldDirSource returns the old data dir of one member as a source.
func (dr *diskReader) oldDirSource(of Plan, s history.Disk, all []history.Disk) *databaseSource {
	src := dr.recoveredSource(s, all, "before")
	src.ID, src.from.ID, src.Where, src.serverVersion = of.Run, of.Run, s.Name, of.TargetVersion
	src.Time = of.Started
	if stop := of.step(StepStop); stop != nil && !stop.Begun.IsZero() {
		src.Time = stop.Begun
	}
	return src
}

// repeatAllow allows starts after a run was rolled back. Rollbacks by an earlier version can have left them forbidden.
func (r *restoration) repeatAllow(ctx context.Context, plan Plan) error {
	r.without = slices.Concat(r.without, plan.Without) // a lock would begin a journal there, which nothing ends
	x := &execution{parts: r.parts, plan: &plan}
	if err := x.lockAll(ctx); err != nil {
		return err
	}
	defer x.releaseLocks(ctx, x.targets())
	if err := x.refresh(ctx); err != nil {
		return err
	}
	if _, err := x.decideStart(ctx); err != nil || x.staysDown {
		return err
	}
	return x.applyAll(ctx, hostapi.ActAllow)
}

// canStartAfter reports whether this call starts members that an undone run has left stopped: with WithoutHold, or
// because their quorum has come back. After a later run, the members have other data.
func (r *restoration) canStartAfter(ctx context.Context, undone Plan) bool {
	if !undone.reverts() || undone.retires() || !r.agentSet.hasAgentsToHold(&undone) {
		return false
	}
	if last, err := r.fleet.latest(ctx); err != nil || last == nil || last.Plan.Run != undone.Run {
		return false
	}
	if r.WithoutHold {
		return true
	}
	x := &execution{parts: r.on(undone.memberNames()...).parts, plan: &undone}
	if x.refresh(ctx) != nil || x.all(func(s hostapi.State) bool { return !s.Inhibited }) {
		return false
	}
	serving, _ := x.decideStart(ctx) // after an error, nothing is started
	return len(serving) > 0
}

// describeUndone returns the facts about a run that a rollback undoes.
func describeUndone(of Plan, d *Discards) *decide.Undone {
	u := &decide.Undone{Run: of.Run, KeptRevision: of.keptRevision()}
	if !d.Known || d.Revisions != 0 {
		u.Writes = d.Detail
	}
	if of.Prepared != nil {
		u.AuthHash = of.Prepared.AuthHash
	}
	return u
}
