package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/repository"
)

// This file looks again at the last moment. Minutes can pass between a plan and its first change, and meanwhile a
// colleague can start the cluster.

// An overtakenError means that the old cluster has served since the plan. The run is undone.
type overtakenError struct{ agents.Refusal }

func (e overtakenError) Unwrap() error { return e.Refusal }

// withoutIdleClusters returns the disks without those of other clusters that are as the plan saw them, and the highest
// revision that the plan saw on the rest. After some members have started empty, only one of two clusters takes writes.
func (p *Plan) withoutIdleClusters(disks []history.Disk) (active []history.Disk, planned int64) {
	isActive := map[string]bool{}
	for _, d := range disks {
		seen := p.Disks[d.Name]
		isSame := d.Log.ClusterID == seen.ClusterID && d.Log.Change == seen.Change && d.Log.ChangeSum == seen.ChangeSum
		isActive[d.Log.ClusterID] = isActive[d.Log.ClusterID] || !isSame || !d.IsWhole()
	}
	for _, seen := range p.Disks {
		if isActive[seen.ClusterID] {
			planned = max(planned, seen.DBRevision)
		}
	}
	if planned == 0 { // the plan has not seen the cluster that took the writes
		return disks, p.diskRevision()
	}
	return slices.DeleteFunc(slices.Clone(disks), func(d history.Disk) bool { return !isActive[d.Log.ClusterID] }), planned
}

// checkAgain repeats the checks of the hosts after a question was open. A replacement has nothing to put back, so it
// repeats all of its plan.
func (x *execution) checkAgain(ctx context.Context) error {
	if x.plan.Kind == PlanReplace {
		_, err := x.planner.planReplace(ctx, x.plan.Replace.Member)
		return err
	}
	if !slices.ContainsFunc(x.plan.Checks, func(c message.Finding) bool { return c.Name == hostCheck }) {
		return nil
	}
	states, errs, err := x.fleet.inspectHosts(ctx, "", true, false)
	if err != nil {
		return err
	}
	return failedChecks(x.fleet.checkHosts(&observation{states: states, errs: errs}))
}

// noteInterim adds to the effect of a resumed run that the old cluster has run since the plan.
func (x *execution) noteInterim(ctx context.Context) {
	e := x.plan.Effect
	if !x.resumed || e == nil || e.AfterPlan != "" || x.ReplaceHealthy != x.Cluster && !x.DiscardWrites {
		return // without a flag, later writes put the run back
	}
	if states, _, _ := x.fleet.inspectHosts(ctx, x.plan.Run, false, false); len(x.plan.writtenSince(states)) > 0 {
		e.AfterPlan = "whatever was written after the plan"
		e.Summarize()
	}
}

// stopUnlessOutdated stops the members, unless those that still run show that the plan is outdated. What is found only
// after the stop leaves a cluster with agents down.
func (x *execution) stopUnlessOutdated(ctx context.Context) error {
	mayServe := x.plan.Kind != PlanRestore || x.ReplaceHealthy == x.Cluster
	if x.Sandbox || mayServe && (len(x.plan.Source.Keys) == 0 || x.awaitsCatchUp()) {
		return x.stop(ctx)
	}
	if err := x.refresh(ctx); err != nil {
		return err
	}
	o, err := x.askOldMembers(ctx)
	switch {
	case err != nil:
		return err
	case len(o.healthy) == 0:
	case !mayServe:
		err = x.assessAgain(decide.Facts{Cluster: x.fleet.describeCluster(ctx, o)})
	default:
		err = x.assessAgain(decide.Facts{Interim: decide.Interim{ChangedSettings: x.findChangedSettings(ctx, o.healthy)}})
	}
	if err != nil {
		return err
	}
	return x.stop(ctx)
}

// askOldMembers asks the members for a quorum that ran on their old dirs when they were last inspected.
func (x *execution) askOldMembers(ctx context.Context) (*observation, error) {
	o := &observation{states: x.states, pids: map[string][]int{}}
	running := slices.DeleteFunc(x.targets(), func(m hostapi.Placed) bool { return !x.runs(m) || isNew(x.states[m.Name]) })
	if len(running) == 0 {
		return o, nil
	}
	return o, x.fleet.askQuorum(ctx, running, x.plan.Run, o)
}

// findChangedSettings returns a key or an agent whose settings have changed since the plan, or "". Errors are ignored,
// because the disks and the gate decide after the stop.
func (x *execution) findChangedSettings(ctx context.Context, serving []string) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if c, err := x.Connect(serving); err == nil {
		defer func() { _ = c.Close() }() // only reads
		planned := x.plan.diskRevision()
		for key := range x.plan.Source.Keys {
			if kv, _ := c.GetKey(ctx, key); planned > 0 && kv.GetModRevision() > planned {
				return key
			}
		}
	}
	answers, _ := agents.Gate(ctx, x.agentSet.heldAgents(x.plan), nil, x.plan.Gate)
	for name, b := range answers {
		if b.Outdated {
			return name
		}
	}
	return ""
}

// assessAgain applies the rules to what has happened since the plan. It notes their warnings, and returns the first
// refusal as an overtakenError.
func (x *execution) assessAgain(f decide.Facts) error {
	d := x.assess(x.plan.Kind.action(), f)
	for _, w := range d.Warnings() {
		x.plan.Source.KeysInDoubt = x.plan.Source.KeysInDoubt || w.Harm == decide.OlderSettings
		x.addNote("%s", w)
	}
	if refusals := d.Refusals(); len(refusals) > 0 {
		return overtakenError{refusals[0]}
	}
	return nil
}

// refuseOvertaken compares the disks with what the plan saw. All members must be stopped. If clients have written
// since, it returns an overtakenError, or adds a note if a flag has given these writes up.
func (x *execution) refuseOvertaken(ctx context.Context) error {
	if x.plan.Disks == nil || x.plan.reverts() || x.awaitsCatchUp() {
		return nil
	}
	holder, run, err := x.disks.watchedCluster(x.plan)
	if err != nil {
		return err
	}
	found, unreadable, err := holder.survivors(ctx, nil, run)
	if err == nil && run != "" { // of an old cluster elsewhere, a member may be lost for good
		err = errors.Join(unreadable...)
	}
	if err != nil {
		return fmt.Errorf("look once more at what the members hold: %w", err)
	}
	written, err := x.findNewWrites(ctx, found)
	if written == nil {
		return err
	}
	witness := describeWitness(*written)
	if x.isLive { // --replace-healthy was not a person's answer
		return overtakenError{agents.Refusal{What: witness + " has writes from after the stop, so others have started etcd",
			Risk: "the drill would lose these writes"}}
	}
	since := decide.Interim{Witness: witness, OfSource: run == ""}
	if err := x.assessAgain(decide.Facts{Interim: since}); err != nil {
		return err
	}
	if err := x.refuseOutdatedKeys(ctx, found); err != nil {
		return err
	}

	e := x.plan.Effect
	if e != nil {
		e.AfterPlan = fmt.Sprintf("what was written after the plan, up to revision %d or more, which %s keeps",
			written.Revision, witness)
		e.Summarize()
	}
	if isInSummary := e != nil && e.Unknown == ""; !isInSummary {
		x.addNote("%s, and is kept", since.DescribeWrites())
	}
	return nil
}

// refuseOutdatedKeys returns an overtakenError if the best disk shows that a key has changed since the plan has taken
// its value from the agents.
func (x *execution) refuseOutdatedKeys(ctx context.Context, disks []history.Disk) error {
	disks, planned := x.plan.withoutIdleClusters(disks)
	if len(x.plan.Source.Keys) == 0 || planned == 0 {
		return nil
	}
	if len(disks) == 0 {
		return x.assessUnseenKeys("no disk is left")
	}
	changed := ""
	db, remove, err := x.disks.open(ctx, disks[0])
	if err == nil {
		defer remove()
		err = dbfile.ReadChanges(db.Name(), planned, func(e *mvccpb.Event) {
			if x.plan.Source.Keys[string(e.Kv.Key)] != nil {
				changed = string(e.Kv.Key)
			}
		})
	}
	if gap := x.disks.describeGap(disks); err == nil && gap != "" {
		err = errors.New(gap)
	} else if err == nil && disks[0].MaxRevision() < planned {
		err = errors.New("the disks are older than those that it saw")
	}
	if cause := context.Cause(ctx); cause != nil || changed == "" && err == nil {
		return cause
	} else if changed == "" {
		return x.assessUnseenKeys(err.Error())
	}
	return x.assessAgain(decide.Facts{Interim: decide.Interim{ChangedSettings: changed}})
}

// assessUnseenKeys is assessAgain for the fact that the keys of the agents may have changed since the plan.
func (x *execution) assessUnseenKeys(why string) error {
	since := decide.Interim{UnseenSettings: why, LastCopy: x.plan.Source.Kind == "survivor"}
	return x.assessAgain(decide.Facts{Interim: since})
}

// findNewWrites applies [decide.FindNewWrites], and returns what shows writes that the plan has not seen, or nil. If
// such writes can neither be shown nor excluded, it adds the doubts to the plan.
func (x *execution) findNewWrites(ctx context.Context, disks []history.Disk) (*decide.WriteWitness, error) {
	planned := decide.PlannedState{
		Disks:      map[string]history.RaftLog{},
		Revision:   max(x.plan.Source.Revision, x.plan.diskRevision()),
		SourceTime: x.plan.Source.Time,
		Voters:     x.fleet.size(),
		IsCopy:     x.Elsewhere != nil,
		IsResumed:  x.resumed,
	}
	for name, log := range x.plan.Disks {
		planned.Disks[name] = history.RaftLog(log)
	}

	found, err := decide.FindNewWrites(planned, disks, func() (decide.NewlyStored, error) {
		return x.listNewlyStored(ctx)
	})
	if err != nil {
		return nil, err
	}
	if found.Doubt == nil {
		return found.Witness, nil
	}

	for _, store := range found.Doubt.SilentStores {
		x.addDoubt(history.DescribeUnreachable(store))
	}
	return nil, x.noteUnreadable(ctx, found.Doubt.Unchanged)
}

// listNewlyStored returns what the stores list now, and did not list for the plan.
func (x *execution) listNewlyStored(ctx context.Context) (stored decide.NewlyStored, err error) {
	history, err := x.archive.loadStores(ctx)
	if err != nil {
		return stored, err
	}

	for _, b := range history.Snaps {
		if !x.plan.listed[b.ID] {
			stored.Backups = append(stored.Backups, b)
		}
	}
	for _, s := range history.captured.Streams {
		last := s.End().Last
		if !x.plan.listed[fmt.Sprint(s.Name, last)] {
			stored.StreamEnds = append(stored.StreamEnds, last)
		}
	}

	// A second writer continues while this cluster is stopped, so the stores prove nothing then.
	if len(stored.Backups)+len(stored.StreamEnds) > 0 {
		fork := x.archive.findFork(ctx, history)
		if fork != nil {
			stored.Backups, stored.StreamEnds = nil, nil
		}
	}

	for _, e := range repository.StoreErrors(history.Unlisted()) {
		stored.Silent = append(stored.Silent, e.Store)
	}

	return stored, nil
}

// describeWitness names for a person what shows new writes.
func describeWitness(w decide.WriteWitness) string {
	switch w.Place {
	case decide.InLog:
		return "the raft log of " + w.Name
	case decide.InDatabase:
		return "the database of " + w.Name
	case decide.InBackup:
		return "backup " + w.Name
	}

	return "the capture"
}

// noteUnreadable adds a doubt for each disk that differs from what the plan saw, and does not show how. That puts a
// run back only for the agents' sake.
func (x *execution) noteUnreadable(ctx context.Context, unchanged []history.Disk) error {
	if err := x.refresh(ctx); err != nil {
		return err
	}
	for _, m := range x.targets() {
		seen, ok := x.plan.Disks[m.Name]
		written := x.states[m.Name].LastWrite
		switch {
		case slices.ContainsFunc(unchanged, func(s history.Disk) bool { return s.Name == m.Name }):
			continue
		case seen.Change > 0:
			lost := "the data of " + m.Name + " was damaged or lost after the plan"
			if x.addDoubt(lost + ", and may have had more"); len(x.plan.Source.Keys) > 0 {
				if err := x.assessUnseenKeys(lost); err != nil {
					return err
				}
			}
		case !ok && !x.states[m.Name].Exists && written.After(x.plan.Source.Time):
			x.addDoubt("the damaged data of " + m.Name + " may have had more")
		default:
			continue
		}
		x.plan.Source.Gap = cmp.Or(x.plan.Source.Gap, "it is not proven: see the effect")
	}
	return nil
}

// addDoubt adds to the effect what the last look has left unknown, unless the plan has named it.
func (x *execution) addDoubt(doubt string) {
	if e := x.plan.Effect; e != nil && !strings.Contains(e.Doubt, doubt) {
		e.Doubt = history.JoinNotes(e.Doubt, doubt)
		e.Summarize()
	}
}

// putBack undoes a run that the old cluster has overtaken, and returns the refusal.
func (x *execution) putBack(ctx context.Context, refusal overtakenError) (Report, error) {
	x.Progress.Say("the plan is outdated, so this run is undone")
	report, err := executeRevert(ctx, x.parts, *x.plan, true, x.begun)
	if err != nil && !errors.Is(err, ErrPartly) {
		return report, fmt.Errorf("%s; then, putting everything back: %w", refusal.What, err)
	}
	q, source := x.plan.Request, x.plan.Source
	var back decide.PutBack
	if key, ok := strings.CutPrefix(q.At, BeforeKey); ok {
		back.Key, back.IsSettings, back.Revision = key, source.Keys[key] != nil, source.Revision
	}
	if q.ReplaceHealthy && q.At == "" && q.From == "" && source.Kind == history.KindStore {
		back.Backup = source.ref()
	}
	if q.At == "" && q.From == "" && source.Kind == "survivor" && !x.resumed && len(x.plan.listed) == 0 {
		back.WithoutBackup = x.Cluster
	}
	for i, kind := range report.PartlyKinds {
		if kind == "down" {
			back.IsDown = true
		} else {
			x.Progress.Say("%s", report.Partly[i])
		}
	}
	return Report{}, back.Amend(refusal.Refusal)
}

// wasPutBack reports whether the plan is a rollback that has undone itself, so that its run is still to be rolled back.
func (p *Plan) wasPutBack() bool { return p.Kind == PlanRollback && p.reverts() && !p.retires() }
