package repair

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair/defrag"
	"github.com/requorum/requorum/repair/undelete"
)

// A Remedy is a step of a repair that the workflow of another command does, with all of its refusals.
type Remedy struct {
	// Request selects the workflow. It is a [cluster.RestoreRequest], [cluster.RollbackRequest],
	// [cluster.ReplaceRequest], [cluster.FilesRequest], [cluster.BackupRequest], [undelete.KeysRequest],
	// [defrag.Request] or [ServiceRequest].
	Request any
	// Command is what the operator would type for the same request.
	Command message.Command

	AllowUnsigned bool // see [cluster.Session]
	// IsOnNewMachines marks the restore of a rebuild, which reports itself whether the clients are back.
	IsOnNewMachines bool
}

// A ServiceRequest takes a backup and starts the service, as init does. Nothing may be asked.
type ServiceRequest struct {
	ShareSecrets bool
	DailyCheck   bool
	Overrides    cluster.Source // of the configuration, such as the spool
}

// A RemedyError ends a repair whose remedy has failed, and has reported why.
type RemedyError struct {
	Code int // the exit code of its command
}

func (e RemedyError) Error() string { return fmt.Sprint("a remedy has ended with exit code ", e.Code) }

// applyRemedy has a remedy applied, adds it to the steps, and returns its exit code. The repair continues after a
// remedy that is partly done.
func (r *Run) applyRemedy(ctx context.Context, cause diagnosis.CauseReport, remedy Remedy) (code int, _ error) {
	step := r.Apply(ctx, remedy)
	step.Cause = cause
	r.Steps = append(r.Steps, step)
	if step.Code != exitcode.OK && step.Code != exitcode.Partly {
		return step.Code, RemedyError{Code: step.Code}
	}
	return step.Code, nil
}

// newRemedy returns the remedy for a proposal of the diagnosis whose action is a command.
func (r *Run) newRemedy(proposed diagnosis.Remedy, m mode) (Remedy, error) {
	remedy := Remedy{Command: proposed.Command()}
	run := m.runRequest()
	run.Fenced = proposed.Fenced

	var err error
	switch proposed.Action {
	case diagnosis.Restore:
		remedy.Command = remedy.Command.With(r.Answers.Flags()...)
		request := r.newRestoreRequest(proposed.Source, proposed.Gone, m)
		remedy.AllowUnsigned, err = addRestoreAnswers(&request, proposed.Flags)
		request.Fenced = union(request.Fenced, proposed.Fenced, r.Answers.Fenced)
		request.AcceptUnverified = union(request.AcceptUnverified, r.Answers.GivenUp)
		remedy.Request = request
	case diagnosis.Rollback:
		remedy.Request = cluster.RollbackRequest{RunRequest: m.runRequest(), Without: proposed.Gone}
	case diagnosis.ReplaceMember:
		request := cluster.ReplaceRequest{RunRequest: run, Member: proposed.Member}
		err = addReplaceAnswers(&request, proposed.Flags)
		remedy.Request = request
	case diagnosis.RestoreKeys:
		request := undelete.KeysRequest{At: proposed.Source.At, DryRun: run.Plan, Yes: run.Yes,
			CanAsk: r.Console.CanAnswer()}
		err = addKeysSelection(&request, proposed.Flags)
		remedy.Request = request
	case diagnosis.Defrag:
		remedy.Request = defrag.Request{Compact: true, Plan: run.Plan, Yes: run.Yes}
	case diagnosis.Backup:
		remedy.Request = cluster.BackupRequest{}
	default:
		err = fmt.Errorf("%q is no workflow", proposed.Action)
	}

	remedy.Command = remedy.Command.With(m.flags()...)
	if err != nil {
		return Remedy{}, &message.Error{Err: fmt.Errorf("repair cannot apply this remedy: %w", err),
			Offer: message.Of(proposed.Choice())}
	}
	return remedy, nil
}

// newRestoreRequest returns the request for a restore without the members that are gone.
func (r *Run) newRestoreRequest(source diagnosis.Source, gone []string, m mode) cluster.RestoreRequest {
	return cluster.RestoreRequest{RunRequest: m.runRequest(), At: source.At, From: source.From, Gone: union(gone),
		Handover: &r.handover}
}

// addRestoreAnswers adds the flags with which the diagnosis answers the refusals of a restore.
func addRestoreAnswers(r *cluster.RestoreRequest, flags []message.Flag) (allowUnsigned bool, _ error) {
	for _, f := range flags {
		switch f.Name {
		case "--before":
			r.Before = f.Value
		case "--replace-healthy":
			r.ReplaceHealthy = f.Value
		case "--other-cluster":
			r.OtherCluster = true
		case "--gone":
			r.Gone = union(r.Gone, []string{f.Value})
		case "--without":
			r.Without = append(r.Without, f.Value)
		case "--fenced":
			r.Fenced = append(r.Fenced, f.Value)
		case archive.UnsignedFlag:
			allowUnsigned = true
		default:
			return false, errUnknownFlag(f)
		}
	}
	return allowUnsigned, nil
}

// addReplaceAnswers is like addRestoreAnswers, for a replacement.
func addReplaceAnswers(r *cluster.ReplaceRequest, flags []message.Flag) error {
	for _, f := range flags {
		if f.Name != "--replace-healthy" {
			return errUnknownFlag(f)
		}
		r.ReplaceHealthy = f.Value
	}
	return nil
}

// addKeysSelection adds the flags with which the diagnosis selects the keys to put back.
func addKeysSelection(r *undelete.KeysRequest, flags []message.Flag) error {
	for _, f := range flags {
		switch f.Name {
		case "--all-keys":
			r.All = true
		case "--prefix":
			r.Prefixes = append(r.Prefixes, f.Value)
		default:
			return errUnknownFlag(f)
		}
	}
	return nil
}

// errUnknownFlag keeps a remedy from doing something else than the command that it shows.
func errUnknownFlag(f message.Flag) error { return fmt.Errorf("it needs %s", f) }

// union returns the names in the lists, each once, in their order.
func union(lists ...[]string) (names []string) {
	for _, name := range slices.Concat(lists...) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
