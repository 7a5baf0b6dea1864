package repair

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
)

// reinstateScope brings a removed Patroni scope back while etcd serves, or continues that.
func (r *Run) reinstateScope(ctx context.Context, c diagnosis.Cause, known Known, m mode) error {
	scopes := r.Checked.Facts.Leaderless
	scope := scopes[slices.IndexFunc(scopes, func(s diagnosis.LeaderlessScope) bool { return s.Name == c.Agent })]

	options, err := r.Cluster.RestoreOptions(ctx, cluster.RestoreRequest{})
	if err != nil {
		return err
	}
	client, err := r.Cluster.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	client.Follow(ctx)
	var request restore.Request
	request.Gone, request.AcceptUnverified = known.Gone, r.Answers.GivenUp
	reinstater := restore.NewReinstater(options, request, client, scope.Name)

	record := scope.Reinstatement
	if record == nil {
		if record, err = r.writeScope(ctx, reinstater, scope, m); record == nil {
			return err
		}
	}

	r.Console.Say("Start Patroni on every node of %s now, in any order.", message.SafeLine(scope.Name))
	verdict, err := reinstater.Release(ctx, *record, scope.Reinstatement != nil)
	if err != nil {
		return &message.Error{Err: err, Offer: message.Of(message.Repeat().Noting("continues; the scope stays held"))}
	}
	return r.reportScope(c, verdict)
}

// writeScope shows the plan, asks, and writes the keys of a scope. The record is nil if nothing was written.
func (r *Run) writeScope(ctx context.Context, reinstater *restore.Reinstater, scope diagnosis.LeaderlessScope,
	m mode) (*agents.Reinstatement, error) {
	plan, err := reinstater.Plan(ctx, r.Checked.History, scope.FirstKey)
	if err != nil {
		return nil, err
	}
	r.Console.Say("  keys:    %s", message.SafeLine(plan.State))
	r.Console.Say("  primary: %s", message.SafeLine(plan.Primary))
	for _, warning := range plan.Warnings {
		r.Console.Say("  warning: %s", message.SafeLine(warning))
	}
	for _, note := range plan.Notes {
		r.Console.Say("  note: %s", message.SafeLine(note))
	}

	switch m {
	case planning:
		return nil, nil
	case asking:
		if err := r.confirmRemedy(ctx); err != nil {
			return nil, err
		}
	}
	record, err := reinstater.Write(ctx, plan)
	if err != nil {
		return nil, err
	}
	r.Console.Say("  ok  the keys are back, and no node is promoted until the last primary is known")
	return &record, nil
}

// reportScope adds the verdict on a scope to the steps. One that is not OK ends the repair.
func (r *Run) reportScope(c diagnosis.Cause, verdict agents.Verdict) error {
	result, err := json.Marshal(verdict)
	if err != nil {
		return err
	}
	step := StepReport{Cause: c.Report(), Result: result}
	if !verdict.OK || verdict.Unfinished != "" {
		step.Code = exitcode.Agents
	}
	r.Steps = append(r.Steps, step)

	switch {
	case verdict.Unfinished != "":
		r.Console.Say("%s is still held: %s.", message.SafeLine(verdict.Name), message.SafeLine(verdict.Unfinished))
		r.Console.Say("To continue: %s", r.spell(c.Remedy.Command()))
	case step.Code == exitcode.OK:
		r.Console.Say("  ok  %s", message.SafeLine(check.DescribeVerdict(verdict)))
	default:
		r.Console.Say("%s", message.SafeLine(check.DescribeVerdict(verdict)))
	}
	if verdict.Next != "" {
		r.Console.Say("  next: %s", message.SafeLine(verdict.Next))
	}
	if step.Code != exitcode.OK {
		return RemedyError{Code: step.Code}
	}
	return nil
}
