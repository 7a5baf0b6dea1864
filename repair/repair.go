package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore"
)

// Repair applies remedies to the located cluster until none is left. A [RemedyError] can come with a result. The result
// is nil after any other error, and if a rebuild ends before its last check: after its plan, or at a failed step.
func (r *Run) Repair(ctx context.Context) (*Result, error) {
	if settings := r.Cluster.Settings; settings.IsOutOfReach() {
		return nil, settings.Distribution.Refusal(settings.Name)
	}
	if r.RestoreFrom.From != "" {
		if err := r.Cluster.ValidateRestore(cluster.RestoreRequest{From: r.RestoreFrom.From}); err != nil {
			return nil, err
		}
	}
	if r.Rebuild != nil {
		if isDone, err := r.Rebuild.prepare(ctx); isDone || err != nil {
			return nil, err
		}
	}

	ctx, end := cluster.WaitOnce(ctx)
	defer end()
	if r.Rebuild == nil || !r.Rebuild.HasRestored {
		r.Cluster.SayAsking()
	}
	r.Cluster.AskAhead(ctx)
	loop := Loop{
		Gone: r.Gone, Source: r.RestoreFrom, Plan: r.Plan, LacksHosts: r.Cluster.LacksHosts(),
		Gather: r.gather, Show: r.Console.ShowRemedy, Ask: r.askWhether, CheckGone: r.Cluster.CheckGone, Apply: r.apply,
		Wait: func(ctx context.Context) error { return timeout.Sleep(ctx, 2*time.Second) },
	}
	result, err := loop.Run(ctx)
	if err == nil {
		result, err = r.removeGoneNodes(ctx, loop, result)
	}
	if err != nil && !errors.As(err, new(RemedyError)) {
		return nil, err
	}

	if err == nil && r.Rebuild != nil {
		if err := r.Rebuild.finish(ctx, result); err != nil {
			return nil, err
		}
	}
	result.Emptied = r.findEmptied(ctx)
	return &result, err
}

// HasBegunToServe reports whether etcd serves now, although the last check has found no quorum. A refused remedy must
// then not offer to replace the cluster, which may have healed.
func (r *Run) HasBegunToServe(ctx context.Context) bool {
	if r.Checked == nil || r.Checked.Serving == decide.QuorumYes {
		return false
	}
	client, err := r.Cluster.Dial()
	if err != nil {
		return false
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // members without a quorum can be silent
	defer cancel()
	return len(etcd.ServingEndpoints(client.Health(etcd.WithoutElectionWait(ctx)))) > 0
}

// newDiagnoser returns a restorer that keeps what its survey finds for the next restore.
func (r *Run) newDiagnoser(ctx context.Context) (*restore.Restorer, error) {
	diagnoser, err := r.Cluster.Diagnoser(ctx)
	if err == nil {
		diagnoser.Handover = &r.handover
	}
	return diagnoser, err
}

// gather checks the cluster, with what only the repair knows.
func (r *Run) gather(ctx context.Context, known Known) (_ diagnosis.Diagnosis, err error) {
	target := check.TargetOf(r.Cluster)
	target.Settles = !r.Plan
	target.Preview = func(*check.Result) { r.Cluster.Reporter().Say("Waiting for Patroni to elect a leader ...") }
	target.Repair = func(f *diagnosis.Facts) {
		f.Gone, f.Started = known.Gone, known.Started
		if r.Discovered == nil {
			return
		}
		f.Stores.Unseen = nil // there are no backups but those of earlier repairs
		if !r.Discovered.KnowsAgents() {
			f.Agents.Promote, f.Agents.PrimariesWait = true, false // a restore finds them in its source
		}
	}
	if r.Cluster.Restorable() {
		target.Restorer, target.Gone = r.newDiagnoser, known.Gone
	}
	if r.Checked, err = check.Run(ctx, target, 0); err == nil {
		r.reportStarts(ctx)
	}
	if r.Initial == nil {
		r.Initial = r.Checked
	}
	if err == nil {
		err = r.refuseUnrelated(ctx)
	}
	return r.Checked.Diagnosis, err
}

// apply carries out a remedy, after the question that it needs.
func (r *Run) apply(ctx context.Context, c diagnosis.Cause, known Known) (map[string]string, error) {
	step := r.chooseStep(*c.Remedy)
	switch {
	case step.IsSkipped:
		return nil, nil
	case r.Console.HungUp() != nil:
		return nil, fmt.Errorf("%w before this remedy: repeat the command", r.Console.HungUp())
	case step.Asker != noQuestion && !r.Console.CanAnswer():
		return nil, errUnconfirmed
	case step.Asker == repairAsks:
		if err := r.confirmRemedy(ctx); err != nil {
			return nil, err
		}
	}

	switch c.Remedy.Action {
	case diagnosis.StartMembers:
		return r.start(ctx, c, known)
	case diagnosis.EndAlarm:
		return nil, r.endAlarm(ctx, c)
	case diagnosis.ReinstateScope:
		return nil, r.reinstateScope(ctx, c, known, step.Mode)
	}

	remedy, err := r.newRemedy(*c.Remedy, step.Mode)
	if err == nil {
		_, err = r.applyRemedy(ctx, c.Report(), remedy)
	}
	return nil, err
}

// start starts the members of a cause. After a question, it first makes sure that the disks still allow that.
func (r *Run) start(ctx context.Context, c diagnosis.Cause, known Known) (map[string]string, error) {
	if !r.Yes || c.Remedy.Condition != "" {
		found, err := r.gather(ctx, known)
		isSame := func(now diagnosis.Cause) bool { return now.Kind == c.Kind && slices.Equal(now.Members, c.Members) }
		if err != nil || !slices.ContainsFunc(found.Causes, isSame) {
			return nil, err
		}
	}
	members, err := r.Cluster.MemberHosts()
	if err != nil {
		return nil, err
	}
	started, err := Start(ctx, members, c.Members, r.Checked.Facts)
	if err != nil {
		return nil, &message.Error{Err: err, Offer: message.Of(message.After(message.FixCause))}
	}
	r.Steps, r.starting = append(r.Steps, StepReport{Cause: c.Report()}), slices.Clone(c.Members)
	return started, nil
}

// endAlarm ends a CORRUPT alarm, if all members are proven equal.
func (r *Run) endAlarm(ctx context.Context, c diagnosis.Cause) error {
	client, err := r.Cluster.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	client.Follow(ctx)
	if err := client.DisarmCorrupt(ctx); err != nil {
		return &message.Error{Err: fmt.Errorf("the CORRUPT alarm stays: %w", err), Offer: message.Of(
			message.After(message.FixCause), message.Run("check", r.Cluster.Settings.Name).
				After("compare the members with etcdctl endpoint hashkv; if they are equal, run etcdctl alarm disarm"))}
	}
	r.Steps = append(r.Steps, StepReport{Cause: c.Report()})
	r.Console.Say("  ok  all members have the same hash, and the alarm is ended")
	return nil
}

// reportStarts prints the starts that have succeeded since the last check. The diagnosis names those that have failed.
func (r *Run) reportStarts(ctx context.Context) {
	var started, waiting []string
	for _, m := range r.Checked.Facts.Members {
		switch {
		case !slices.Contains(r.starting, m.Name), r.Checked.Facts.HasDied(m):
		case m.Answer == diagnosis.Serves, m.Answer == diagnosis.NoLeader:
			started = append(started, m.Name)
		default:
			waiting = append(waiting, m.Name)
		}
	}
	r.starting = waiting
	if len(started) == 0 {
		return
	}

	r.Console.Say("  ok  etcd is started on %s", strings.Join(started, ", "))
	members, _ := r.Cluster.MemberHosts() // the start has reported an error
	for _, note := range restore.DescribeBackground(ctx, members, started) {
		r.Console.Say("  note: %s", message.SafeLine(note))
	}
}
