package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/storage/catalog"
)

func newDrillsExportCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var dir string
	cmd := &cobra.Command{
		Use:   "export [CLUSTER] [DRILL]",
		Short: "Write a report's files to a directory, for an auditor",
		Long: `Writes the JSON, the page and the signature of a drill (default the newest) to a directory, with the same file
names as in the store.`,
		Args: env.ClusterAndOptional,
		RunE: func(cmd *cobra.Command, args []string) error {
			return exportDrill(cmd.Context(), env, &from, args, dir)
		},
	}
	cmd.Flags().StringVarP(&dir, "directory", "d", ".", "`DIR` to write to")
	from.AddStores(cmd)
	return cmd
}

// exportDrill writes the files of a report to dir, and prints their paths.
func exportDrill(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, args []string, dir string) error {
	c, err := env.Cluster(from, args[0])
	if err != nil {
		return err
	}
	all, err := storedDrills(ctx, c)
	if err != nil && len(all) == 0 {
		return err
	}
	ref := "latest"
	if len(args) == 2 {
		ref = args[1]
	}
	d, err := pickDrill(env.App, all, ref)
	if err != nil {
		return err
	}
	written := []string{}
	for _, kind := range []string{catalog.DrillJSON, catalog.DrillHTML, catalog.DrillSignature} {
		text, err := d.repo.DrillFile(ctx, d.Drill, kind, "")
		if errors.Is(err, os.ErrNotExist) && kind == catalog.DrillSignature {
			env.PrintNote("the report is not signed")
			continue
		}
		if err != nil {
			return err
		}
		path := filepath.Join(dir, filepath.Base(d.Key(kind)))
		if err := disk.WriteNew(path, text); err != nil {
			return err
		}
		written = append(written, path)
	}
	if env.JSON() {
		return env.PrintJSON(map[string]any{"drill": d.ID, "files": written})
	}
	for _, path := range written {
		fmt.Fprintln(env.Out, path)
	}
	return nil
}
