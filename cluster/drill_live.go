package cluster

import (
	"context"
	"fmt"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
)

// A LiveDrillOperator answers for a drill on the real members.
type LiveDrillOperator interface {
	// ConfirmedName returns the name of the cluster if the operator has given it in advance, or else "". It returns an
	// error if there is no name, and no one can be asked.
	ConfirmedName() (string, error)
	// Begin is called when no refusal is left that needs no host.
	Begin()
	// Announce is called in the place of Confirm if the name was given, just before the drill starts.
	Announce()
	// Confirm asks whether to execute the plan. It is called only without a confirmed name.
	Confirm(context.Context, restore.Plan) (bool, error)
}

// PlanLiveDrill returns the checks that a live drill would warn of.
func (c *Cluster) PlanLiveDrill(ctx context.Context) ([]message.Finding, error) {
	if err := c.refuseLiveDrill(); err != nil {
		return nil, err
	}
	r, err := c.Restorer(ctx, RestoreRequest{})
	if err != nil {
		return nil, err
	}
	return r.LiveWarnings(ctx)
}

// LiveDrill is like [Cluster.Drill] on the real members, with the real clients.
func (c *Cluster) LiveDrill(ctx context.Context, r DrillRequest, op LiveDrillOperator) (drills.Report, error) {
	if err := c.refuseLiveDrill(); err != nil {
		return drills.Report{}, err
	}
	if err := c.Spool().Ready(0); err != nil {
		return drills.Report{}, err
	}
	given, err := op.ConfirmedName()
	if err != nil {
		return drills.Report{}, err
	}
	if name := c.Settings.Name; given != "" && given != name {
		return drills.Report{}, agents.Refusal{
			What: fmt.Sprintf("the name %q is not that of the cluster, %s", given, name),
			Risk: "nothing was done",
		}.Offering(message.Repeat(message.Flag{Name: "--confirm", Value: name}).OnlyIf("you mean " + name))
	}

	op.Begin()
	o, err := c.liveOptions(ctx, r)
	if err != nil {
		return drills.Report{}, err
	}
	if given == "" {
		o.Confirm = op.Confirm
	} else {
		op.Announce()
	}
	return drills.RunLive(ctx, o)
}

// refuseLiveDrill returns an error unless the configuration allows a live drill, and this machine can do it.
func (c *Cluster) refuseLiveDrill() error {
	if err := c.checkDrillable(); err != nil {
		return err
	}
	if c.Settings.CannotSign() && !c.Session.AllowUnsigned {
		return message.Usage("--live restores a backup of its own, which this machine cannot sign: give %s",
			archive.UnsignedFlag)
	}
	if c.Settings.LiveDrills {
		return nil
	}

	name := c.Settings.Name
	return agents.Refusal{
		What: fmt.Sprintf("cluster %s is not marked for live drills", name),
		Risk: "a live drill stops etcd on every member and restores the cluster: etcd is down for a moment, and " +
			"all watches and leases end",
	}.Offering(message.After("set live_drills: allowed in the configuration").OnlyIf("the clients of " + name +
		" can bear that"))
}
