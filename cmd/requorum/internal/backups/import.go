package backups

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/storage/catalog"
)

func NewImportCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{Role: cluster.Writer}
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "import [CLUSTER] FILE",
		Short: "Store a snapshot of etcdctl, or a member/snap/db, as a backup",
		Long: `Checks the file as a backup is checked, unpacks it if it is a .gz, .bz2, .zst, .tar or .zip, and stores it.
A restore uses it only with --at ID. A raw member/snap/db must be a copy, or of a member that is stopped. No
retention deletes the backup until "requorum keep --release" releases it. For regular snapshots of
another program, use backup --from-file.`,
		Args: env.ExactArgs("CLUSTER", "FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if dryRun {
				return planImport(cmd.Context(), env, &from, args[0], args[1])
			}
			return runImport(cmd.Context(), env, &from, args[0], args[1])
		},
	}
	cli.AddPlan(cmd, &dryRun, "only check the file")
	from.AddStores(cmd)
	from.AddRecipients(cmd)
	from.AddUnencrypted(cmd)
	from.AddSpool(cmd)
	return cmd
}

func runImport(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name, path string) error {
	c, err := env.Cluster(from, name)
	if err != nil {
		return err
	}
	result, err := c.Import(ctx, path)
	if result.IsProtected {
		env.PrintNote("%s", describeProtected(env.App, c.Settings.Name, result.ID))
	}
	return PrintBackup(env.App, result.Result, env.OfferNames(err))
}

func planImport(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name, path string) error {
	c, err := wiring.ClusterOrStoreless(env, from, name)
	if err != nil {
		return err
	}
	report, err := c.PlanImport(ctx, path)
	if err != nil {
		return err
	}
	if env.JSON() {
		return env.PrintJSON(map[string]any{"file": path, "revision": report.Revision, "keys": report.Keys,
			"trailer": report.Trailer, "hash": report.HashKV.Hash})
	}
	fmt.Fprintf(env.Out, "%s is good: revision %d, %s\n", path, report.Revision, catalog.Count(report.Keys, "key"))
	return nil
}
