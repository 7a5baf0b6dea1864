package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// This file has the run of a live drill: a restore of a cluster that serves, which loses no write.

// liveRun is restoreRun with the steps of a live drill. The database that is staged before the stop only proves that
// this works: catch-up replaces it, and is repeated until a member is exchanged.
var liveRun = runKind{
	steps: []*stepDefinition{beforeStop(prepareStep), beforeStop(stageStep), &rehearseStep, &failsafeStep, &stopStep,
		&catchUpStep, &gateStep, &exchangeStep, &allowStep, &startStep, &proveStep, &resumeStep, &agentsStep,
		&backupStep, &endStep},
	next: (*execution).nextOfRestore,
}

var (
	rehearseStep = stepDefinition{
		kind:    stepRehearse,
		does:    "try to add the later writes to the backup, from a member's raft log",
		expects: "a raft log that reaches back to the backup",
		run:     (*execution).rehearse,
		done:    (*execution).isStopBegun,
	}
	failsafeStep = stepDefinition{
		kind:    stepFailsafe,
		does:    "switch Patroni's failsafe mode on until the agents are back, and wait until every node has it",
		expects: "nodes that take the setting",
		planned: func(r *call) bool { return len(keepersOf(r.Agents)) > 0 },
		run:     withoutDetail((*execution).keepPrimaries),
		done:    (*execution).isStopBegun,
	}
	catchUpStep = stepDefinition{
		kind:    stepCatchUp,
		does:    "add all writes up to the stop, and build the new data dirs again",
		expects: "a backup and a raft log that together give what the members had",
		run:     (*execution).catchUp,
		done:    (*execution).isExchangeBegun,
		changes: true,
	}
)

// beforeStop returns a step that is not repeated while etcd waits for catch-up, so that a store cannot keep it down.
func beforeStop(d stepDefinition) *stepDefinition {
	done := d.done
	d.done = func(x *execution) bool { return done(x) || x.isStopBegun() && !x.isExchangeBegun() }
	return &d
}

// isStopBegun reports whether the run may have stopped a member.
func (x *execution) isStopBegun() bool {
	return !x.plan.step(StepStop).Begun.IsZero() || x.isExchangeBegun() ||
		!x.all(func(s hostapi.State) bool { return !s.Inhibited })
}

// awaitsCatchUp reports whether the run is a live drill that will still add what clients write.
func (x *execution) awaitsCatchUp() bool {
	return x.plan.Live != nil && !x.plan.reverts() && x.step.Kind == StepStop && !x.isExchangeBegun()
}

// The rest of this file keeps the primaries of agents writable while a live drill stops etcd.

// changeWith returns [agents.Restored].Change for a client.
func changeWith(c *etcd.Client) func(context.Context, ...agents.Change) (bool, error) {
	return func(ctx context.Context, changes ...agents.Change) (bool, error) {
		var swaps []etcd.Swap
		for _, ch := range changes {
			swaps = append(swaps, etcd.Swap{Key: ch.Key, Value: ch.Value, ModRevision: ch.ModRevision})
		}
		ok, _, err := c.Swap(ctx, swaps...)
		return ok, err
	}
}

// eachKeeper calls f for all keepers at once, except for the named ones.
func (x *execution) eachKeeper(except []string, f func(keeper, agents.Restored) error) error {
	keepers := keepersOf(x.Agents)
	if len(keepers) == 0 {
		return nil
	}
	c, err := x.Connect(clientURLs(x.targets()))
	if err != nil {
		return fmt.Errorf("connect to cluster %s: %w", x.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	var group errgroup.Group
	for name, k := range keepers {
		if slices.Contains(except, name) {
			continue
		}
		group.Go(func() error {
			if err := f(k, agents.Restored{Live: c, Change: changeWith(c)}); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			return nil
		})
	}
	return group.Wait()
}

// keepPrimaries prepares the agents for the stop of etcd.
func (x *execution) keepPrimaries(ctx context.Context) error {
	defer x.announce("waiting until every Patroni has failsafe mode")()
	return x.eachKeeper(x.plan.Live.Unkept, func(k keeper, etcd agents.Restored) error { return k.Keep(ctx, etcd) })
}

// endKeeping undoes keepPrimaries. Every run with a cluster that serves does that, because it may have replaced an
// interrupted drill, or restored a state from the time of one.
func (x *execution) endKeeping(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second) // members may have been started a moment ago
	defer cancel()
	err := x.eachKeeper(nil, func(k keeper, etcd agents.Restored) error {
		for {
			if err := k.EndKeeping(ctx, etcd); err == nil || timeout.Sleep(ctx, time.Second) != nil {
				return err
			}
		}
	})
	if err != nil && x.plan.Live != nil {
		x.partly = append(x.partly, omit("other", "failsafe mode may still be on: %v; with `patronictl edit-config`, "+
			"give failsafe_mode the value of requorum_failsafe, and remove that", err))
	} else if err != nil {
		x.Log.Warn("look for a setting that a live drill has left", "error", err)
	}
}

// endReverted ends a run whose old dirs are back. If etcd stays down, the restore that starts it ends the keeping.
func (x *execution) endReverted(ctx context.Context) error {
	if x.plan.Live != nil && !x.staysDown {
		x.endKeeping(ctx)
	}
	return x.end(ctx)
}
