package restore

import (
	"context"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/history/lineage"
)

// askAgents adds the facts about the agents that elect a primary. It asks them only what the diagnosis needs. last is
// the last run on the hosts, or nil.
func (r *restoration) askAgents(ctx context.Context, f *diagnosis.Facts, last *HostRun) {
	f.Agents.Promote = slices.ContainsFunc(r.Agents, mustBeHeld)
	if last != nil && last.Plan.reverts() && r.roster.hasAgentsToHold(&last.Plan) {
		f.Agents.Promote, f.Agents.UndoneRun = true, last.Plan.Run
	}
	best, mayStart, mustCompare := f.NeedsAgents()
	f.Agents.PrimariesWait = mayStart && f.Agents.UndoneRun == "" && canPrimariesLead(ctx, r.Agents)
	if mustCompare {
		f.Agents.Scopes = r.compareScopes(ctx, best)
	}
}

// canPrimariesLead reports whether no agent needs a hold while a stopped etcd is started.
func canPrimariesLead(ctx context.Context, configured []agents.Configured) bool {
	return !slices.ContainsFunc(configured, func(c agents.Configured) bool {
		scope, isAsked := c.Agent.(interface{ CanLastPrimaryLead(context.Context) bool })
		return mustBeHeld(c) && (!isAsked || !scope.CanLastPrimaryLead(ctx))
	})
}

// compareScopes compares the nodes of each scope with the keys on a disk.
func (r *restoration) compareScopes(_ context.Context, _ lineage.Disk) (scopes []diagnosis.Scope) {
	for _, c := range r.Agents {
		if mustBeHeld(c) {
			scopes = append(scopes, diagnosis.Scope{Name: c.Name, Unknown: "its keys were not read"})
		}
	}
	return scopes
}
