package backups

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
)

func NewKeepCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{Role: cluster.Writer}
	var r cluster.KeepRequest
	cmd := &cobra.Command{
		Use:   "keep [CLUSTER] ID",
		Short: "Protect a backup from the retention",
		Long: `Protects a backup from deletion until you release it. ID is anything that "requorum show" takes. The backup is
kept in addition to those that the retention keeps. Imported backups are protected anyway.

If many keys disappear, requorum protects the last backup that has them. If you meant to delete the keys, release it.`,
		Args: env.ExactArgs("CLUSTER", "ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Backup = args[1]
			return runKeep(cmd.Context(), env, &from, args[0], r)
		},
	}
	cmd.Flags().BoolVar(&r.Release, "release", false, "end the protection: the retention decides about the backup again")
	from.AddStores(cmd)
	return cmd
}

// keptBackup is the JSON contract of keep.
type keptBackup struct {
	Cluster   string `json:"cluster"`
	ID        string `json:"id"`
	Protected bool   `json:"protected"`
}

func runKeep(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name string, r cluster.KeepRequest) error {
	c, err := env.Cluster(from, name)
	if err != nil {
		return err
	}
	switch id, err := c.Keep(ctx, r); {
	case id == "":
		return err
	case env.JSON():
		return env.PrintResult(keptBackup{c.Settings.Name, id, !r.Release}, err)
	case r.Release:
		fmt.Fprintf(env.Prose(env.Out), "backup %s is released: the retention decides about it again\n", id)
		return err
	default:
		fmt.Fprintln(env.Prose(env.Out), describeProtected(env.App, c.Settings.Name, id))
		return err
	}
}

func describeProtected(a *cli.App, name, id string) string {
	return fmt.Sprintf("backup %s is protected: no retention deletes it; to release it: %s",
		id, a.Mention("keep", "--release", name, id))
}
