package cli

import (
	"maps"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
)

// notAName matches arguments that cannot be meant as the name of a cluster: keys with a slash, times, revisions, and
// whole ids of backups and drills.
var notAName = regexp.MustCompile(`[/: @]|^(latest|\d+|[bd][0-9a-z]{11})$`)

// ImplyCluster lets the caller of a command leave out its first argument, CLUSTER, if only one is configured.
func (a *App) ImplyCluster(cmd *cobra.Command) {
	validate, run := cmd.Args, cmd.RunE
	var implied []string
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		err := validate(cmd, args)
		if err == nil && (len(args) == 0 || !notAName.MatchString(args[0])) {
			return nil // a mistyped name must not become a key, or the id of a backup
		}
		if cmd.Flags().Changed("store") || cmd.Flags().Changed("endpoints") { // the configuration does not count
			return err
		}
		name := a.onlyCluster()
		if name == "" || slices.Contains(args, name) {
			return err
		}
		implied = []string{name}
		return validate(cmd, slices.Concat(implied, args))
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if implied != nil {
			a.Named = implied[0]
		}
		return run(cmd, slices.Concat(implied, args))
	}
}

// onlyCluster returns the name of the only configured cluster, or "".
func (a *App) onlyCluster() string {
	if clusters := a.ReadableConfig().Clusters; len(clusters) == 1 {
		return slices.Collect(maps.Keys(clusters))[0]
	}
	return ""
}
