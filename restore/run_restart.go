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

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// This file starts members again whose old data dirs are back. That data holds no agents, so a cluster with agents is
// not opened here: its members may only join a quorum that still serves. Otherwise starts stay forbidden, because a
// reboot or a kubelet would open it.

// allowAgain allows the starts of old members. It reports what their stop may have done that no revert undoes.
func (x *execution) allowAgain(ctx context.Context) error {
	if err := x.refresh(ctx); err != nil {
		return err
	}
	hasHook := slices.ContainsFunc(x.plan.Checks, func(c message.Finding) bool { return c.Name == kube.HookCheck })
	if hasHook && !x.all(func(s hostapi.State) bool {
		return s.Journal == nil || !s.Journal.Here.Stopping && s.Journal.Here.StopWrite.IsZero()
	}) {
		x.partly = append(x.partly, omit("other", "a preStop hook may have removed members from the cluster, and their "+
			"scripts then delete their data; replace-member rebuilds each that this finds missing: %s", x.commandLine("check")))
	}
	serving, err := x.decideStart(ctx)
	switch {
	case err != nil:
		return err
	case x.staysDown:
		return x.keepDown(ctx)
	case x.needsHold():
		return x.rejoin(ctx, serving)
	case x.stopsControlPlane(): // a kubelet starts an old member as soon as it may
		return x.startInTurn(ctx, x.bestLogFirst(x.targets()), hostapi.ActAllow)
	}
	return x.applyAll(ctx, hostapi.ActAllow)
}

// needsHold reports whether etcd must not be opened on the old data.
func (x *execution) needsHold() bool { return x.agentSet.hasAgentsToHold(x.plan) && !x.WithoutHold }

// decideStart sets staysDown. If the cluster needs a hold, it returns the URLs at which the old members serve.
func (x *execution) decideStart(ctx context.Context) (serving []string, err error) {
	if !x.needsHold() {
		return nil, nil
	}
	for begun := time.Now(); ; { // the run may have stopped the leader a moment ago
		o, err := x.askOldMembers(ctx)
		if err != nil {
			return nil, err
		}
		if len(o.healthy) > 0 || !x.fleet.configuredVoters(o).MayElect() || time.Since(begun) > o.maxElectionWait() {
			x.staysDown = len(o.healthy) == 0
			return o.healthy, nil
		}
		if err := timeout.Sleep(ctx, electionPoll); err != nil {
			return nil, err
		}
	}
}

// ranBefore reports whether a member ran when the undone run began, and still has its data.
func (x *execution) ranBefore(m hostapi.Placed) bool {
	s := x.states[m.Name]
	return s.Journal != nil && s.Journal.Here.WasRunning && s.Exists
}

// startAgain starts the members that ran when the undone run began, unless rejoin has done that. It returns a
// sentence if etcd stays down.
func (x *execution) startAgain(ctx context.Context) (string, error) {
	ran := slices.DeleteFunc(x.targets(), func(m hostapi.Placed) bool { return !x.ranBefore(m) })
	down := "etcd is down"
	if len(x.Members)-len(slices.DeleteFunc(x.targets(), x.runs)) >= history.Majority(len(x.Members)) {
		down = "etcd does not answer, and starts are forbidden: if it serves again, repeat the rollback. If not, it is down"
	}
	switch {
	case x.staysDown && len(ran) >= history.Majority(len(x.Members)):
		x.partly = append(x.partly, omit("down", "%s; %s", down, x.adviseHeldStart()))
	case x.staysDown:
		x.noteEvent("%s; %s", down, x.adviseHeldStart())
	default:
		x.noteUnstarted()
	}
	if x.staysDown {
		return "etcd is NOT started", nil
	} else if x.needsHold() {
		return "", nil
	}
	return "", x.startInTurn(ctx, x.bestLogFirst(ran), hostapi.ActStart)
}

// bestLogFirst returns old members in the order of their start. Of two that differ, etcd's check ends the later one.
func (x *execution) bestLogFirst(members []hostapi.Placed) []hostapi.Placed {
	return slices.SortedStableFunc(slices.Values(members), func(a, b hostapi.Placed) int {
		return history.RaftLog(x.plan.Disks[b.Name]).Compare(history.RaftLog(x.plan.Disks[a.Name]))
	})
}

// noteUnstarted adds a note on the members that startAgain leaves alone.
func (x *execution) noteUnstarted() {
	var stopped, empty []hostapi.Placed
	for _, m := range slices.DeleteFunc(x.targets(), x.ranBefore) {
		if x.states[m.Name].Exists {
			stopped = append(stopped, m)
		} else {
			empty = append(empty, m)
		}
	}
	if len(stopped) > 0 {
		x.noteEvent("%s did not run when the run began, so it is not started now: if its data is what you want, start it "+
			"as usual", joinNames(stopped))
	}
	if len(empty) > 0 {
		x.noteEvent("%s has no data, so it is not started now: do NOT start it. This names the repair: %s",
			joinNames(empty), x.commandLine("check"))
	}
}

// adviseHeldStart returns how to start a cluster with agents on its old data dirs.
func (c *call) adviseHeldStart() string {
	return "do not start it by hand, or with --without-hold, because any node could be promoted. This starts it safely: " +
		c.commandLine("restore")
}

// revertNotes returns what a person must know before a run is undone. They replace the notes of its plan.
func (as *agentSet) revertNotes(undone Plan) []string {
	switch {
	case !as.hasAgentsToHold(&undone):
		return nil
	case as.WithoutHold:
		return []string{"--without-hold lets etcd start, and any node can then be promoted: committed rows can be LOST, " +
			"above all if the last primary is down, or if etcd starts without its data. Only a restore prevents that"}
	}
	return []string{"if etcd has no quorum now, it stays down until a restore, which protects the primary"}
}

// The rest of this file lets old members join a cluster with agents. They must never be what gives it a quorum, because
// etcd would then open without a hold.

// electionTime is how long the other members may not answer. Every lease begins anew after an election, so the agents
// do not lose their leader in this time.
const electionTime = 4 * time.Second

var errOthersLeft = errors.New("too few of the other members answer. Do not start etcd by hand, because any node " +
	"could be promoted")

// rejoin allows starts, and starts the members that ran before, beside those that serve at the given URLs. After any
// error it stops what it has started, because no one would watch it. The next call decides anew.
func (x *execution) rejoin(ctx context.Context, serving []string) error {
	var joining, pods []hostapi.Placed
	for _, m := range x.targets() {
		switch {
		case !x.ranBefore(m):
		case !x.runs(m) || x.states[m.Name].Journal.Here.Stopping:
			joining = append(joining, m)
		case m.ServiceProperties().IsRunByKubernetes: // only a start gives a running pod back to Kubernetes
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
		if err := x.applyTo(watched, slices.Concat(joining, pods), hostapi.ActAllow); err != nil {
			return err
		}
		return x.applyTo(watched, slices.Concat(joining, pods), hostapi.ActStart)
	})
	err := group.Wait()
	if err == nil {
		return x.applyAll(ctx, hostapi.ActAllow) // only now, because a host that has failed could not be forbidden again
	} else if len(joining) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostapi.DefaultCommandTimeout)
	defer cancel()
	failed := errors.Join(x.applyTo(ctx, joining, hostapi.ActInhibit), x.applyTo(ctx, joining, hostapi.ActStop))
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
func (x *execution) keepDown(ctx context.Context) error {
	isRunningPod := func(m hostapi.Placed) bool { return m.ServiceProperties().IsRunByKubernetes && x.runs(m) }
	members := slices.DeleteFunc(x.targets(), isRunningPod)
	err := x.applyTo(ctx, members, hostapi.ActInhibit)
	if err != nil {
		err = fmt.Errorf("%w. So etcd may still start there, without a hold: keep it off", err)
	}
	hasEtcd := func(m hostapi.Placed) bool { return len(x.states[m.Name].Running)+len(x.states[m.Name].Ports) > 0 }
	return errors.Join(err, x.applyTo(ctx, slices.DeleteFunc(members, hasEtcd), hostapi.ActStop))
}

// watchJoin waits until the joining members have been started and serve. It returns errOthersLeft if those that have
// served before, or have joined them, are no longer a quorum by themselves.
func (x *execution) watchJoin(ctx context.Context, serving []string, joining []hostapi.Placed, started func() bool,
) error {
	c, err := x.Connect(clientURLs(x.targets()))
	if err != nil {
		return fmt.Errorf("connect to cluster %s: %w", x.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads
	needed := min(len(serving), history.Majority(len(x.Members)))
	for begun, seen := time.Now(), time.Now(); ; {
		wereStarted := started()
		asking, cancel := context.WithTimeout(ctx, electionTime/2)
		healthy := etcd.ServingEndpoints(c.Health(asking))
		cancel()
		others := slices.DeleteFunc(slices.Clone(serving), func(url string) bool { return !slices.Contains(healthy, url) })
		late := slices.DeleteFunc(slices.Clone(joining), func(m hostapi.Placed) bool {
			return slices.Contains(healthy, m.ClientURL)
		})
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
		if err := timeout.Sleep(ctx, provePoll); err != nil {
			return err
		}
	}
}

func joinNames(members []hostapi.Placed) string {
	var names []string
	for _, m := range members {
		names = append(names, m.Name)
	}
	return strings.Join(names, ", ")
}
