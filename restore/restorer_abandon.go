package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// This file is the rollback of a replacement. etcd never lets a removed member in again, so after the removal a
// replacement can only be abandoned.

// rollbackReplacement undoes or abandons a replacement that has a journal.
func (r *restoration) rollbackReplacement(ctx context.Context, last *HostRun, begun time.Time) (Report, error) {
	plan := last.Plan
	one := r.on(plan.Replace.Member)
	switch {
	case last.Ended && plan.abandons():
		return Report{}, fmt.Errorf("%w: the replacement of %s, run %s, has been abandoned already",
			ErrNothingToRollBack, plan.Replace.Member, plan.Run)
	case last.Ended:
		return Report{}, fmt.Errorf("the last run, %s, replaced member %s, which cannot be rolled back: the cluster has "+
			"forgotten the old one; for an earlier restore name its run: %s",
			plan.Run, plan.Replace.Member, r.commandLine("runs"))
	case !plan.isRemovalBegun():
		return executeRevert(ctx, one.parts, plan, false, begun)
	}
	members, err := one.listMembersOf(ctx, plan.Replace)
	isOld := func(m etcd.Member) bool { return etcd.HexID(m.ID) == plan.Replace.OldID }
	switch {
	case err != nil && plan.abandons(): // no restore ends an abandoned run, so it must not need a quorum
		return executeUndo(ctx, one.parts, plan, true, begun)
	case err != nil:
		return Report{}, err
	case slices.ContainsFunc(members, isOld) && !plan.abandons():
		return executeRevert(ctx, one.parts, plan, false, begun)
	}
	return one.abandon(ctx, plan, members, begun)
}

// listMembersOf returns the members of the cluster as those know them that are not replaced, and notes its id in rep.
func (r *restoration) listMembersOf(ctx context.Context, rep *Replace) ([]etcd.Member, error) {
	c, err := r.connectWithout(rep)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }() // only reads
	id, members, err := c.CurrentMembers(ctx)
	if err != nil {
		return nil, &message.Error{
			Err:   fmt.Errorf("the replacement of %s can be abandoned only with a quorum: %w", rep.Member, err),
			Offer: message.Of(message.Choice{Command: r.command("repair"), Note: "brings the quorum back"})}
	}
	rep.ClusterID = etcd.HexID(id) // a hold lacks it, and others may have rebuilt the cluster
	return members, nil
}

// abandon ends a replacement without a new member. A member that has its vote already stays, because the quorum counts
// on it.
func (r *restoration) abandon(ctx context.Context, plan Plan, members []etcd.Member, begun time.Time) (Report,
	error) {
	name, resumed, kind := plan.Replace.Member, plan.abandons(), &abandonRun
	note := fmt.Sprintf("the cluster stays without %s, until: %s", name, r.replaceCommand(name))
	switch found := plan.findNewMember(members); {
	case found == nil:
	case found.IsLearner:
		note = fmt.Sprintf("the learner %s (%s) is removed; %s", name, etcd.HexID(found.ID), note)
	default:
		kind, note = &abandonInPlaceRun, name+" has its vote, and stays a member; this run has not proven it"
	}
	if len(r.targets()) == 0 {
		kind = &abandonInPlaceRun
	}
	plan.Abandoned, plan.Steps, plan.Checks, plan.Notes = true, r.planSteps(kind), nil, []string{note}
	plan.step(StepRemove).Begun = begun.UTC()
	return executeUndo(ctx, r.parts, plan, resumed, begun)
}

// findHeldReplacement returns the hold of a replacement whose journal was not found, or nil. Its only journal is on the
// machine that it replaces, which can be lost again. last is the latest run on the hosts, or nil.
func (r *restoration) findHeldReplacement(ctx context.Context, run string, last *HostRun) *catalog.Hold {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // a store must not delay the rollback of a restore
	defer cancel()
	for _, h := range r.archive.listHolds(ctx) {
		isLatest := run == "" && (last == nil || !h.Started.Before(last.Plan.Started))
		if h.Member != "" && (h.Run == run || isLatest) {
			return &h
		}
	}
	return nil
}

// abandonHeld abandons a replacement by its hold. It changes no host.
func (r *restoration) abandonHeld(ctx context.Context, h catalog.Hold, begun time.Time) (Report, error) {
	plan := Plan{Format: planFormat, Run: h.Run, Kind: PlanReplace, Cluster: r.Cluster, Started: h.Started,
		Replace: &Replace{Member: h.Member}}
	for _, m := range r.on(h.Member).targets() {
		plan.Members = []hostapi.Member{m.Member}
		if slices.Contains(r.without, m.Name) {
			plan.Lost = []string{m.Name}
		} else if _, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member}); err != nil {
			without := message.Repeat(message.Flag{Name: "--without", Value: m.Name}).OnlyIf("the run is dead")
			return Report{}, &message.Error{Err: fmt.Errorf("run %s replaces %s, whose host does not answer: %w",
				h.Run, m.Name, err), Offer: message.Of(message.After("bring it back"), without)}
		}
	}
	members, err := r.listMembersOf(ctx, plan.Replace)
	if err != nil {
		return Report{}, err
	}
	return r.on().abandon(ctx, plan, members, begun)
}
