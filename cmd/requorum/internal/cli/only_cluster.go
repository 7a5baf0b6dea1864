package cli

import (
	"maps"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
)

// notAName matches arguments that cannot be meant as the name of a cluster: keys with a slash, times, revisions, and
// whole ids of backups, drills and runs.
var notAName = regexp.MustCompile(`[/: @]|^(latest|\d+|[bdr][0-9a-z]{11})$`)

// shortID matches the beginning of a backup's id. It counts as one only if the names of the clusters are known.
var shortID = regexp.MustCompile(`^b[a-z]*\d[0-9a-z]*$`)

// ImplyCluster lets the caller of a command leave out its first argument, CLUSTER, if only one is configured. Beside
// --store, the command gets an empty name, and gives that a meaning itself.
func (a *App) ImplyCluster(cmd *cobra.Command) {
	validate, run := cmd.Args, cmd.RunE
	var implied []string
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		isByFlags := a.HasSourceFlags(cmd)
		mayBeNamed := len(args) == 0 || !notAName.MatchString(args[0])
		mayBeID := mayBeNamed && len(args) > 0 && shortID.MatchString(args[0]) && !cmd.Flags().Changed("path")
		fits := validate(cmd, args) == nil
		if mayBeNamed && fits && !mayBeID {
			return nil // a mistyped name must not become a key, or the id of a backup
		}

		var names []string
		if !isByFlags || slices.ContainsFunc(args, config.IsName) { // else the stores need not be asked
			var err error
			if names, err = a.ClusterNames(cmd); err != nil {
				a.Flags = cmd.Flags() // for the offer; arguments are checked before begin
				return err
			}
		}

		switch {
		case slices.ContainsFunc(names, func(name string) bool { return slices.Contains(args, name) }):
		case mayBeID && fits && len(names) == 0:
		case isByFlags, len(names) == 0 && (len(args) > 0 || cmd.Flags().Changed("from")): // a file needs no cluster
			implied = []string{""}
		case len(names) == 1:
			implied = names
		}
		err := validate(cmd, slices.Concat(implied, args))
		if err != nil && len(args) > 0 && fits { // only a name fits there, whatever it looks like
			implied = nil
			return nil
		}
		return err
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if implied != nil {
			a.Named, a.isImplied = implied[0], implied[0] != ""
		}
		return run(cmd, slices.Concat(implied, args))
	}
}

// RequireName is for a command that replaces a whole cluster. It returns an error if the caller has not named the
// cluster, and will not be asked: a script must not reach another cluster through another configuration.
func RequireName(a *App, cmd *cobra.Command) error {
	isConfirmed, _ := cmd.Flags().GetBool("yes")
	if !a.isImplied || a.isPlan() || !isConfirmed && IsTerminal(a.In) {
		return nil
	}
	return a.MissingArgument(cmd, "CLUSTER")
}

// ClusterNames returns the clusters of the configuration, or those in the stores that replace it.
func (a *App) ClusterNames(cmd *cobra.Command) ([]string, error) {
	if a.HasSourceFlags(cmd) && cmd.Flags().Changed("store") {
		return a.ListStored(cmd)
	}
	return slices.Sorted(maps.Keys(a.ReadableConfig().Clusters)), nil
}

// RepeatWithCluster returns the choice to repeat the present call with a cluster as its first argument.
func (a *App) RepeatWithCluster(cmd *cobra.Command, name string) message.Choice {
	a.Flags = cmd.Flags() // arguments are checked before begin
	return RepeatNamed(a, name)
}

// RepeatNamed is RepeatWithCluster for the running command, with further flags.
func RepeatNamed(a *App, name string, more ...message.Flag) message.Choice {
	cmd, _, _ := a.root.Find(a.Args) // it was found before
	named := a.call
	named.Args = slices.Insert(slices.Clone(a.Args), slices.Index(a.Args, cmd.CalledAs())+1, name)
	return message.Paste(named.Repeat(more))
}

// RepeatWithOtherCluster returns the choice to repeat the present call with one name in the place of another, and
// without the dropped flags. ok is false unless exactly one word of the call is the old name.
func (a *App) RepeatWithOtherCluster(old, name string, dropped ...string) (_ message.Choice, ok bool) {
	at := slices.Index(a.Args, old)
	if at < 0 || slices.Contains(a.Args[at+1:], old) || !slices.Contains(a.Flags.Args(), old) {
		return message.Choice{}, false
	}

	renamed := a.call
	renamed.Args = slices.Replace(slices.Clone(a.Args), at, at+1, name)
	return message.Paste(renamed.Repeat(nil, dropped...)), true
}

// onlyCluster returns the name of the only configured cluster, or "".
func (a *App) onlyCluster() string {
	if clusters := a.ReadableConfig().Clusters; len(clusters) == 1 {
		return slices.Collect(maps.Keys(clusters))[0]
	}
	return ""
}
