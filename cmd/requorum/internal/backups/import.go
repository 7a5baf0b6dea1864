package backups

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

func NewImportCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{IsWriter: true}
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
			return runImport(cmd.Context(), env, &from, args[0], args[1], dryRun)
		},
	}
	cli.AddPlan(cmd, &dryRun, "only check the file")
	from.AddStores(cmd)
	from.AddRecipients(cmd)
	from.AddUnencrypted(cmd)
	from.AddSpool(cmd)
	return cmd
}

func runImport(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name, path string, dryRun bool) error {
	find := (*wiring.Env).TargetOr
	if dryRun {
		find = wiring.TargetOrStoreless
	}
	t, err := find(env, from, name)
	if err != nil {
		return err
	}
	o, err := t.ImportOptions(ctx)
	if err != nil {
		return err
	}
	if dryRun {
		report, err := backup.Examine(ctx, path, o)
		env.Reporter.Close()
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
	if err := t.RequireWriterName(ctx, name); err != nil {
		return err
	}
	if o.Repository, err = t.ForWriting(ctx, o.Repository); err != nil {
		return err
	}

	result, err := backup.Import(ctx, path, o)
	env.Reporter.Close()
	if result.ID != "" {
		err = errors.Join(err, protectImport(ctx, t, o.Repository, result.Snapshot()))
	}
	return PrintBackup(env.App, result, err)
}

// protectImport protects a stored import, because its age does not show whether it is still needed.
func protectImport(ctx context.Context, t *wiring.Target, repo *repository.Repository, snap catalog.Snapshot) error {
	err := backup.Protect(ctx, repo, snap, describeAction("imported, and so protected,"))
	if err == nil || errors.Is(err, backup.ErrPartial) {
		t.PrintNote("%s", describeProtected(t, snap.ID))
		return err
	}
	return fmt.Errorf("%w: the retention may delete the import, because it is not protected; try: %s: %w",
		backup.ErrPartial, t.Mention("keep", t.Settings.Name, snap.ID), err)
}
