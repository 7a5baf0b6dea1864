package restore

import (
	"context"
	"slices"

	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/k8s/kube"
)

// This file starts members again whose old data dirs are back. That data holds no agents, so a cluster with agents is
// not opened here: its members may only join a quorum that still serves. Otherwise starts stay forbidden, because a
// reboot or a kubelet would open it.

// A restarter starts members on their old data dirs again.
type restarter struct{ *execution }

func (x *execution) restarter() restarter { return restarter{x} }

// allowAgain allows the starts of old members. It reports what their stop may have done that no revert undoes.
func (x restarter) allowAgain(ctx context.Context) error {
	if err := x.refresh(ctx); err != nil {
		return err
	}
	hasHook := slices.ContainsFunc(x.plan.Checks, func(c Check) bool { return c.Name == kube.HookCheck })
	if hasHook && !x.all(func(s State) bool {
		return s.Journal == nil || !s.Journal.Here.Stopping && s.Journal.Here.StopWrite.IsZero()
	}) {
		x.partly = append(x.partly, omit("other", "a preStop hook may have removed members from the cluster, and their "+
			"scripts then delete their data; replace-member rebuilds each that this finds missing: %s", x.commandLine("check")))
	}
	serving, err := x.decideStart(ctx)
	switch {
	case err != nil:
		return err
	case x.staysDown:
		return x.keepDown(ctx)
	case x.needsHold():
		return x.rejoin(ctx, serving)
	}
	return x.applyAll(ctx, ActAllow)
}

// needsHold reports whether etcd must not be opened on the old data.
func (x restarter) needsHold() bool { return x.roster.hasAgentsToHold(x.plan) && !x.WithoutHold }

// decideStart sets staysDown. If the cluster needs a hold, it returns the URLs at which the old members serve.
func (x restarter) decideStart(ctx context.Context) (serving []string, err error) {
	if !x.needsHold() {
		return nil, nil
	}
	o, err := x.askOldMembers(ctx)
	if err != nil {
		return nil, err
	}
	x.staysDown = len(o.healthy) == 0
	return o.healthy, nil
}

// repeatAllow allows starts after a run was rolled back. Rollbacks by an earlier version can have left them forbidden.
func (r *restoration) repeatAllow(ctx context.Context, plan Plan) error {
	r.without = slices.Concat(r.without, plan.Without) // a lock would begin a journal there, which nothing ends
	x := &execution{parts: r.parts, plan: &plan}
	if err := x.lockAll(ctx); err != nil {
		return err
	}
	defer x.releaseLocks(ctx, x.targets())
	if err := x.refresh(ctx); err != nil {
		return err
	}
	if _, err := x.restarter().decideStart(ctx); err != nil || x.staysDown {
		return err
	}
	return x.applyAll(ctx, ActAllow)
}

// ranBefore reports whether a member ran when the undone run began, and still has its data.
func (x *execution) ranBefore(m Placed) bool {
	s := x.states[m.Name]
	return s.Journal != nil && s.Journal.Here.WasRunning && s.Exists
}

// startAgain starts the members that ran when the undone run began, unless rejoin has done that. It returns a
// sentence if etcd stays down.
func (x restarter) startAgain(ctx context.Context) (string, error) {
	ran := slices.DeleteFunc(x.targets(), func(m Placed) bool { return !x.ranBefore(m) })
	down := "etcd is down"
	if len(x.Members)-len(slices.DeleteFunc(x.targets(), x.runs)) >= lineage.Majority(len(x.Members)) {
		down = "etcd does not answer, and starts are forbidden: if it serves again, repeat the rollback. If not, it is down"
	}
	switch {
	case x.staysDown && len(ran) >= lineage.Majority(len(x.Members)):
		x.partly = append(x.partly, omit("down", "%s; %s", down, x.adviseHeldStart()))
	case x.staysDown:
		x.noteEvent("%s; %s", down, x.adviseHeldStart())
	default:
		x.noteUnstarted()
	}
	if x.staysDown {
		return "etcd is NOT started", nil
	} else if x.needsHold() {
		return "", nil
	}
	return "", x.applyTo(ctx, ran, ActStart)
}

// noteUnstarted adds a note on the members that startAgain leaves alone.
func (x restarter) noteUnstarted() {
	var stopped, empty []Placed
	for _, m := range slices.DeleteFunc(x.targets(), x.ranBefore) {
		if x.states[m.Name].Exists {
			stopped = append(stopped, m)
		} else {
			empty = append(empty, m)
		}
	}
	if len(stopped) > 0 {
		x.noteEvent("%s did not run when the run began, so it is not started now: if its data is what you want, start it "+
			"as usual", joinNames(stopped))
	}
	if len(empty) > 0 {
		x.noteEvent("%s has no data, so it is not started now: do NOT start it. This names the repair: %s",
			joinNames(empty), x.commandLine("check"))
	}
}

// resumeControlPlanes starts what was stopped together with etcd.
func (x *execution) resumeControlPlanes(ctx context.Context) error {
	if x.staysDown {
		return nil
	}
	return x.applyAll(ctx, ActResume)
}

// adviseHeldStart returns how to start a cluster with agents on its old data dirs.
func (r *call) adviseHeldStart() string {
	return "do not start it by hand, or with --without-hold, because any node could be promoted. This starts it safely: " +
		r.commandLine("restore")
}

// revertNotes returns what a person must know before a run is undone. They replace the notes of its plan.
func (ro *roster) revertNotes(undone Plan) []string {
	switch {
	case !ro.hasAgentsToHold(&undone):
		return nil
	case ro.WithoutHold:
		return []string{"--without-hold lets etcd start, and any node can then be promoted: committed rows can be LOST, " +
			"above all if the last primary is down, or if etcd starts without its data. Only a restore prevents that"}
	}
	return []string{"if etcd has no quorum now, it stays down until a restore, which protects the primary"}
}

// canStartAfter reports whether this call starts members that an undone run has left stopped: with WithoutHold, or
// because their quorum has come back. After a later run, the members have other data.
func (r *restoration) canStartAfter(ctx context.Context, undone Plan) bool {
	if !undone.reverts() || undone.retires() || !r.roster.hasAgentsToHold(&undone) {
		return false
	}
	if last, err := r.fleet.latest(ctx); err != nil || last == nil || last.Plan.Run != undone.Run {
		return false
	}
	if r.WithoutHold {
		return true
	}
	x := &execution{parts: r.on(undone.memberNames()...).parts, plan: &undone}
	if x.refresh(ctx) != nil || x.all(func(s State) bool { return !s.Inhibited }) {
		return false
	}
	serving, _ := x.restarter().decideStart(ctx) // after an error, nothing is started
	return len(serving) > 0
}
