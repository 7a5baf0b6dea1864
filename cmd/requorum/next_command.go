package main

import (
	"context"
	"errors"
	"regexp"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage"
)

// unconfirmedError is a usage error that --yes answers.
type unconfirmedError struct{ error }

func (e unconfirmedError) Unwrap() error { return e.error }

func needsYes(format string, args ...any) error { return unconfirmedError{usage(format, args...)} }

// nextCommands returns the choice of commands that follows a refusal or the failure of a store, and what they are for.
func (a *app) nextCommands(err error) (label string, commands []string) {
	refusals, rest := agents.SplitRefusals(err)
	if wrapped, ok := errors.AsType[agents.Refusal](err); ok && len(refusals) == 0 {
		refusals, rest = []agents.Refusal{wrapped}, nil
	}
	locked, _ := errors.AsType[*restore.LockedError](err)
	switch {
	case a.flags != nil && locked != nil && locked.Dead && a.flags.Lookup("take-over") != nil:
		return "To continue in its place", []string{a.repeat([]string{safetext.Command("--take-over", locked.Lock.Run)})}
	case a.flags == nil, errors.As(err, new(*restore.Stopped)), errors.Is(err, context.Canceled):
		return "", nil
	case errors.As(err, new(unconfirmedError)):
		return "To continue without a question", []string{a.repeat([]string{"--yes"})}
	case len(refusals) > 0 && rest == nil:
		for _, r := range refusals {
			if len(findChoices(a.flags, r.Flag)) == 0 {
				label, command := a.remedyCommand(r.Flag)
				return label, []string{command}
			}
		}
		return "To continue all the same", a.answerCommands(refusals)
	case len(refusals) > 0:
	case !errors.As(err, new(*storage.Error)), adviceFor(err) != "", anyCommand.MatchString(err.Error()):
		return "", nil
	case exitCode(err, 0) == exitPartly: // the work must not be repeated
		return "To see what is left to do", []string{a.finishText("requorum check CLUSTER")}
	}
	return "After the repair", []string{a.repeat(nil)}
}

// fileFlag matches a flag that needs the name of a file.
var fileFlag = regexp.MustCompile(`--[a-z-]+ \S+[=:]FILE`)

// remedyCommand returns the command for an answer that flags of this call cannot give.
func (a *app) remedyCommand(answer string) (label, command string) {
	switch command, flags := anyCommand.FindString(answer), fileFlag.FindAllString(answer, -1); {
	case command != "" && strings.HasPrefix(answer, command):
		return "Instead", command
	case strings.Contains(answer, "--at "), hasFlag(flags, "--from"):
		return "To see the backups", a.finishText("requorum list CLUSTER")
	case len(flags) > 0:
		return "With the name of your file for FILE", a.repeat(flags)
	case strings.HasPrefix(answer, "--"): // of another command
		return "To see the state of the cluster", a.finishText("requorum check CLUSTER")
	}
	return "After that", a.repeat(nil)
}
