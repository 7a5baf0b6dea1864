package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
)

// planReplaceOnly is [Restorer.PlanReplace].
func (r *restoration) planReplaceOnly(ctx context.Context, name string) (Plan, error) {
	one, err := r.onlyMember(name)
	if err != nil {
		return Plan{}, err
	}
	if err := one.fleet.refuseUnfinished(ctx); err != nil {
		return Plan{}, err
	}
	return one.planner.planReplace(ctx, name)
}

// replaceMember is [Restorer.ReplaceMember].
func (r *restoration) replaceMember(ctx context.Context, name string) (Report, error) {
	if r.DryRun { // planning a real run ends an outdated one
		plan, err := r.planReplaceOnly(ctx, name)
		return Report{}, r.endDryRun(ctx, plan, err)
	}
	begun := r.Now()
	one, err := r.onlyMember(name)
	if err != nil {
		return Report{}, err
	}
	last, err := one.fleet.latest(ctx)
	if err != nil {
		last = nil // the host is unreachable, which the checks report
	}
	if last != nil && !last.Ended {
		whose := r
		if last.Plan.Kind == PlanReplace {
			whose = one
		} else if last.Plan.Kind == PlanRestore {
			if err := r.refuseLeftBehind(ctx, last); err != nil {
				return Report{}, err
			}
		}
		ended, err := whose.endOutdated(ctx)
		if err != nil {
			return Report{}, err
		}
		last.Ended = ended
	}
	if last != nil && !last.Ended {
		if last.Plan.Kind != PlanReplace || last.Plan.Abandoned {
			return Report{}, one.unfinishedError(last)
		}
		if err := one.adopt(last.Plan); err != nil {
			return Report{}, err
		}
		if err := one.checkResumable(ctx, last.Plan); err != nil {
			return Report{}, err
		}
		x := &execution{parts: one.parts, plan: &last.Plan, begun: begun, resumed: true}
		return x.execute(ctx)
	}
	if r.Resume {
		return Report{}, fmt.Errorf("--resume: member %s of cluster %s has no unfinished run to continue",
			name, r.Cluster)
	}
	plan, err := one.planner.planReplace(ctx, name)
	if err != nil {
		return Report{}, err
	}
	x := &execution{parts: one.parts, plan: &plan, begun: begun}
	return x.confirm(ctx)
}

// checkResumable returns an error if the cluster has lost the quorum that an unfinished replacement needs.
func (r *restoration) checkResumable(ctx context.Context, plan Plan) error {
	// The others are asked first, because a member that has not joined yet accepts connections and does not respond.
	if c, err := r.connectWithout(plan.Replace); err == nil {
		serving := etcd.ServingEndpoints(c.Health(ctx))
		if _ = c.Close(); len(serving) > 0 { // it has only read
			return nil
		}
	}
	o, err := r.fleet.probeMembers(ctx, plan.Run, false)
	if err != nil || len(o.healthy) > 0 {
		return err
	}
	err = fmt.Errorf("run %s cannot continue, because cluster %s has no quorum: start the other members; if their data "+
		"is lost: %s", plan.Run, r.Cluster, r.commandLine("restore"))
	if !plan.isRemovalBegun() {
		err = fmt.Errorf("%w; to start the old %s again: %s", err, plan.Replace.Member, r.commandLine("rollback"))
	}
	return err
}

// onlyMember returns a restoration that touches one member.
func (r *restoration) onlyMember(name string) (*restoration, error) {
	if !slices.ContainsFunc(r.Members, func(m hostapi.Placed) bool { return m.Name == name }) {
		return nil, fmt.Errorf("cluster %s has no member %s in its configuration", r.Cluster, name)
	}
	return r.on(name), nil
}
