package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// parts do the work of one call. Each uses only those before it.
type parts struct {
	*call
	spool    *spool
	fleet    *fleet
	archive  *storedBackups
	agentSet *agentSet
	disks    *diskReader
	gatherer *gatherer
	sources  *sourceFinder
	preparer *preparer
	planner  *planner
}

func newParts(c *call) *parts {
	p := &parts{call: c}
	p.spool = &spool{call: c}
	p.fleet = &fleet{call: c}
	p.archive = &storedBackups{call: c, create: p.spool.createTemp}
	p.agentSet = &agentSet{call: c, fleet: p.fleet, archive: p.archive}
	p.disks = &diskReader{call: c, spool: p.spool, fleet: p.fleet}
	p.gatherer = &gatherer{call: c, fleet: p.fleet, archive: p.archive, disks: p.disks}
	p.sources = &sourceFinder{call: c, spool: p.spool, archive: p.archive, disks: p.disks, gatherer: p.gatherer}
	p.preparer = &preparer{call: c, spool: p.spool, agentSet: p.agentSet}
	p.planner = &planner{call: c, spool: p.spool, fleet: p.fleet, archive: p.archive, agentSet: p.agentSet, disks: p.disks,
		gatherer: p.gatherer, sources: p.sources, preparer: p.preparer,
		stepsOf: func(plan *Plan) []Step { return c.planSteps(plan.kind()) }}
	return p
}

// An execution is the work of one process on a run.
type execution struct {
	*parts
	plan     *Plan
	begun    time.Time // of this call
	resumed  bool
	before   float64        // seconds that steps took in earlier attempts
	prepared *preparedFile  // nil until it is needed, on a resumed run
	fetched  *fetchedBackup // of a live drill; nil until it is needed
	waiting  Waiting
	// supersedes is the unfinished run that this one replaces.
	supersedes *Plan
	states     map[string]hostapi.State // as last inspected, with Verify; nil after a step that changed something
	step       *Step                    // that is being done
	staysDown  bool                     // the old dirs are back, and a start would open etcd without a hold
	confirmed  bool                     // the user has given up the plan's unreported agents in this call
	mayStart   sync.Map                 // has the names of members on which forbidding starts has failed

	healthyAt time.Time
	members   []ReportMember
	proof     []message.Finding
	verdicts  []agents.Verdict
	backup    string
	raftTerm  uint64
	partly    []omission // what was not done beside a proven restore
	reported  []error    // the failures of stores that its notes and omissions quote

	background []string // see [DescribeBackground]
	unrecorded string   // see [Report].Unrecorded
}

// confirm asks the ordinary question and, if the answer is yes, executes the plan.
func (x *execution) confirm(ctx context.Context) (Report, error) {
	ctx = waitInFull(ctx)
	if x.DryRun {
		err := x.preparer.awaitPrediction(ctx, x.plan, x.prepared)
		return Report{}, x.giveUp(ctx, x.endDryRun(ctx, *x.plan, err))
	}
	if x.Confirm != nil {
		err := x.preparer.awaitPrediction(ctx, x.plan, x.prepared) // it is part of what is asked about
		if err == nil {
			asked, yes := x.Now(), false
			yes, err = x.Confirm(ctx, x.plan.shown())
			x.waiting.Person += x.Now().Sub(asked).Seconds()
			if err == nil && !yes {
				err = ErrDeclined
			}
			if err == nil {
				err = x.checkAgain(ctx)
			}
		}
		if err != nil {
			return Report{}, x.giveUp(ctx, err)
		}
		x.confirmed = x.plan.Live == nil // the question of a drill gives nothing up
	}
	if x.supersedes != nil {
		if err := x.supersede(ctx, *x.supersedes); err != nil {
			return Report{}, x.giveUp(ctx, err)
		}
	}
	return x.execute(ctx)
}

// endDryRun shows a plan unless planning has failed, and returns the error with which a dry run ends.
func (c *call) endDryRun(ctx context.Context, plan Plan, failure error) error {
	if failure == nil && c.Confirm != nil {
		_, failure = c.Confirm(ctx, plan.shown())
	}
	return cmp.Or(failure, ErrDeclined)
}

// waitInFull returns a context in which a silent agent is waited for each time, because a hold must notice at once
// that a node has returned.
func waitInFull(ctx context.Context) context.Context { return timeout.WithMemory(ctx, nil) }

// giveUp removes the files of a run that has changed nothing, and returns the reason.
func (x *execution) giveUp(ctx context.Context, reason error) error {
	reason = errors.Join(reason, x.keepLastCopy(ctx))
	x.prepared.close()
	return errors.Join(reason, x.spool.remove(x.plan.Run))
}

// execute locks every member, does the steps that are not done, and returns the report.
func (x *execution) execute(ctx context.Context) (Report, error) {
	ctx = waitInFull(ctx)
	if x.DryRun {
		return Report{}, x.endDryRun(ctx, *x.plan, nil)
	}
	if x.resumed {
		x.before = x.plan.seconds()
	}
	defer func() {
		x.prepared.close()
		x.fetched.close()
	}()
	if err := x.lockAll(ctx); err != nil {
		if errors.Is(err, ErrLocked) || context.Cause(ctx) != nil {
			return Report{}, err
		}
		return Report{}, x.describeStop(ctx, StepLock, err)
	}
	x.noteInterim(ctx)
	if n := x.narrator(); n != nil {
		n.Begin(x.plan.shown(), x.resumed)
	}
	whole := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	var beats sync.WaitGroup
	beats.Go(func() { x.renewLocks(ctx, cancel) })
	defer beats.Wait()
	defer cancel(nil)
	x.createHolds(ctx)
	err := x.reclaimLostDirs(ctx)
	if err == nil {
		err = x.holdLate(ctx)
	}
	if err != nil {
		cancel(nil)
		beats.Wait()
		return x.reportStop(ctx, StepPrepare, err)
	}

	for i := range x.plan.Steps {
		step := &x.plan.Steps[i]
		if err := x.runStep(ctx, step); err != nil {
			if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
				err = fmt.Errorf("%w (%w)", cause, err)
			}
			cancel(nil)
			beats.Wait()
			if refusal, ok := errors.AsType[overtakenError](err); ok {
				return x.putBack(whole, refusal)
			}
			return x.reportStop(ctx, step.Kind, err)
		}
	}
	return x.outcome()
}

// runStep does one step unless the hosts show that it is done.
func (x *execution) runStep(ctx context.Context, step *Step) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	i := slices.IndexFunc(x.plan.kind().steps, func(d *stepDefinition) bool { return d.kind == step.Kind })
	if i < 0 {
		return fmt.Errorf("unknown step %q: the plan was made by another version of requorum", step.Kind)
	}
	def := x.plan.kind().steps[i]
	done, err := x.isDone(ctx, def)
	if err != nil || done {
		if done && step.Done.IsZero() {
			step.Done = x.Now().UTC()
		}
		return err
	}
	begun := x.Now()
	if step.Begun.IsZero() {
		step.Begun = begun.UTC()
	}
	x.Progress.Start(string(step.Kind), 0)
	x.step = step
	detail, err := def.run(x, ctx)
	if def.changes || err != nil {
		x.states = nil
	}
	step.Seconds += x.Now().Sub(begun).Seconds()
	if err != nil {
		return err
	}
	step.Done = x.Now().UTC()
	x.Progress.Done(string(step.Kind), detail)
	if step.Kind == StepEnd || x.isHostless {
		return nil
	}
	return x.savePlan(ctx)
}

// isDone reports whether the hosts show that a step is done. It inspects them if a step has changed something since the
// last time, and before an exchange.
func (x *execution) isDone(ctx context.Context, def *stepDefinition) (bool, error) {
	if def.done == nil {
		return false, nil
	}
	if x.states == nil || def.kind == StepExchange {
		if err := x.refresh(ctx); err != nil {
			return false, err
		}
	}
	return def.done(x), nil
}

// refresh inspects every member again. It returns an error if one cannot be inspected.
func (x *execution) refresh(ctx context.Context) error {
	states, errs, err := x.fleet.inspectHosts(ctx, x.plan.Run, false, true)
	if err == nil {
		err = joinMap(errs)
	}
	if err != nil {
		return err
	}
	x.states = states
	return nil
}

// lockAll locks every member: first the one whose name sorts first, so that only one of two runs gets all locks, then
// the others at the same time.
func (x *execution) lockAll(ctx context.Context) error {
	saved, err := hostapi.SavePlan(x.plan)
	if err != nil {
		return err
	}

	targets := x.targets()
	slices.SortFunc(targets, func(a, b hostapi.Placed) int { return strings.Compare(a.Name, b.Name) })
	var mu sync.Mutex
	var held []hostapi.Placed
	lock := func(members []hostapi.Placed) error {
		return each(ctx, members, func(ctx context.Context, _ int, m hostapi.Placed) error {
			req := x.request(hostapi.ActLock, m)
			req.Plan, req.TakeOver = saved, x.TakeOver
			err := m.On.Apply(ctx, req)
			var h *hostapi.HostError
			if errors.As(err, &h) && h.Code == hostapi.HostLocked && h.Lock != nil {
				return &LockedError{Member: m.Name, Lock: *h.Lock, Age: x.Now().Sub(h.Lock.Heartbeat), Dead: h.Dead}
			}
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				held = append(held, m)
			}
			return err
		})
	}
	first := min(1, len(targets))
	err = lock(targets[:first])
	if err == nil {
		err = lock(targets[first:])
	}
	if err != nil {
		x.releaseLocks(ctx, held)
	}
	return err
}

func (x *execution) request(a hostapi.Action, m hostapi.Placed) hostapi.ApplyRequest {
	return hostapi.ApplyRequest{Action: a, Member: m.Member, Run: x.plan.Run, Owner: x.Owner}
}

// releaseLocks unlocks members, so that the run can be resumed from any machine. Errors are only logged: the lock of a
// process that has ended does no harm.
func (x *execution) releaseLocks(ctx context.Context, targets []hostapi.Placed) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	_ = each(ctx, targets, func(ctx context.Context, _ int, m hostapi.Placed) error {
		if err := m.On.Apply(ctx, x.request(hostapi.ActRelease, m)); err != nil {
			x.Log.Warn("give the lock back", "member", m.Name, "error", err)
		}
		return nil
	})
}

// renewLocks renews the locks until ctx ends. If another process takes one over, it cancels the run. Each lock is
// renewed independently of the others.
func (x *execution) renewLocks(ctx context.Context, cancel context.CancelCauseFunc) {
	_ = each(ctx, x.targets(), func(ctx context.Context, _ int, m hostapi.Placed) error {
		ticker := time.NewTicker(hostapi.Beat)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-ticker.C:
			}
			err := m.On.Apply(ctx, x.request(hostapi.ActBeat, m))
			var refused *hostapi.HostError
			switch {
			case errors.As(err, &refused) && refused.Lock != nil:
				cancel(fmt.Errorf("another process took this run over: %w", err))
			case hostapi.HasCode(err, hostapi.HostLocked):
				return nil // this run is at its end, and has given the lock back
			case err != nil && ctx.Err() == nil:
				x.Log.Warn("renew the lock", "member", m.Name, "error", err)
			}
		}
	})
}

// applyAll does one action on every member at the same time.
func (x *execution) applyAll(ctx context.Context, a hostapi.Action) error {
	return x.applyTo(ctx, x.targets(), a)
}

func (x *execution) applyTo(ctx context.Context, members []hostapi.Placed, a hostapi.Action) error {
	return each(ctx, members, func(ctx context.Context, _ int, m hostapi.Placed) error {
		err := m.On.Apply(ctx, x.request(a, m))
		if a == hostapi.ActInhibit && err != nil {
			x.mayStart.Store(m.Name, true)
		}
		return err
	})
}

// savePlan saves the plan, with what has been done, on every host.
func (x *execution) savePlan(ctx context.Context) error {
	saved, err := hostapi.SavePlan(x.plan)
	if err != nil {
		return err
	}

	err = each(ctx, x.targets(), func(ctx context.Context, _ int, m hostapi.Placed) error {
		req := x.request(hostapi.ActRecord, m)
		req.Plan = saved
		return m.On.Apply(ctx, req)
	})
	if err != nil {
		return fmt.Errorf("save the plan: %w", err)
	}
	return nil
}

func (x *execution) addNote(format string, args ...any) {
	n := progress.FailureNotef(format, args...)
	if x.narrator() != nil {
		x.narrator().Warn(n)
	} else {
		x.Log.Warn(n.Text, n.Attr())
	}
	x.plan.noteOnce(n.Text)
}

// noteEvent adds a note to the present step about what others did meanwhile.
func (x *execution) noteEvent(format string, args ...any) {
	n := fmt.Sprintf(format, args...)
	x.Progress.Say("%s", n)
	x.step.Notes = append(x.step.Notes, n)
}

// reloadSource returns the source that the plan has staged.
func (x *execution) reloadSource(ctx context.Context) (*databaseSource, error) {
	if x.plan.Live != nil && x.plan.Live.Failure == "" && x.isExchangeBegun() {
		return x.reloadWithLog(ctx)
	}
	return x.sources.reloadSource(ctx, x.plan)
}

// prepareAgain prepares the database of a resumed run again, unless it is still in the spool. Once a member is
// exchanged, the new database must have the same contents as the first one.
func (x *execution) prepareAgain(ctx context.Context) error {
	if want := x.plan.Prepared; want != nil {
		lock, err := x.spool.lock(x.plan.Run) // from here on no sweep takes the database
		if err != nil {
			return err
		}
		if sum, size, err := hostapi.ChecksumOf(ctx, x.spool.file(x.plan.Run, "db")); err == nil && sum == want.Checksum &&
			size == want.Size {
			x.prepared = &preparedFile{path: x.spool.file(x.plan.Run, "db"), lock: lock}
			if !want.predicted() {
				x.preparer.predict(ctx, x.prepared, want.Revision)
			}
			return nil
		}
		_ = lock.Close() // nothing was written to it
	}
	src, err := x.reloadSource(ctx)
	if err != nil {
		return err
	}
	p, db, err := x.preparer.openInSpool(ctx, x.plan.Run, src)
	if err != nil {
		return err
	}
	x.prepared = p
	report := db.State
	if x.plan.Gate == nil {
		stored := sync.OnceValue(func() *history.History { return history.Load(ctx, x.backupRepository()) })
		if err := x.agentSet.planAgents(ctx, stored, x.plan, p, nil); err != nil {
			return err
		}
	}
	d, err := x.preparer.decideKeys(x.plan, report.Index)
	if err == nil && x.plan.Live == nil { // catch-up has noted them
		err = agents.JoinRefusals(d.Refusals)
	}
	if err != nil {
		return err
	}
	before := x.plan.Prepared
	if err := x.preparer.editDatabase(ctx, x.plan, p, report, d); err != nil {
		return err
	}
	if before == nil || before.Checksum == x.plan.Prepared.Checksum || !x.isExchangeBegun() {
		return nil
	}
	if err = x.preparer.awaitPrediction(ctx, x.plan, p); err == nil && !x.plan.Prepared.hasContentsOf(before) {
		err = errors.New("the source now has other contents than the members that are exchanged already; undo this run")
	}
	if err != nil {
		x.plan.Prepared = before // the plan is saved, and the next attempt must compare with the same
	}
	return err
}

// supersede ends an unfinished run that this one replaces: from then on only this one is unfinished.
func (x *execution) supersede(ctx context.Context, of Plan) error {
	old := &execution{parts: x.parts, plan: &of, begun: x.begun}
	if err := old.lockAll(ctx); err != nil {
		return err
	}
	if err := x.releaseHolds(ctx, of.Run); err != nil {
		x.addNote("the hold of run %s could not be released, so nothing is expired until it is: %v", of.Run, err)
	}
	if err := x.spool.remove(of.Run); err != nil { // a killed run has not removed it
		x.addNote("%v", err)
	}
	states, _, err := x.fleet.inspectHosts(ctx, of.Run, false, false)
	if err != nil {
		return err
	}
	staged := slices.DeleteFunc(x.targets(), func(m hostapi.Placed) bool {
		return states[m.Name].Place != hostapi.PlaceOld
	})
	if err := old.applyTo(ctx, staged, hostapi.ActDiscard); err != nil {
		return err
	}
	return old.applyAll(ctx, hostapi.ActUnlock)
}

func (x *execution) addProof(name message.Code, ok bool, detail string) {
	status := message.OK
	if !ok {
		status = message.UnknownSeverity
	}
	x.proof = append(x.proof, message.Finding{Name: name, Severity: status, What: detail})
}
