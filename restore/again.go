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
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/storage/repository"
)

// This file looks again at the last moment. Minutes can pass between a plan and its first change, and meanwhile a
// colleague can start the cluster.

// An overtakenError means that the old cluster has served since the plan. The run is undone.
type overtakenError struct{ agents.Refusal }

func (e overtakenError) Unwrap() error { return e.Refusal }

// noteDisks writes into a plan what the old cluster had when it was planned.
func (r *restoration) noteDisks(ctx context.Context, plan *Plan, o *observation) error {
	if r.Sandbox {
		return nil
	}
	holder, _, err := r.watchedCluster(plan)
	if err != nil {
		return err
	}
	var found []survivor
	if holder == r && len(o.healthy) == 0 {
		found, _, err = r.disks(ctx, o)
	} else {
		found, _, err = holder.survivors(ctx, o.statuses, "")
	}
	plan.Disks = map[string]RaftLog{}
	for _, s := range found {
		s.log.DBRevision = s.revision
		plan.Disks[s.Name] = s.log
	}
	return err
}

// diskRevision returns the highest revision of the databases that the plan saw, or 0.
func (p *Plan) diskRevision() (revision int64) {
	for _, log := range p.Disks {
		revision = max(revision, log.DBRevision)
	}
	return revision
}

// watchedCluster returns the cluster whose later writes a plan would lose, and the run whose dirs are read there.
func (r *restoration) watchedCluster(plan *Plan) (*restoration, string, error) {
	if plan.Source.Kind == "survivor" && !plan.Source.Past {
		return r.survivorCluster(plan.Run)
	}
	return r, plan.Run, nil
}

// checkAgain repeats the checks of the hosts after a question was open. A replacement has nothing to put back, so it
// repeats all of its plan.
func (x *execution) checkAgain(ctx context.Context) error {
	if x.plan.Kind == PlanReplace {
		_, err := x.planReplace(ctx, x.plan.Replace.Member)
		return err
	}
	if !slices.ContainsFunc(x.plan.Checks, func(c Check) bool { return c.Name == "host" }) {
		return nil
	}
	states, errs, err := x.inspectHosts(ctx, "", true, false)
	if err != nil {
		return err
	}
	return obstacles(x.checkHosts(&observation{states: states, errs: errs}), nil)
}

// noteInterim adds to the effect of a resumed run that the old cluster has run since the plan.
func (x *execution) noteInterim(ctx context.Context) {
	e := x.plan.Effect
	if !x.resumed || e == nil || e.Later != "" || x.ReplaceHealthy != x.Cluster && !x.DiscardWrites {
		return // without a flag, later writes put the run back
	}
	if states, _, _ := x.inspectHosts(ctx, x.plan.Run, false, false); len(x.plan.writtenSince(states)) > 0 {
		e.Later = "whatever was written after the plan"
		e.Summarize()
	}
}

// stopUnlessOutdated stops the members, unless those that still run show that the plan is outdated. What is found only
// after the stop leaves a cluster with agents down.
func (x *execution) stopUnlessOutdated(ctx context.Context) error {
	mayServe := x.plan.Kind != PlanRestore || x.ReplaceHealthy == x.Cluster
	if x.Sandbox || mayServe && len(x.plan.Source.Keys) == 0 {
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
		return overtakenError{x.refuseHealthy(o)}
	default:
		if where := x.findChangedSettings(ctx, o.healthy); where != "" {
			return refuseChangedSettings(where)
		}
	}
	return x.stop(ctx)
}

// askOldMembers asks the members for a quorum that ran on their old dirs when they were last inspected.
func (x *execution) askOldMembers(ctx context.Context) (*observation, error) {
	o := &observation{states: x.states, pids: map[string][]int{}}
	running := slices.DeleteFunc(x.targets(), func(m Placed) bool { return !x.runs(m) || isNew(x.states[m.Name]) })
	if len(running) == 0 {
		return o, nil
	}
	c, err := x.Connect(clientURLs(running))
	if err != nil {
		return nil, fmt.Errorf("connect to cluster %s: %w", x.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads
	return o, x.askQuorum(ctx, c, x.plan.Run, o)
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
	answers, _ := agents.Gate(ctx, x.heldAgents(x.plan), nil, x.plan.Gate)
	for name, b := range answers {
		if b.Outdated {
			return name
		}
	}
	return ""
}

func refuseChangedSettings(where string) error {
	return overtakenError{agents.Refusal{What: "the settings in " + where + " have changed since the plan",
		Risk: olderSettingsRisk, Flag: sameCommand}}
}

// refuseOvertaken compares the disks with what the plan saw. All members must be stopped. If clients have written
// since, it returns an overtakenError, or adds a note if a flag has given these writes up.
func (x *execution) refuseOvertaken(ctx context.Context) error {
	if x.plan.Disks == nil || x.plan.reverts() {
		return nil
	}
	holder, run, err := x.watchedCluster(x.plan)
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
	witness, revision, err := x.findNewWrites(ctx, found)
	if witness == "" {
		return err
	}
	what := "the cluster has taken writes since the plan, or the plan has not seen them: " + witness + " has new changes"
	flag, given := "--replace-healthy "+x.Cluster, x.ReplaceHealthy == x.Cluster
	if x.plan.Kind == PlanRollback {
		flag, given = "--discard-writes", x.DiscardWrites
	}
	if run != "" && given {
		if err := x.refuseOutdatedKeys(ctx, found); err != nil {
			return err
		}
		if e := x.plan.Effect; e != nil {
			e.Later = fmt.Sprintf("what was written after the plan, up to revision %d or more", revision)
			e.Summarize()
		}
		x.addNote("%s, and is kept", what)
		return nil
	}
	return overtakenError{agents.Refusal{What: what,
		Risk: "these writes would be lost; see whether the cluster serves: " + x.commandLine("check"),
		Flag: sameCommand + ", or " + flag}}
}

// refuseOutdatedKeys returns an overtakenError if the best disk shows that a key has changed since the plan has taken
// its value from the agents. No flag gives that up: agents destroy data of their own when they find older settings.
func (x *execution) refuseOutdatedKeys(ctx context.Context, disks []survivor) error {
	planned := x.plan.diskRevision()
	if len(x.plan.Source.Keys) == 0 || planned == 0 {
		return nil
	}
	if len(disks) == 0 {
		return x.refuseUnseenKeys("no disk is left")
	}
	changed := ""
	db, remove, err := x.openDisk(ctx, disks[0])
	if err == nil {
		defer remove()
		err = dbfile.ReadChanges(db.Name(), planned, func(e *mvccpb.Event) {
			if x.plan.Source.Keys[string(e.Kv.Key)] != nil {
				changed = string(e.Kv.Key)
			}
		})
	}
	if gap := x.describeGap(disks); err == nil && gap != "" {
		err = errors.New(gap)
	} else if err == nil && disks[0].maxRevision() < planned {
		err = errors.New("the disks are older than those that it saw")
	}
	if cause := context.Cause(ctx); cause != nil || changed == "" && err == nil {
		return cause
	} else if changed == "" {
		return x.refuseUnseenKeys(err.Error())
	}
	return refuseChangedSettings(changed)
}

// refuseUnseenKeys returns an overtakenError because the keys of the agents may have changed since the plan. If the
// source is a disk, the spool may have its last good copy, so the run continues, and the agents are told.
func (x *execution) refuseUnseenKeys(why string) error {
	what := "the settings of the agents may have changed unseen since the plan: " + why
	if x.plan.Source.Kind == "survivor" {
		x.plan.Source.KeysInDoubt = true
		x.addNote("%s; check them afterwards", what)
		return nil
	}
	return overtakenError{agents.Refusal{What: what, Risk: olderSettingsRisk, Flag: sameCommand}}
}

const (
	olderSettingsRisk = "with the earlier ones, the agents may delete data of their own, such as a replication slot"
	sameCommand       = "the same command, which plans anew"
)

// findNewWrites returns what has changes that the plan has not seen, and its revision, or "". If too few disks are as
// the plan saw them, the backups stand in; for a resumed run, collectInterim has looked at these.
func (x *execution) findNewWrites(ctx context.Context, disks []survivor) (witness string, revision int64, err error) {
	known := max(x.plan.Source.Revision, x.plan.diskRevision())
	var unchanged []survivor
	for _, s := range disks {
		seen, ok := x.plan.Disks[s.Name]
		isOther := !ok || s.log.ClusterID != "" && s.log.ClusterID != seen.ClusterID
		switch {
		case s.log.Change != 0 && (s.log.Change != seen.Change || seen.ChangeSum != 0 && s.log.ChangeSum != seen.ChangeSum):
			return "the raft log of " + s.Name, s.revision, nil
		case isOther && s.revision > 1, s.revision > known && (!s.isWhole() || s.log.Change != seen.Change):
			return "the database of " + s.Name, s.revision, nil
		case ok && s.log.Change == seen.Change && s.log.Problem == seen.Problem && s.log.Damage == seen.Damage:
			unchanged = append(unchanged, s)
		}
	}
	if x.describeGap(unchanged) == "" || x.Elsewhere != nil {
		return "", 0, nil
	}
	if x.resumed {
		return "", 0, x.noteUnreadable(ctx, unchanged)
	}
	history, err := x.loadStores(ctx)
	if err != nil {
		return "", 0, err
	}
	for _, b := range history.snaps {
		if !x.plan.listed[b.ID] && b.Revision > 1 && (b.Revision >= known || !b.Time.Before(x.plan.Source.Time)) {
			return "backup " + b.ID, b.Revision, nil
		}
	}
	for _, s := range history.captured.Streams {
		if end := s.End(); end.Last > known && !x.plan.listed[fmt.Sprint(s.Name, end.Last)] {
			return "the capture", end.Last, nil
		}
	}
	for _, e := range repository.StoreErrors(history.err) {
		x.addDoubt("store " + e.Store + " does not answer, and may have newer backups")
	}
	return "", 0, x.noteUnreadable(ctx, unchanged)
}

// noteUnreadable adds a doubt for each disk that differs from what the plan saw, and does not show how. That puts a
// run back only for the agents' sake.
func (x *execution) noteUnreadable(ctx context.Context, unchanged []survivor) error {
	if err := x.refresh(ctx); err != nil {
		return err
	}
	for _, m := range x.targets() {
		seen, ok := x.plan.Disks[m.Name]
		written := x.states[m.Name].LastWrite
		switch {
		case slices.ContainsFunc(unchanged, func(s survivor) bool { return s.Name == m.Name }):
			continue
		case seen.Change > 0:
			lost := "the data of " + m.Name + " was damaged or lost after the plan"
			if x.addDoubt(lost + ", and may have had more"); len(x.plan.Source.Keys) > 0 {
				if err := x.refuseUnseenKeys(lost); err != nil {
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
		e.Doubt = state.JoinNotes(e.Doubt, doubt)
		e.Summarize()
	}
}

// putBack undoes a run that the old cluster has overtaken, and returns the refusal.
func (x *execution) putBack(ctx context.Context, refusal overtakenError) (Report, error) {
	x.Progress.Say("the plan is outdated, so everything is put back")
	report, err := x.executeRevert(ctx, *x.plan, true, x.begun)
	if err != nil && !errors.Is(err, ErrPartly) {
		return report, fmt.Errorf("%s; then, putting everything back: %w", refusal.What, err)
	}
	if key, ok := strings.CutPrefix(x.plan.Request.At, BeforeKey); ok && refusal.Flag == sameCommand {
		refusal.Risk += "; and --before may now mean a later change of " + key
		refusal.Flag = fmt.Sprintf("--at %d for the same state, with the present settings", x.plan.Source.Revision)
		if x.plan.Source.Keys[key] != nil {
			refusal.Flag += ", which you then correct by hand"
		}
	}
	for i, kind := range report.PartlyKinds {
		if kind != "down" {
			x.Progress.Say("%s", report.Partly[i])
			continue
		}
		refusal.What += ". etcd is DOWN now: do not start it by hand, because any node could be promoted"
		// Of a stopped cluster, the same command would prefer the disks.
		if q := x.plan.Request; q.ReplaceHealthy && q.At+q.From == "" && x.plan.Source.Kind == state.KindStore {
			refusal.Flag = "--at " + x.plan.Source.ref() + " for the same state, or the same command for the newest data"
		}
	}
	return Report{}, refusal.Refusal
}

// wasPutBack reports whether the plan is a rollback that has undone itself, so that its run is still to be rolled back.
func (p *Plan) wasPutBack() bool { return p.Kind == PlanRollback && p.reverts() && !p.retires() }
