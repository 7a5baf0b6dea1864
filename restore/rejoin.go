package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/sys/clock"
)

// This file lets old members join a cluster with agents. They must never be what gives it a quorum, because etcd would
// then open without a hold.

// electionTime is how long the other members may not answer. Every lease begins anew after an election, so the agents
// do not lose their leader in this time.
const electionTime = 4 * time.Second

var errOthersLeft = errors.New("too few of the other members answer. Do not start etcd by hand, because any node " +
	"could be promoted")

// rejoin allows starts, and starts the members that ran before, beside those that serve at the given URLs. After any
// error it stops what it has started, because no one would watch it. The next call decides anew.
func (x restarter) rejoin(ctx context.Context, serving []string) error {
	var joining, pods []Placed
	for _, m := range x.targets() {
		switch {
		case !x.ranBefore(m):
		case !x.runs(m) || x.states[m.Name].Journal.Here.Stopping:
			joining = append(joining, m)
		case isPod(m): // only a start gives a running pod back to Kubernetes
			pods = append(pods, m)
		}
	}
	var started atomic.Bool
	group, watched := errgroup.WithContext(ctx)
	if len(joining) > 0 {
		x.Progress.Say("etcd serves; waiting for %s to join it", joinNames(joining))
		group.Go(func() error { return x.watchJoin(watched, serving, joining, started.Load) })
	}
	group.Go(func() error {
		defer started.Store(true)
		if err := x.applyTo(watched, slices.Concat(joining, pods), ActAllow); err != nil {
			return err
		}
		return x.applyTo(watched, slices.Concat(joining, pods), ActStart)
	})
	err := group.Wait()
	if err == nil {
		return x.applyAll(ctx, ActAllow) // only now, because a host that has failed could not be forbidden again
	} else if len(joining) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), DefaultCommandTimeout)
	defer cancel()
	failed := errors.Join(x.applyTo(ctx, joining, ActInhibit), x.applyTo(ctx, joining, ActStop))
	if failed == nil {
		x.Progress.Say("the start of %s is withdrawn", joinNames(joining))
	}
	if errors.Is(err, errOthersLeft) {
		failed = errors.Join(failed, x.keepDown(ctx))
	}
	return errors.Join(err, failed)
}

// keepDown forbids starts, and ends those that have not led to an etcd yet. It stops no etcd, which may serve unseen.
// So it leaves running pods alone.
func (x restarter) keepDown(ctx context.Context) error {
	members := slices.DeleteFunc(x.targets(), func(m Placed) bool { return isPod(m) && x.runs(m) })
	err := x.applyTo(ctx, members, ActInhibit)
	if err != nil {
		err = fmt.Errorf("%w. So etcd may still start there, without a hold: keep it off", err)
	}
	hasEtcd := func(m Placed) bool { return len(x.states[m.Name].Running)+len(x.states[m.Name].Ports) > 0 }
	return errors.Join(err, x.applyTo(ctx, slices.DeleteFunc(members, hasEtcd), ActStop))
}

func isPod(m Placed) bool { return m.Service.Start+m.Service.Systemd+m.Service.Docker == "" }

// watchJoin waits until the joining members have been started and serve. It returns errOthersLeft if those that have
// served before, or have joined them, are no longer a quorum by themselves.
func (x restarter) watchJoin(ctx context.Context, serving []string, joining []Placed, started func() bool) error {
	c, err := x.Connect(clientURLs(x.targets()))
	if err != nil {
		return fmt.Errorf("connect to cluster %s: %w", x.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads
	needed := min(len(serving), lineage.Majority(len(x.Members)))
	for begun, seen := time.Now(), time.Now(); ; {
		wereStarted := started()
		asking, cancel := context.WithTimeout(ctx, electionTime/2)
		healthy := servingEndpoints(c.Health(asking))
		cancel()
		others := slices.DeleteFunc(slices.Clone(serving), func(url string) bool { return !slices.Contains(healthy, url) })
		late := slices.DeleteFunc(slices.Clone(joining), func(m Placed) bool { return slices.Contains(healthy, m.ClientURL) })
		switch {
		case ctx.Err() != nil:
		case len(others) < needed:
			if time.Since(seen) >= electionTime {
				return errOthersLeft
			}
		case wereStarted && len(late) == 0:
			return nil
		case wereStarted && time.Since(begun) > x.HealthDeadline:
			x.partly = append(x.partly, omit("other", "%s was started, and does not serve; this shows why: %s",
				joinNames(late), x.commandLine("check")))
			return nil
		default:
			serving, seen = slices.Compact(slices.Sorted(slices.Values(slices.Concat(serving, healthy)))), time.Now()
		}
		if err := clock.Sleep(ctx, provePoll); err != nil {
			return err
		}
	}
}

func joinNames(members []Placed) string {
	var names []string
	for _, m := range members {
		names = append(names, m.Name)
	}
	return strings.Join(names, ", ")
}
