package restore

import (
	"context"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/podstate"
)

// This file starts members again whose old data dirs are back. That data holds no agents, so a cluster with agents is
// not opened here: its members may only join a quorum that still serves. Otherwise starts stay forbidden, because a
// reboot or a kubelet would open it.

// allowAgain allows the starts of old members. It reports what their stop may have done that no revert undoes.
func (x *execution) allowAgain(ctx context.Context) error {
	if err := x.refresh(ctx); err != nil {
		return err
	}
	hasHook := slices.ContainsFunc(x.plan.Checks, func(c Check) bool { return c.Name == podstate.HookCheck })
	if hasHook && !x.all(func(s State) bool {
		return s.Journal == nil || !s.Journal.Here.Stopping && s.Journal.Here.StopWrite.IsZero()
	}) {
		x.partly = append(x.partly, omit("other", "a preStop hook may have removed members from the cluster, and their "+
			"scripts then delete their data; replace-member rebuilds each that this finds missing: %s", x.commandLine("check")))
	}
	if x.plan.holdsAgents() && !x.WithoutHold {
		o, err := x.askOldMembers(ctx)
		if err != nil {
			return err
		}
		x.staysDown = len(o.healthy) == 0
	}
	return x.applyUnlessDown(ctx, ActAllow)
}

// applyUnlessDown does an action on every member, unless the cluster must stay down.
func (x *execution) applyUnlessDown(ctx context.Context, a Action) error {
	if x.staysDown {
		return nil
	}
	return x.applyAll(ctx, a)
}

// ranBefore reports whether a member ran when the undone run began, and still has its data.
func (x *execution) ranBefore(m Placed) bool {
	s := x.states[m.Name]
	return s.Journal != nil && s.Journal.Here.WasRunning && s.Exists
}

// startAgain starts the members that ran when the undone run began.
func (x *execution) startAgain(ctx context.Context) error {
	var ran []Placed
	var rest []string
	for _, m := range x.targets() {
		if x.ranBefore(m) {
			ran = append(ran, m)
		} else {
			rest = append(rest, m.Name)
		}
	}
	switch {
	case x.staysDown && len(ran) >= majority(len(x.Members)):
		x.partly = append(x.partly, omit("down", "etcd is down; %s", x.adviseHeldStart()))
		return nil
	case x.staysDown:
		x.noteEvent("etcd is down; %s", x.adviseHeldStart())
		return nil
	case len(rest) > 0:
		x.noteEvent("%s did not run when the run began, or has no data any more, so it is not started now: "+
			"if its data is what you want, start it as usual", strings.Join(rest, ", "))
	}
	return x.applyTo(ctx, ran, ActStart)
}

// resumeControlPlanes starts what was stopped together with etcd.
func (x *execution) resumeControlPlanes(ctx context.Context) error {
	return x.applyUnlessDown(ctx, ActResume)
}

// adviseHeldStart returns how to start a cluster with agents on its old data dirs.
func (r *restoration) adviseHeldStart() string {
	return "do not start it by hand, or with --without-hold, because any node could be promoted. This starts it safely: " +
		r.commandLine("restore")
}

// withoutHoldNote is what a person must know before a rollback with WithoutHold.
const withoutHoldNote = "--without-hold lets etcd start, and any node can then be promoted: committed rows can be " +
	"LOST, above all if the last primary is down, or if etcd starts without its data. Only a restore prevents that"

// startsWithoutHold reports whether this call opens the old data that an undone run has left stopped. After a later
// run, the members have other data.
func (r *restoration) startsWithoutHold(ctx context.Context, undone Plan) bool {
	if !r.WithoutHold || !undone.reverts() || undone.retires() || !undone.holdsAgents() {
		return false
	}
	last, err := r.latest(ctx)
	return err == nil && last != nil && last.Plan.Run == undone.Run
}
