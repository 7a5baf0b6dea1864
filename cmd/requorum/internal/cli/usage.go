package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// usageError is a mistake on the command line. Its exit code is 2.
type usageError struct{ text string }

func (e usageError) Error() string { return e.text }

// Usage returns an error about the command line. Its exit code is 2.
func Usage(format string, args ...any) error { return usageError{fmt.Sprintf(format, args...)} }

// ExactArgs is like cobra.ExactArgs, but its error names the missing argument.
func (a *App) ExactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < len(names):
			return a.MissingArgument(cmd, names[len(args)])
		case len(args) > len(names):
			return Usage("too many arguments: %q; %s", args[len(names):], cmd.UseLine())
		}
		return nil
	}
}

// ClusterAndOptional accepts a CLUSTER, and at most one further argument.
func (a *App) ClusterAndOptional(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return a.MissingArgument(cmd, "CLUSTER")
	}
	return MaxArgs(2)(cmd, args)
}

// MissingArgument returns the error about a missing argument. For a CLUSTER, it names those in the configuration.
func (a *App) MissingArgument(cmd *cobra.Command, argument string) error {
	text := argument + " is missing: " + cmd.UseLine()
	if argument == "CLUSTER" {
		if names := slices.Sorted(maps.Keys(a.ReadableConfig().Clusters)); len(names) > 0 {
			text += "; CLUSTER is " + JoinOr(names)
		}
	}
	return Usage("%s", text)
}

// MaxArgs is like cobra.MaximumNArgs, but its error shows the usage.
func MaxArgs(n int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > n {
			return Usage("too many arguments: %q; %s", args[n:], cmd.UseLine())
		}
		return nil
	}
}

// GroupCommand makes a command with subcommands print its help, and reject unknown subcommands with a suggestion.
func GroupCommand(cmd *cobra.Command) {
	cmd.DisableFlagsInUseLine = true
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		advice := "see " + cmd.CommandPath() + " --help"
		var meant []string
		for _, c := range cmd.Commands() {
			if slices.Contains(c.SuggestFor, strings.ToLower(args[0])) {
				meant = append(meant, c.Name())
			}
		}
		if len(meant) == 0 { // a word with the same meaning counts more than one with similar letters
			meant = cmd.SuggestionsFor(args[0])
		}
		if len(meant) > 0 {
			advice = "did you mean " + JoinOr(meant) + "?"
		}
		return Usage("unknown command %q for %s; %s", args[0], cmd.CommandPath(), advice)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.SuggestionsMinimumDistance = 2
}
