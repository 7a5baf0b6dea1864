package backups

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

type exportFlags struct {
	cluster.ExportRequest
	from    wiring.SourceFlags
	answers wiring.RestoreFlags // about the keys of agents
}

func NewExportCommand(env *wiring.Env) *cobra.Command {
	var f exportFlags
	cmd := &cobra.Command{
		Use:   "export [CLUSTER] [ID] -f FILE",
		Short: "Write a backup to a snapshot file for etcdutl",
		Long: `Writes the database of a backup (default the newest), decrypted and checked, to a file that did not exist.
It contains all secrets of the cluster. A restore with etcdutl also brings back outdated locks and leader
keys: --prepared leaves them out, and raises the revision as Kubernetes needs it.

With --at and a revision, the file is a snapshot of exactly this revision if a store or the running cluster
contains it, otherwise of the last stored state before it. Users, roles and leases are the latest ones: etcd
has no history of them. --before KEY finds the revision before a mistake: the last one before KEY was changed
or deleted.`,
		Args: env.ClusterAndOptional,
		RunE: func(cmd *cobra.Command, args []string) error {
			at, before := cmd.Flags().Changed("at"), cmd.Flags().Changed("before")
			if len(args) == 2 && (at || before) || at && before {
				return message.Usage("either ID, --at or --before")
			}
			if len(args) == 2 {
				f.ID = args[1]
			}
			return runExport(cmd.Context(), env, f, args[0])
		},
	}
	f.from.AddStores(cmd)
	f.from.AddIdentity(cmd)
	f.from.AddSpool(cmd)
	wiring.AddAt(cmd, &f.At)
	cmd.Flags().StringVar(&f.Before, "before", "", "the state before the last change of `KEY`")
	cmd.Flags().StringVarP(&f.File, "file", "f", "", "`FILE` to write")
	cmd.Flags().BoolVar(&f.Prepared, "prepared", false, "remove outdated leased keys and raise the revision")
	f.answers.AddKeyAnswers(cmd.Flags())
	return cmd
}

func runExport(ctx context.Context, env *wiring.Env, f exportFlags, name string) error {
	if f.File == "" {
		return message.Usage("-f is missing: the file to write")
	}
	if f.File == "-" {
		return message.Usage("-f -: a snapshot is checked as a whole before there is a file, and etcdutl wants one: name it")
	}
	if !f.Prepared && len(f.answers.KeepLeased)+len(f.answers.DropLeased)+len(f.answers.AcceptUnverified) > 0 {
		return message.Usage("--keep-leased, --drop-leased and --accept-unverified need --prepared")
	}
	c, err := env.Cluster(&f.from, name)
	if err != nil {
		return err
	}
	f.Answers = f.answers.RestoreRequest
	result, err := c.Export(ctx, f.ExportRequest)
	if err != nil {
		return err
	}

	point, remarks := result.Point, ""
	fields := map[string]any{"id": point.Backup.ID, "revision": point.Revision, "file": f.File, "exact": point.Exact()}
	if done := result.Prepared; done != nil {
		warnOfSecondExport(env.App, c.Settings, f.File)
		fields["prepared"] = done
		remarks = fmt.Sprintf(", raised to revision %d, without %s", done.Revision, catalog.Count(done.Removed, "leased key"))
	}
	if env.JSON() {
		return env.PrintJSON(fields)
	}
	if !point.Exact() {
		remarks += ": it is the last known state BEFORE the one that was asked for"
	}
	fmt.Fprintf(env.Out, "%s at revision %d is in %s%s\n", result.Source(), point.Revision, f.File, remarks)
	return nil
}

// warnOfSecondExport says that prepared files differ, because the raise of the revision depends on the clock.
func warnOfSecondExport(a *cli.App, cl *config.Cluster, file string) {
	a.PrintNote("All members need this one file, %s: each export has another revision.", file)
	if cl.Distribution == "" {
		a.PrintNote("To write data dirs without etcdutl: %s", a.Mention("restore", cl.Name, "--data-dir", "DIR"))
	}
}
