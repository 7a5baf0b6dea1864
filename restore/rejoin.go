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

	"github.com/requorum/requorum/internal/clock"
)

// This file lets old members join a cluster with agents. They must never be what gives it a quorum, because etcd would
// then open without a hold.

// electionTime is how long the other members may not answer. Every lease begins anew after an election, so the agents
// do not lose their leader in this time.
const electionTime = 4 * time.Second

var errOthersLeft = errors.New("too few of the other members answer")

// rejoin allows starts, and starts the members that ran before, beside those that serve at the given URLs. If these
// lose their quorum meanwhile, it stops what it has started, and returns an error, so that the next call decides anew.
func (x *execution) rejoin(ctx context.Context, serving []string) error {
	var joining, pods []Placed
	for _, m := range x.targets() {
		switch {
		case !x.ranBefore(m):
		case !x.runs(m) || x.states[m.Name].Journal.Here.Stopping:
			joining = append(joining, m)
		case m.Service.Start+m.Service.Systemd == "": // only a start gives a running pod back to Kubernetes
			pods = append(pods, m)
		}
	}
	var started atomic.Bool
	group, watched := errgroup.WithContext(ctx)
	if len(joining) > 0 {
		group.Go(func() error { return x.watchJoin(watched, serving, joining, started.Load) })
	}
	group.Go(func() error {
		defer started.Store(true)
		if err := x.applyAll(watched, ActAllow); err != nil {
			return err
		}
		return x.applyTo(watched, slices.Concat(joining, pods), ActStart)
	})
	err := group.Wait()
	if !errors.Is(err, errOthersLeft) {
		return err
	}
	err = fmt.Errorf("%w, so the start of %s is withdrawn. Do not start etcd by hand, because any node could be promoted",
		err, joinNames(joining))
	return errors.Join(err, x.applyTo(ctx, joining, ActInhibit), x.applyTo(ctx, joining, ActStop))
}

// watchJoin waits until the joining members have been started and serve. It returns errOthersLeft if those that served
// before are no longer a quorum by themselves.
func (x *execution) watchJoin(ctx context.Context, serving []string, joining []Placed, started func() bool) error {
	c, err := x.Connect(clientURLs(x.targets()))
	if err != nil {
		return fmt.Errorf("connect to cluster %s: %w", x.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads
	needed := min(len(serving), majority(len(x.Members)))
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
			seen = time.Now()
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
