package restore

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
)

// askAgents adds the facts about the agents that elect a primary. It asks them only what the diagnosis needs. last is
// the last run on the hosts, or nil.
func (r *restoration) askAgents(ctx context.Context, f *diagnosis.Facts, stored *history.History, last *HostRun) {
	best, mayStart, mustCompare := f.NeedsAgents()
	asked := r.Agents
	if mayStart {
		asked = slices.Concat(asked, r.agentSet.recallAgents(ctx, stored))
	}

	f.Agents.Promote = slices.ContainsFunc(asked, mustBeHeld)
	if last != nil && last.Plan.reverts() && r.agentSet.hasAgentsToHold(&last.Plan) {
		f.Agents.Promote, f.Agents.UndoneRun = true, last.Plan.Run
	}
	if !f.Agents.Promote {
		return
	}
	f.Agents.PrimariesWait = mayStart && f.Agents.UndoneRun == "" && canPrimariesLead(ctx, asked)
	if mustCompare {
		f.Agents.Scopes = r.compareScopes(ctx, best, asked)
	}
}

// canPrimariesLead reports whether no agent needs a hold while a stopped etcd is started.
func canPrimariesLead(ctx context.Context, configured []agents.Configured) bool {
	return !slices.ContainsFunc(configured, func(c agents.Configured) bool {
		scope, isAsked := c.Agent.(interface{ CanLastPrimaryLead(context.Context) bool })
		return mustBeHeld(c) && (!isAsked || !scope.CanLastPrimaryLead(ctx))
	})
}

// A comparer is an agent whose programs can show that a state of etcd is not the last one.
type comparer interface {
	CompareWith(context.Context, agents.Reader) agents.RoleComparison
}

// compareScopes compares the nodes of each scope with the keys on a disk, which it recovers on a copy.
func (r *restoration) compareScopes(ctx context.Context, d history.Disk, asked []agents.Configured) (
	scopes []diagnosis.Scope) {
	db, remove, err := r.disks.open(ctx, d)
	if err != nil {
		return []diagnosis.Scope{{Name: "Patroni", Unknown: fmt.Sprintf("the keys on %s cannot be read: %v", d.Name, err)}}
	}
	defer remove()
	scopes = make([]diagnosis.Scope, len(asked))
	var asking sync.WaitGroup
	for i, c := range asked {
		if scope, compares := c.Agent.(comparer); compares {
			asking.Go(func() {
				found := scope.CompareWith(ctx, db.State.Index)
				scopes[i] = diagnosis.Scope{Name: c.Name, Later: found.Later, Unknown: found.Unknown}
			})
		}
	}
	asking.Wait()
	return slices.DeleteFunc(scopes, func(s diagnosis.Scope) bool { return s.Name == "" })
}
