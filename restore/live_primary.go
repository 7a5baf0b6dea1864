package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/sys/clock"
)

// This file keeps the primaries of agents writable while a live drill stops etcd.

// A keeper is an agent whose primary can continue without etcd. Its methods use only Live and Change of their argument.
type keeper interface {
	// WhyNotKept returns why Keep would not help, or "". It changes nothing.
	WhyNotKept(context.Context, agents.Restored) string
	// Keep returns when etcd may be stopped. It may be repeated.
	Keep(context.Context, agents.Restored) error
	// EndKeeping undoes a Keep of any process. Without one, it changes nothing.
	EndKeeping(context.Context, agents.Restored) error
}

// keepersOf returns the keepers by the names of their agents.
func keepersOf(configured []agents.Configured) map[string]keeper {
	keepers := map[string]keeper{}
	for _, c := range configured {
		if k, ok := c.Agent.(keeper); ok {
			keepers[c.Name] = k
		}
	}
	return keepers
}

// changeWith returns [agents.Restored].Change for a client.
func changeWith(c *cluster.Client) func(context.Context, ...agents.Change) (bool, error) {
	return func(ctx context.Context, changes ...agents.Change) (bool, error) {
		var swaps []cluster.Swap
		for _, ch := range changes {
			swaps = append(swaps, cluster.Swap(ch))
		}
		ok, _, err := c.Swap(ctx, swaps...)
		return ok, err
	}
}

// LiveWarnings returns what the plan of [Restorer.RunLive] would say about the configured agents whose primary cannot
// be kept. It changes nothing.
func (r *Restorer) LiveWarnings(ctx context.Context) ([]Check, error) {
	checks, _, err := r.begin().roster.checkPrimaries(ctx, r.Agents, nil)
	return checks, err
}

// checkPrimaries warns of each agent whose primary will step down, and returns their names. gate can be nil.
func (ro *roster) checkPrimaries(ctx context.Context, asked []agents.Configured, gate map[string]agents.Baseline) (
	checks []Check, unkept []string, err error) {
	c, err := ro.Connect(clientURLs(ro.targets()))
	if err != nil {
		return nil, nil, fmt.Errorf("connect to cluster %s: %w", ro.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads
	for _, a := range asked {
		why := ""
		if k, ok := a.Agent.(keeper); ok {
			why = k.WhyNotKept(ctx, agents.Restored{Live: c})
		} else if a.Kind == "patroni" && len(gate[a.Name].Data) > 0 {
			why = "it is not among the configured agents, so its failsafe mode is not switched on"
		}
		if why != "" {
			unkept = append(unkept, a.Name)
			checks = append(checks, Check{Name: "primary", Status: CheckWarning,
				Detail: fmt.Sprintf("PostgreSQL of %s may take NO WRITES while etcd is away: %s", a.Name, why)})
		}
	}
	return checks, unkept, context.Cause(ctx)
}

// planPrimaries adds to the plan of a live drill which primaries cannot be kept.
func (ro *roster) planPrimaries(ctx context.Context, plan *Plan) error {
	if plan.Live == nil {
		return nil
	}
	checks, unkept, err := ro.checkPrimaries(ctx, ro.agentsOf(plan), plan.Gate)
	for _, c := range checks {
		ro.warnIfUnseen(c.Detail)
	}
	plan.Checks, plan.Live.Unkept = append(plan.Checks, checks...), unkept
	return err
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
			if err := k.EndKeeping(ctx, etcd); err == nil || clock.Sleep(ctx, time.Second) != nil {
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
	return x.recorder().end(ctx)
}
