package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

const (
	// membershipWait is how long a change of the membership is retried: after an election, a leader refuses it until it
	// has heard from all other members.
	membershipWait = 30 * time.Second
	membershipPoll = 250 * time.Millisecond
)

// This file takes the steps that replace one member.

// changeMembership calls f, which changes the membership, until it succeeds: a leader can refuse changes for a while.
func (x *execution) changeMembership(ctx context.Context, f func(ctx context.Context, c *etcd.Client,
	members []etcd.Member) error) error {
	c, err := x.connectWithout(x.plan.Replace)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	defer x.announce("waiting for cluster %s to accept a change of its members", x.Cluster)()
	deadline := time.NewTimer(membershipWait)
	defer deadline.Stop()
	for {
		id, members, err := c.CurrentMembers(ctx)
		if err == nil && etcd.HexID(id) != x.plan.Replace.ClusterID {
			return fmt.Errorf("the members that answer are of cluster %s, the plan is of %s: somebody rebuilt "+
				"the cluster meanwhile", etcd.HexID(id), x.plan.Replace.ClusterID)
		}
		if err == nil {
			err = f(ctx, c, members)
		}
		var host *hostapi.HostError
		if err == nil || errors.As(err, &host) || errors.Is(err, etcd.ErrAuth) {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-deadline.C:
			return err
		case <-time.After(membershipPoll):
		}
	}
}

// removeMember removes the old member from the cluster, unless an earlier attempt has.
func (x *execution) removeMember(ctx context.Context) (string, error) {
	rep := x.plan.Replace
	if rep.OldID == "" {
		return "the cluster knows no such member", nil
	}
	step := x.plan.step(StepRemove)
	tried := step.Begun.Before(x.begun)
	if tried && x.isRemoved(ctx) {
		return "member id " + rep.OldID, nil
	}
	if err := x.awaitAddition(ctx); err != nil {
		if !tried {
			step.Begun = time.Time{}
		}
		return "", err
	}
	if err := x.savePlan(ctx); err != nil { // that it has begun: from now on it cannot be undone
		return "", err
	}
	err := x.changeMembership(ctx, func(ctx context.Context, c *etcd.Client, members []etcd.Member) error {
		for _, m := range members {
			if etcd.HexID(m.ID) == rep.OldID {
				return c.RemoveMember(ctx, m.ID)
			}
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("remove member %s (%s): %w", rep.Member, rep.OldID, err)
	}
	return "member id " + rep.OldID, nil
}

// isRemoved reports whether the other members answer that the old member is not in the cluster. It does not ask the
// member itself, whose etcd may accept connections and not respond until it has joined.
func (x *execution) isRemoved(ctx context.Context) bool {
	c, err := x.connectWithout(x.plan.Replace)
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }() // only reads
	id, members, err := c.CurrentMembers(ctx)
	return err == nil && etcd.HexID(id) == x.plan.Replace.ClusterID &&
		!slices.ContainsFunc(members, func(m etcd.Member) bool { return etcd.HexID(m.ID) == x.plan.Replace.OldID })
}

// addLearner adds the new member. If an earlier attempt has added it, addLearner finds it by its peer URL.
func (x *execution) addLearner(ctx context.Context) (string, error) {
	rep, target := x.plan.Replace, x.targets()[0]
	err := x.changeMembership(ctx, func(ctx context.Context, c *etcd.Client, members []etcd.Member) error {
		for _, m := range members {
			if slices.Contains(m.PeerURLs, target.PeerURL) {
				rep.NewID = etcd.HexID(m.ID)
				return nil
			}
		}
		if err := x.dropRemovedIdentity(ctx); err != nil {
			return err
		}
		id, err := c.AddLearner(ctx, []string{target.PeerURL})
		if err == nil {
			rep.NewID = etcd.HexID(id)
		}
		return err
	})
	if err != nil {
		// A run of an earlier version may have removed the old member without this check.
		return "", errors.Join(fmt.Errorf("add %s at %s as a learner: %w", rep.Member, target.PeerURL, err),
			x.checkAddition(ctx))
	}
	return "member id " + rep.NewID, nil
}

// dropRemovedIdentity puts the old dirs back if the member has the identity of an earlier attempt, which others have
// removed from the cluster since.
func (x *execution) dropRemovedIdentity(ctx context.Context) error {
	if err := x.refresh(ctx); err != nil || noneExchanged(x.states) {
		return err
	}
	x.noteEvent("somebody removed the new member (%s) from the cluster; it is added again", x.plan.Replace.NewID)
	if err := x.stop(ctx); err != nil {
		return err
	}
	if err := x.revert(ctx); err != nil {
		return err
	}
	return x.refresh(ctx)
}

// removeLearner removes the learner of an abandoned replacement. If that fails, the run still ends, and reports it.
func (x *execution) removeLearner(ctx context.Context) (string, error) {
	var found *etcd.Member
	err := x.changeMembership(ctx, func(ctx context.Context, c *etcd.Client, members []etcd.Member) error {
		if found = x.plan.findNewMember(members); found == nil || !found.IsLearner {
			return nil
		}
		return c.RemoveMember(ctx, found.ID)
	})
	switch name := x.plan.Replace.Member; {
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case err != nil:
		x.partly = append(x.partly, omit("other", "the learner %s may still be in the cluster: %v; this shows it: %s",
			name, err, x.commandLine("check")))
		return "failed", nil
	case found != nil && found.IsLearner:
		return "member id " + etcd.HexID(found.ID), nil
	case found != nil && x.plan.reverts():
		return "", fmt.Errorf("%s has got its vote meanwhile", name)
	}
	return "there is none", nil
}

// findNewMember returns the member of the cluster in the place of the replaced one, or nil.
func (p *Plan) findNewMember(members []etcd.Member) *etcd.Member {
	for _, m := range members {
		if m.Name == p.Replace.Member || slices.ContainsFunc(p.Members, func(own hostapi.Member) bool { return own.Is(m) }) {
			return &m
		}
	}
	return nil
}

// stageIdentity stages the new member beside the old data dir.
func (x *execution) stageIdentity(ctx context.Context) error {
	rep, target := x.plan.Replace, x.targets()[0]
	if x.states == nil {
		if err := x.refresh(ctx); err != nil {
			return err
		}
	}
	if x.states[target.Name].Place != hostapi.PlaceOld {
		return nil
	}
	return target.On.Stage(ctx, hostapi.StageRequest{Member: target.Member, Run: x.plan.Run, Owner: x.Owner,
		Checksum: rep.ClusterID + "-" + rep.NewID,
		Join:     &hostapi.Join{ClusterID: rep.ClusterID, MemberID: rep.NewID}}, strings.NewReader(""))
}

// awaitAddition waits until etcd would add a member. The stop of the old one may have caused an election.
func (x *execution) awaitAddition(ctx context.Context) error {
	for begun := time.Now(); ; {
		err := x.checkAddition(ctx)
		if err == nil || time.Since(begun) > membershipWait {
			return err
		}
		if err := timeout.Sleep(ctx, membershipPoll); err != nil {
			return err
		}
	}
}

// checkAddition returns an error if the new member is missing in the cluster and etcd would not add it now.
func (x *execution) checkAddition(ctx context.Context) error {
	o, err := x.fleet.probeMembers(ctx, x.plan.Run, false)
	if err != nil {
		return err
	}
	if o.keepCluster(x.plan.Replace.ClusterID); len(o.healthy) == 0 {
		return fmt.Errorf("cluster %s has lost its quorum since the plan was made", x.Cluster)
	}
	_, members, err := x.fleet.loadMembership(ctx, o)
	if err != nil {
		return err
	}
	target := x.targets()[0].Member
	for _, m := range members {
		if slices.Contains(m.PeerURLs, target.PeerURL) && etcd.HexID(m.ID) != x.plan.Replace.OldID {
			return nil
		}
	}
	for _, c := range append(x.fleet.checkRoomForLearner(ctx, target, o, members),
		x.fleet.checkAdditionRule(target, o, x.plan.Replace.withoutOld(members))) {
		if c.Severity == message.Critical {
			return errors.New(c.What)
		}
	}
	return nil
}

// promote waits until the learner has caught up, as long as it makes progress, and gives it its vote.
func (x *execution) promote(ctx context.Context) (string, error) {
	rep, target := x.plan.Replace, x.targets()[0]
	c, err := x.connectWithout(x.plan.Replace)
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	own, err := x.Connect([]string{target.ClientURL})
	if err != nil {
		return "", fmt.Errorf("connect to %s: %w", rep.Member, err)
	}
	defer func() { _ = own.Close() }() // only reads
	watch := learnerWatch{member: target, client: own, moved: x.Now(), exits: map[string]exitRecord{}}
	for {
		waiting, err := x.giveVote(ctx, c)
		if err != nil {
			return "", err
		}
		if waiting == nil {
			return "it has its vote", nil
		}
		silent, err := x.watchLearner(ctx, &watch)
		if err != nil {
			return "", err
		}
		if x.Now().Sub(watch.moved) > x.HealthDeadline {
			return "", fmt.Errorf("%s got no further for %s: %w; look at the log of its etcd", rep.Member,
				x.HealthDeadline, errors.Join(waiting, silent))
		}
		if err := timeout.Sleep(ctx, membershipPoll); err != nil {
			return "", err
		}
	}
}

// giveVote promotes the learner. It returns why to try again, and an error if that does not help.
func (x *execution) giveVote(ctx context.Context, c *etcd.Client) (waiting, err error) {
	rep := x.plan.Replace
	_, members, err := c.CurrentMembers(ctx)
	if err != nil {
		return err, nil
	}
	i := slices.IndexFunc(members, func(m etcd.Member) bool { return etcd.HexID(m.ID) == rep.NewID })
	switch {
	case i < 0:
		return nil, fmt.Errorf("somebody removed the new member %s (%s) from the cluster", rep.Member, rep.NewID)
	case !members[i].IsLearner:
		return nil, nil
	}
	return c.Promote(ctx, members[i].ID), nil
}

const (
	// learnerTimeout is how long a learner may take to answer before its host is inspected. An etcd that has not
	// joined yet accepts connections and does not respond.
	learnerTimeout = 2 * time.Second
	// diskInterval is how often the host of a silent member is inspected.
	diskInterval = 5 * time.Second
)

// A learnerWatch finds out whether a learner makes progress: by its answers or, if it does not answer, by its disk.
type learnerWatch struct {
	member    hostapi.Placed
	client    *etcd.Client // of the learner alone
	last      learnerProgress
	moved     time.Time // when last changed
	inspected time.Time
	exits     map[string]exitRecord
}

type learnerProgress struct {
	applied    uint64
	size, free int64
	written    time.Time
}

// watchLearner asks the learner for its progress. It returns why the learner did not answer, and an error if its etcd
// has ended.
func (x *execution) watchLearner(ctx context.Context, w *learnerWatch) (silent, err error) {
	asking, cancel := context.WithTimeoutCause(ctx, learnerTimeout, fmt.Errorf("no answer within %s", learnerTimeout))
	defer cancel()
	statuses, _ := w.client.Status(asking) // the error is that of asking
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	now, status := w.last, statuses[0]
	if err := refuseUntrusted(w.member.Name, status.Err); err != nil {
		return nil, err
	}
	switch {
	case status.Err == nil:
		now.applied, now.size = status.RaftAppliedIndex, status.DBSize
		clear(w.exits)
	case x.Now().Sub(w.inspected) > diskInterval:
		// The disk, because a learner checks no passwords, and does not report how much of a snapshot has arrived.
		w.inspected = x.Now()
		st, err := w.member.On.Inspect(ctx, hostapi.InspectRequest{Member: w.member.Member, Run: x.plan.Run, Deep: true,
			End: true})
		if err != nil {
			clear(w.exits)
			break
		}
		if err := checkExit(w.member, st, w.exits); err != nil {
			return nil, err
		}
		if !st.Stopped() {
			now.free, now.written = st.FreeBytes, st.LastWrite
		}
	}
	if now != w.last {
		w.last, w.moved = now, x.Now()
	}
	return status.Err, nil
}
