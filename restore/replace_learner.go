package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/sys/clock"
)

// promote waits until the learner has caught up, as long as it makes progress, and gives it its vote.
func (x replacer) promote(ctx context.Context) (string, error) {
	rep, target := x.plan.Replace, x.targets()[0]
	c, err := x.connectOthers()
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
		if err := clock.Sleep(ctx, membershipPoll); err != nil {
			return "", err
		}
	}
}

// giveVote promotes the learner. It returns why to try again, and an error if that does not help.
func (x replacer) giveVote(ctx context.Context, c *cluster.Client) (waiting, err error) {
	rep := x.plan.Replace
	_, members, err := c.CurrentMembers(ctx)
	if err != nil {
		return err, nil
	}
	i := slices.IndexFunc(members, func(m cluster.Member) bool { return cluster.HexID(m.ID) == rep.NewID })
	switch {
	case i < 0:
		return nil, fmt.Errorf("somebody removed the new member %s (%s) from the cluster", rep.Member, rep.NewID)
	case !members[i].IsLearner:
		return nil, nil
	}
	return c.Promote(ctx, members[i].ID), nil
}

const (
	// learnerPatience is how long a learner may take to answer before its host is inspected. An etcd that has not
	// joined yet accepts connections and does not respond.
	learnerPatience = 2 * time.Second
	// diskInterval is how often the host of a silent member is inspected.
	diskInterval = 5 * time.Second
)

// A learnerWatch finds out whether a learner makes progress: by its answers or, if it does not answer, by its disk.
type learnerWatch struct {
	member    Placed
	client    *cluster.Client // of the learner alone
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
func (x replacer) watchLearner(ctx context.Context, w *learnerWatch) (silent, err error) {
	asking, cancel := context.WithTimeoutCause(ctx, learnerPatience, fmt.Errorf("no answer within %s", learnerPatience))
	defer cancel()
	statuses, _ := w.client.Status(asking) // the error is that of asking
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	now, status := w.last, statuses[0]
	switch {
	case status.Err == nil:
		now.applied, now.size = status.RaftAppliedIndex, status.DBSize
		clear(w.exits)
	case x.Now().Sub(w.inspected) > diskInterval:
		// The disk, because a learner checks no passwords, and does not report how much of a snapshot has arrived.
		w.inspected = x.Now()
		st, err := w.member.On.Inspect(ctx, InspectRequest{Member: w.member.Member, Run: x.plan.Run, Deep: true})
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
