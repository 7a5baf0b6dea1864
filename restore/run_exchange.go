package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// intrusions is how often members are stopped again that others start during an exchange.
const intrusions = 3

// stage builds every member beside its old dir, while the prediction runs. No member is stopped before both are done.
// One member on this machine gets the prepared file itself instead of a copy.
func (x *execution) stage(ctx context.Context) (string, error) {
	cluster := map[string][]string{}
	for _, m := range x.plan.Members {
		cluster[m.Name] = []string{m.PeerURL}
	}
	want, path := x.plan.Prepared, x.spool.file(x.plan.Run, "db")
	build := func(ctx context.Context, m hostapi.Placed, take bool) error {
		f, err := os.Open(path)
		if err != nil {
			return fmt.Errorf("open the prepared database: %w", err)
		}
		defer f.Close()
		err = m.On.Stage(ctx, hostapi.StageRequest{Member: m.Member, Run: x.plan.Run, Owner: x.Owner, InitialCluster: cluster,
			// A file, which a local host has the kernel copy.
			Token: x.plan.Token, Size: want.Size, Checksum: want.Checksum, Take: take}, f)
		if err == nil {
			x.Progress.Advance(string(StepStage), want.Size)
		}
		return err
	}
	members := slices.DeleteFunc(x.targets(), func(m hostapi.Placed) bool {
		return x.states[m.Name].Place != hostapi.PlaceOld
	})
	taker := -1
	for i, m := range members {
		if m.Host == hostapi.HostLocal {
			taker = i
		}
	}
	err := each(ctx, members, func(ctx context.Context, i int, m hostapi.Placed) error {
		if i != taker {
			return build(ctx, m, false)
		}
		if err := disk.Sync(path); err != nil {
			return discardUnsynced(path, err)
		}
		return nil
	})
	if err == nil {
		err = x.preparer.awaitPrediction(ctx, x.plan, x.prepared) // it reads the file, too
	}
	if err == nil && taker >= 0 {
		err = build(ctx, members[taker], true)
	}
	if err != nil {
		return "", err
	}
	return catalog.Size(want.Size) + " for each member", nil
}

// stop makes sure that no member runs, and that no service manager can start one.
func (x *execution) stop(ctx context.Context) error {
	var running []string
	targets := x.membersToStop()
	for range intrusions {
		if err := x.applyTo(ctx, targets, hostapi.ActInhibit); err != nil {
			return err
		}
		if err := x.stopAll(ctx, targets); err != nil {
			return err
		}
		if err := x.refresh(ctx); err != nil {
			return err
		}
		running = running[:0]
		for _, m := range targets {
			if s := x.states[m.Name]; !s.Stopped() || !s.Inhibited {
				running = append(running, m.Name)
			}
		}
		if len(running) == 0 {
			return x.refuseOvertaken(ctx)
		}
		x.noteEvent("%v was started by somebody else after it had been stopped; it is stopped again", running)
	}
	return &hostapi.HostError{Code: hostapi.HostRunning, Member: running[0],
		What:   fmt.Sprintf("somebody else started it again %d times", intrusions),
		Advice: "find out who does, and run the same command again"}
}

// runs reports whether a member was not proven stopped when it was last inspected.
func (x *execution) runs(m hostapi.Placed) bool { return !x.states[m.Name].Stopped() }

// membersToStop returns all members or, if old dirs are put back, those whose dirs were exchanged: the others are
// stopped already, or may continue to run.
func (x *execution) membersToStop() []hostapi.Placed {
	if !x.plan.reverts() || x.plan.retires() {
		return x.targets()
	}
	return slices.DeleteFunc(x.targets(), func(m hostapi.Placed) bool {
		s := x.states[m.Name]
		return s.Place == hostapi.PlaceOld && s.Journal != nil && s.Journal.Here.SwapBegun.IsZero()
	})
}

// stopAll stops all members, also after an error. Those that may be killed are stopped at the same time. The others
// follow one after another, because a leader tries for 7 s to transfer its leadership to a follower that stops as well.
func (x *execution) stopAll(ctx context.Context, members []hostapi.Placed) error {
	defer etcd.ForgetLogins(ctx)

	mayKill := func(m hostapi.Placed) bool { return x.runs(m) && x.plan.survivesKill && m.ServiceProperties().CanKill }
	needsFullStop := func(m hostapi.Placed) bool { return x.runs(m) && !mayKill(m) }
	together := slices.DeleteFunc(slices.Clone(members), needsFullStop)
	err := each(ctx, together, func(ctx context.Context, _ int, m hostapi.Placed) error {
		stop := x.request(hostapi.ActStop, m)
		stop.MayKill = mayKill(m)
		return m.On.Apply(ctx, stop)
	})
	for _, m := range members {
		if needsFullStop(m) {
			err = errors.Join(err, m.On.Apply(ctx, x.request(hostapi.ActStop, m)))
		}
	}
	return err
}

// exchange puts the new dirs of every member in place.
func (x *execution) exchange(ctx context.Context) error {
	for range intrusions {
		// Nothing is exchanged unless all of it can be.
		for _, name := range slices.Sorted(maps.Keys(x.states)) {
			if s := x.states[name]; s.Place == hostapi.PlaceOld && !s.Intact {
				return &hostapi.HostError{Code: hostapi.HostNotStaged, Member: name, What: "what was staged is no longer " +
					"whole: " + s.Detail,
					Advice: "run the same command again: it stages anew"}
			}
		}
		err := x.applyAll(ctx, hostapi.ActExchange)
		if err == nil {
			for name, s := range x.states { // allowing starts next needs no inspection, which would delay them
				s.Place, s.Inhibited = hostapi.PlaceNew, true
				x.states[name] = s
			}
		}
		if !hostapi.HasCode(err, hostapi.HostRunning) {
			return err
		}
		x.noteEvent("somebody else started a member in the middle of the exchange (%v); it is stopped again", err)
		if err := x.stop(ctx); err != nil {
			return err
		}
	}
	return errors.New("members are started by somebody else again and again while their dirs are exchanged; find out " +
		"who does, and run the same command again")
}

// reclaimLostDirs puts the old dirs back on members that have lost their new ones before the cluster was opened. A
// resumed run then stages and exchanges these members again.
func (x *execution) reclaimLostDirs(ctx context.Context) error {
	if !x.resumed || x.plan.reverts() || x.plan.Replace != nil {
		return nil
	}
	if err := x.refresh(ctx); err != nil || x.plan.opened(x.states) {
		return err
	}
	lost := slices.DeleteFunc(x.targets(), func(m hostapi.Placed) bool {
		s := x.states[m.Name]
		return s.Place != hostapi.PlaceUnknown || s.Exists
	})
	if len(lost) == 0 {
		return nil
	}
	x.states = nil
	return x.applyTo(ctx, lost, hostapi.ActRevert)
}

// start starts every member. It notes members that others have started already on their new dirs.
func (x *execution) start(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(x.states)) {
		if s := x.states[name]; !s.Stopped() && (s.Active || len(s.Running) > 0) && s.Journal != nil &&
			s.Journal.Here.StartBegun.IsZero() {
			x.noteEvent("%s was started by somebody else before its turn; it runs on its new data dir", name)
		}
	}

	if err := x.startInTurn(ctx, x.targets(), hostapi.ActStart); err != nil {
		return err
	}
	return x.spool.remove(x.plan.Run) // every member has its own; it takes a moment, which the members use
}

// startInTurn applies an action that starts members, as [etcd.StartInTurn] does. Kubernetes decides the order of the
// pods of a StatefulSet.
func (x *execution) startInTurn(ctx context.Context, members []hostapi.Placed, start hostapi.Action) error {
	var queue []etcd.Turn
	for _, m := range members {
		if m.ServiceProperties().StartsTogether {
			return x.applyTo(ctx, members, start)
		}
		queue = append(queue, etcd.Turn{
			Start: func(ctx context.Context) error { return m.On.Apply(ctx, x.request(start, m)) },
			Stage: func(ctx context.Context) etcd.TurnStage {
				s, _ := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Turn: true}) // the start reports a lost host
				return s.Turn
			},
		})
	}
	return errors.Join(etcd.StartInTurn(ctx, queue)...)
}

// revert puts the old dirs of every member back. No member of the new cluster has run.
func (x *execution) revert(ctx context.Context) error {
	for range intrusions {
		err := x.applyAll(ctx, hostapi.ActRevert)
		if !hostapi.HasCode(err, hostapi.HostRunning) {
			return err
		}
		x.noteEvent("somebody else started a member in the middle of the rollback (%v); it is stopped again", err)
		if err := x.stop(ctx); err != nil {
			return err
		}
	}
	return errors.New("members are started by somebody else again and again while their dirs are put back; " +
		"find out who does, and run the same command again")
}

// executeRevert asks for confirmation, and puts the old dirs of a run back.
func executeRevert(ctx context.Context, r *parts, plan Plan, resumed bool, begun time.Time) (Report, error) {
	if !plan.reverts() || (r.WithoutHold || !resumed) && r.agentSet.hasAgentsToHold(&plan) && !plan.retires() {
		plan.Abandoned, plan.Steps, plan.Notes = true, r.planSteps(&revertRun), r.agentSet.revertNotes(plan)
	}
	return executeUndo(ctx, r, plan, resumed, begun)
}

// executeUndo takes the steps that have replaced those of an abandoned run. It asks first, unless they have begun.
func executeUndo(ctx context.Context, r *parts, plan Plan, resumed bool, begun time.Time) (Report, error) {
	x := &execution{parts: r, plan: &plan, begun: begun, resumed: resumed}
	if r.Confirm != nil && !resumed && !r.DryRun {
		asked := r.Now()
		yes, err := r.Confirm(ctx, plan.shown())
		x.waiting.Person += r.Now().Sub(asked).Seconds()
		if err != nil || !yes {
			return Report{}, errors.Join(err, ErrDeclined)
		}
	}
	return x.execute(ctx)
}
