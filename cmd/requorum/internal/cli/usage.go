package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
)

// ExactArgs is like cobra.ExactArgs, but its error names the missing argument.
func (a *App) ExactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < len(names) && names[0] == "CLUSTER" && lacksCluster(args):
			return a.MissingArgument(cmd, "CLUSTER")
		case len(args) < len(names):
			return a.MissingArgument(cmd, names[len(args)])
		case len(args) > len(names):
			return message.Usage("too many arguments: %q; %s", args[len(names):], cmd.UseLine())
		}
		return nil
	}
}

// lacksCluster reports whether the first argument cannot be the name of a cluster.
func lacksCluster(args []string) bool { return len(args) > 0 && notAName.MatchString(args[0]) }

// ClusterAndOptional accepts a CLUSTER, and at most one further argument.
func (a *App) ClusterAndOptional(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return a.MissingArgument(cmd, "CLUSTER")
	}
	return MaxArgs(2)(cmd, args)
}

// MissingArgument returns the error about a missing argument. For a CLUSTER, it names those that exist, and offers the
// whole command if there is only one.
func (a *App) MissingArgument(cmd *cobra.Command, argument string) error {
	text := argument + " is missing: " + cmd.UseLine()
	if argument != "CLUSTER" {
		return message.Usage("%s", text)
	}

	names, _ := a.ClusterNames(cmd) // the corrected command reports a store that fails
	if len(names) == 0 {
		if _, err := config.Find(a.ConfigFile); err != nil && !a.HasSourceFlags(cmd) {
			return message.Usage("%v", SuggestStore(cmd.Flags(), err))
		}
		return message.Usage("%s", text)
	}

	if len(names) > 1 {
		return message.Usage("%s; CLUSTER is %s", text, message.JoinOr(names))
	}
	err := message.Usage("CLUSTER is missing: %s needs the name of the cluster, which is %s", cmd.Name(), names[0])
	return &message.Error{Err: err, Offer: message.Of(a.RepeatWithCluster(cmd, names[0]))}
}

// SuggestStore adds --store to the error that there is no configuration, if it is among the flags.
func SuggestStore(flags *pflag.FlagSet, err error) error {
	if !errors.Is(err, config.ErrNoFile) || flags == nil || flags.Lookup("store") == nil {
		return err
	}
	return fmt.Errorf("%w, or give --store", err)
}

// MaxArgs is like cobra.MaximumNArgs, but its error shows the usage.
func MaxArgs(n int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > n {
			return message.Usage("too many arguments: %q; %s", args[n:], cmd.UseLine())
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
		hint := "see " + cmd.CommandPath() + " --help"
		meant := findSynonyms(cmd, strings.ToLower(args[0]))
		if len(meant) == 0 { // a word with the same meaning counts more than one with similar letters
			meant = cmd.SuggestionsFor(args[0])
		}
		if len(meant) > 0 {
			hint = "did you mean " + message.JoinOr(meant) + "?"
		}
		return message.Usage("unknown command %q for %s; %s", args[0], cmd.CommandPath(), hint)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.SuggestionsMinimumDistance = 2
}

// isGroup reports whether cmd is a [GroupCommand].
func isGroup(cmd *cobra.Command) bool { return cmd.HasSubCommands() && cmd.DisableFlagsInUseLine }

// findSynonyms returns the commands below cmd that other programs call by this word.
func findSynonyms(cmd *cobra.Command, word string) (names []string) {
	for _, c := range cmd.Commands() {
		if slices.Contains(c.SuggestFor, word) {
			names = append(names, c.Name())
		}
		for _, sub := range findSynonyms(c, word) {
			names = append(names, c.Name()+" "+sub)
		}
	}
	return names
}
