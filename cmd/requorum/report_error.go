package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/store/seal"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// report writes an error to stderr, and as JSON to stdout with -o json.
func (a *app) report(ctx context.Context, err error) {
	a.reporter.Close()
	var s signalError
	refusals, rest := splitRefusals(err)
	switch {
	case errors.As(context.Cause(ctx), &s) && !strings.Contains(err.Error(), s.Error()):
		fmt.Fprintf(a.prose(a.err), "requorum: %v: %s\n", s, a.describeError(err))
	case rest != nil:
		fmt.Fprintf(a.prose(a.err), "requorum: %s\n", a.describeError(rest))
	}
	for _, r := range refusals {
		fmt.Fprintf(a.prose(a.err), "requorum: refused: %s\n  risk:   %s\n  answer: %s\n", r.What, r.Risk, r.Flag)
	}
	var unknown checkError
	if errors.As(err, &unknown) && !a.json() {
		first, _, _ := strings.Cut(err.Error(), "\n")
		fmt.Fprintf(a.out, "UNKNOWN: %s\n", first)
	}
	if advice := adviceFor(err); advice != "" {
		fmt.Fprintf(a.prose(a.err), "  %s\n", advice)
	}
	if label, commands := a.nextCommands(err); len(commands) > 0 {
		fmt.Fprintf(a.err, "%s:\n  %s\n", label, strings.Join(commands, "\nor:\n  "))
	}
	if a.json() {
		_ = a.printJSON(map[string]any{"error": map[string]any{
			"what": err.Error(), "where": whereOf(err), "advice": adviceIn(err), "code": exitCode(err, s.Signal)}})
	}
}

// describeError returns the text of an error. Without -v, each command for an unfinished run has a line of its own, and
// the one that continues is the last.
func (a *app) describeError(err error) string {
	stopped, ok := errors.AsType[*restore.Stopped](err)
	if !ok || a.isDetailed() {
		return err.Error()
	}
	state := *stopped
	state.Next = nil
	text := strings.Replace(state.Error(), fmt.Sprintf(" stopped at %q:", state.Step), " is unfinished:", 1)
	for i, next := range slices.Backward(stopped.Next) {
		label := "other command"
		if i == 0 {
			label = "next command"
		}
		command, does, explained := strings.Cut(next, "  (")
		if explained {
			label += " (" + does
		}
		text += "\n  " + label + ":\n    " + command
	}
	return strings.Replace(err.Error(), stopped.Error(), text, 1)
}

// splitRefusals returns the refusals in an error and the rest of the error. If the error has further text around the
// refusals, splitRefusals returns only the error.
func splitRefusals(err error) ([]agents.Refusal, error) {
	refusals, rest := agents.SplitRefusals(err)
	parts := []error{agents.JoinRefusals(refusals), rest}
	if whole := errors.Join(parts...); whole == nil || len(whole.Error()) != len(err.Error()) {
		return nil, err
	}
	return refusals, rest
}

// whereOf returns the key, endpoint or store that an error is about, or "".
func whereOf(err error) string {
	var problem config.Problem
	var problems config.Problems
	var member *cluster.Error
	var store *storage.Error
	switch {
	case errors.As(err, &problem):
		return problem.Key
	case errors.As(err, &problems) && len(problems) > 0:
		return problems[0].Key
	case errors.As(err, &member):
		return member.Endpoint
	case errors.As(err, &store):
		return store.Store
	}
	return ""
}

// adviceIn returns the advice for the JSON of an error: that of adviceFor, or else that of the error.
func adviceIn(err error) string {
	if advice := adviceFor(err); advice != "" {
		return advice
	}
	var flags []string
	refusals, _ := agents.SplitRefusals(err)
	for _, r := range refusals {
		flags = append(flags, r.Flag)
	}
	var stopped *restore.Stopped
	var problems config.Problems
	var member *cluster.Error
	var store *storage.Error
	switch {
	case len(flags) > 0:
		return strings.Join(flags, " ")
	case errors.As(err, &stopped) && len(stopped.Next) > 0:
		return strings.Join(stopped.Next, "; or ")
	case errors.As(err, &problems) && len(problems) > 0:
		return problems[0].Advice
	case errors.As(err, &member):
		return member.Advice
	case errors.As(err, &store):
		return store.Advice
	}
	return ""
}

// adviceFor returns advice that needs the command line, which the error itself does not know.
func adviceFor(err error) string {
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, errReported), errors.Is(err, restore.ErrNothingToRollBack):
		return ""
	case errors.Is(err, restore.ErrDeclined):
		return "nothing was changed; to continue, the name of the cluster must be typed as in the configuration"
	case errors.Is(err, seal.ErrCannotDecrypt):
		return "give the key that fits as identity_file in the configuration; commands that only read also take " +
			"--identity-file FILE"
	case errors.As(err, new(*restore.Stopped)): // its text has the advice
		return ""
	case errors.Is(err, restore.ErrAgents):
		return "Do not restore again. Repair what is marked NO, and then: requorum check CLUSTER"
	case errors.Is(err, restore.ErrPartly):
		return "To see what is left to do: requorum check CLUSTER"
	case errors.As(err, new(notInBackups)):
		return "requorum list shows the backups; --at also accepts the ID of one"
	case errors.Is(err, restore.ErrNothingToRestore), errors.Is(err, catalog.ErrNothingToRestore):
		return "requorum list shows the backups; to restore a snapshot from elsewhere: " +
			"requorum restore CLUSTER --from file:FILE"
	}
	return ""
}
