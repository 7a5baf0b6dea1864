package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/requorum/requorum/agents"
)

// This file decides whether an unfinished run still fits the agents that it must hold.

// mayHold reports whether agents may still wait for the run to release them.
func (p *Plan) mayHold() bool {
	step := p.step(StepAgents)
	return step != nil && step.Done.IsZero() && p.holdsAgents()
}

func (p *Plan) holdsAgents() bool {
	return slices.ContainsFunc(p.Edits, func(e EditNote) bool { return e.Action == "write" })
}

// checkHeldAgents returns an error if an unfinished run holds agents that are no longer configured. No command may
// continue or replace it then: the hold would be lost, or stay for ever. Putting its dirs back needs no agent.
func (ro *roster) checkHeldAgents(plan *Plan) error {
	missing := map[string]bool{}
	for _, e := range plan.Edits {
		if e.Action == "write" && len(plan.Gate[e.Agent].Data) > 0 {
			missing[e.Agent] = true
		}
	}
	for _, c := range ro.agentsOf(plan) {
		delete(missing, c.Name)
	}
	if len(missing) == 0 || !plan.mayHold() {
		return nil
	}
	return fmt.Errorf("run %s is unfinished and holds %s, which this configuration lacks. Nothing was changed: add that "+
		"to the agents of cluster %s again, and repeat the command", plan.Run,
		nameSome(slices.Sorted(maps.Keys(missing))), ro.Cluster)
}

// mustBeHeld reports whether etcd must not open without a hold for a configured agent.
func mustBeHeld(c agents.Configured) bool {
	_, isConfigured := c.Agent.(agents.Reporter)
	return isConfigured && c.Kind == "patroni"
}

// addedAgents names the agents that must be held, and were configured after the plan, or returns "".
func (ro *roster) addedAgents(plan *Plan) string {
	var names []string
	for _, c := range ro.Agents {
		if _, asked := plan.Gate[c.Name]; plan.Gate != nil && !asked && mustBeHeld(c) {
			names = append(names, c.Name)
		}
	}
	return nameSome(names)
}

// hasAgentsToHold reports whether the plan or the configuration has agents that must be held.
func (ro *roster) hasAgentsToHold(plan *Plan) bool {
	return plan.holdsAgents() || ro.addedAgents(plan) != ""
}

// checkAddedAgents returns an error if continuing a run would open etcd without a hold for a configured agent. If etcd
// is open already, it adds a note.
func (ro *roster) checkAddedAgents(ctx context.Context, plan *Plan) error {
	added := ro.addedAgents(plan)
	if added == "" {
		return nil
	}
	states, errs, err := ro.fleet.inspectHosts(ctx, plan.Run, false, true)
	if err = cmp.Or(err, joinMap(errs)); err != nil {
		return err
	}
	if !plan.opened(states) {
		return fmt.Errorf("run %s was planned without %s, so any of its nodes could be promoted. Undo the run, and then "+
			"begin anew: %s", plan.Run, added, ro.commandLine("rollback", plan.Run))
	}
	plan.noteOnce(added + " was configured after etcd had opened, so it was NOT held: check its rows, settings and slots")
	return nil
}

// needsNewHold reports whether continuing an opened run would start members whose data may not hold the agents. Their
// release begins after the proof. Only a new plan writes a new hold.
func (ro *roster) needsNewHold(p *Plan, states map[string]State) bool {
	proof := p.step(StepProve)
	return (p.holdsAgents() && proof != nil && !proof.Done.IsZero() || ro.addedAgents(p) != "" && p.opened(states)) &&
		slices.ContainsFunc(p.Members, func(m Member) bool { return states[m.Name].Stopped() })
}
