package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/restore/hostapi"
)

// PlanHostless plans a restore that reaches no host, and hands the plan and its database to c. It only reads the
// stores, and ignores the members of the options. The returned plan has no secrets, and is filled as far as possible
// beside an error. The errors are those of [Restorer.Plan], and those of c.
//
// Other programs use RestoreDataDir of package requorum, which calls this function.
func PlanHostless(ctx context.Context, o Options, q Request, c hostlessTarget) (Plan, error) {
	if o.Repository == nil || o.Predict == nil || o.SpoolDir == "" {
		return Plan{}, errors.New("options are incomplete: repository, predict and spool dir are needed")
	}
	o.Members, o.APIServers, q.Fenced = nil, nil, nil
	r := beginHostless(o, q)
	r.spool.sweep(nil)

	plan, err := r.planner.newPlan(PlanRestore)
	if err != nil {
		return Plan{}, err
	}
	p, err := r.planner.planHostless(ctx, &plan, c)
	if r.DryRun {
		err = r.endDryRun(ctx, plan, err)
	} else if err == nil {
		err = c.Deliver(ctx, plan, p.path)
	}

	p.close()
	return plan.shown(), errors.Join(err, r.spool.remove(plan.Run))
}

// ProveHostless proves the cluster of a plan from [PlanHostless] over the network, releases its agents, and waits for
// their verdicts. It records the run unless the options have no repository. Members in Without are not asked. It can
// be repeated, on any machine. The report and the errors are those of [Restorer.Run], except for [*Stopped].
func ProveHostless(ctx context.Context, o Options, q Request, plan Plan) (Report, error) {
	if !plan.Hostless || plan.Prepared == nil || o.Connect == nil {
		return Report{}, errors.New("options are incomplete: a plan from PlanHostless and connect are needed")
	}
	if plan.Format > planFormat {
		return Report{}, fmt.Errorf("run %s was planned by a newer requorum (format %d): continue with that version",
			plan.Run, plan.Format)
	}

	o.Members, o.APIServers = nil, nil
	for _, m := range plan.Members {
		o.Members = append(o.Members, hostapi.Placed{Member: m})
	}
	plan.Without = slices.Compact(slices.Sorted(slices.Values(slices.Concat(plan.Without, q.Without))))
	r := beginHostless(o, q)
	r.later = new(r.agentOptions())
	if err := r.agentSet.checkHeldAgents(&plan); err != nil {
		return Report{}, err
	}
	if r.DryRun {
		return Report{}, r.endDryRun(ctx, plan, nil)
	}

	x := &execution{parts: r.parts, plan: &plan, begun: r.asked, resumed: true}
	x.before = r.asked.Sub(plan.Started).Seconds() // the work by hand is a part of the outage
	return x.executeHostless(ctx)
}

// beginHostless returns a restoration that reads no disk: neither of a member, nor of an agent.
func beginHostless(o Options, q Request) *restoration {
	o.setDefaults()
	o.Replay, o.PatroniNodes = nil, nil

	r := (&Restorer{Options: o}).begin(intent{Request: q})
	r.isHostless = true
	return r
}
