package restore

import (
	"context"
	"fmt"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/k8s/application"
)

// servesClients reports whether the plan opens a new cluster for the clients of the old one.
func (r *call) servesClients(p *Plan) bool {
	return !r.Sandbox && p.Elsewhere == "" && p.step(StepAgents) != nil
}

// commandsOf returns the operator's commands that a plan runs.
func (r *call) commandsOf(p *Plan) application.Commands {
	if !r.servesClients(p) {
		return application.Commands{}
	}
	return r.Commands
}

// proveClients waits for the agents, and runs the operator's commands. A run that is continued runs them again.
func (x *execution) proveClients(ctx context.Context) (detail string, err error) {
	done := application.Restored{HealthyAt: x.healthyAt, LocksEnd: x.healthyAt.Add(x.plan.lockWait()),
		Tell: x.reportWaiting()}
	x.verdicts, err = x.commandsOf(x.plan).Around(ctx, done, func() ([]agents.Verdict, error) {
		err := x.askAgents(ctx)
		return x.verdicts, err
	})
	if err != nil {
		return "", err
	}
	if len(x.verdicts)+len(x.roster.agentsOf(x.plan)) == 0 {
		return "none configured", nil
	}
	back := 0
	for _, v := range x.verdicts {
		if v.OK {
			back++
		}
	}
	return fmt.Sprintf("%d of %d back", back, len(x.verdicts)), nil
}

// describeWatches returns the note about watches, if the run has opened a cluster for clients.
func (x reporter) describeWatches() []string {
	if x.healthyAt.IsZero() || !x.servesClients(x.plan) {
		return nil
	}
	note := "watches were cancelled: programs that do not read again need a restart"
	if x.Commands.Hook == nil {
		note += " (see " + application.HookName + ")"
	}
	return []string{note}
}
