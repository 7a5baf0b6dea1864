// Package backups has the commands that take and manage backups: backup, list, lines, show, verify, expire, keep, copy,
// export and import.
package backups

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/summary"
	"github.com/requorum/requorum/storage/catalog"
)

func NewBackupCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{Role: cluster.Writer}
	var r cluster.BackupRequest
	var dryRun bool
	cmd := &cobra.Command{
		Use:         "backup [CLUSTER]",
		SuggestFor:  []string{"snapshot", "save"},
		Short:       "Take one backup now",
		Annotations: map[string]string{cli.ForCron: "yes"},
		Long: `Takes a snapshot from a healthy member, checks all of it, and stores it compressed and, if configured,
encrypted. The backup is listed only after the store has confirmed that it is complete.

--from-file stores a snapshot that another program has just taken, such as talosctl. The backup has the time of the
snapshot. The snapshot must come from this cluster, and be newer than the last backup.`,
		Args: cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch isFile := cmd.Flags().Changed("from-file"); {
			case isFile && r.File == "":
				return message.Usage("--from-file is empty: name the snapshot")
			case !isFile && r.ReplaceLine != "":
				return message.Usage("--replace-line needs --from-file; lines accept confirms the history of a running cluster")
			case isFile && (r.Prove || dryRun):
				return message.Usage("--from-file takes neither --prove nor --plan; import --plan checks a file")
			}
			from.NeedsNoEtcd = r.File != ""
			c, err := env.Cluster(&from, strings.Join(args, ""))
			if err != nil {
				return err
			}
			if dryRun {
				return planBackup(cmd.Context(), env, c)
			}
			return RunBackup(cmd.Context(), env, c, r)
		},
	}
	from.AddEndpoints(cmd)
	from.AddSpool(cmd)
	flags := cmd.Flags()
	flags.StringVar(&r.File, "from-file", "", "store the snapshot in `FILE` instead of taking one")
	flags.StringVar(&r.ReplaceLine, "replace-line", "", "")
	flags.Lookup("replace-line").Hidden = true // only the refusal of a file knows the value, and prints the command
	flags.BoolVar(&r.Prove, "prove", false, "compare the snapshot with another member, also above 32 MiB")
	flags.BoolVar(&r.Held, "refuse-held", false, "refuse to back up while a restore is unfinished")
	from.AddUnencrypted(cmd)
	cli.AddPlan(cmd, &dryRun, "say which member would be asked and where the backup would go")
	return cmd
}

// RunBackup takes a backup, and prints it.
func RunBackup(ctx context.Context, env *wiring.Env, c *cluster.Cluster, r cluster.BackupRequest) error {
	result, err := c.Backup(ctx, r)
	return PrintBackup(env.App, result, env.OfferNames(err))
}

// PrintBackup shows the backup that a command has made.
func PrintBackup(a *cli.App, result backup.Result, err error) error {
	if result.ID == "" {
		return err
	}
	if a.JSON() {
		return a.PrintResult(result, err)
	}
	m := result.Manifest
	sealed := "not encrypted"
	if m.Sealed() {
		sealed = "encrypted"
	}
	prefix := m.Cluster + ": "
	if a.UsesFlags() && m.Cluster == config.DefaultCluster {
		prefix = ""
	}
	fmt.Fprintf(a.Prose(a.Out), "%stook backup %s at revision %d: %s, %s%s, %s\n", prefix, m.ID, m.Revision,
		summary.FormatKeys(m.Keys), catalog.Size(storedBytes(m)), describePlace(a, result.Stores), sealed)
	return err
}

// describePlace returns " in store main", or " in stores main and far". It returns "" for the only store if the user
// has named it by its URL, and so does not know its name.
func describePlace(a *cli.App, stores []string) string {
	switch {
	case len(stores) > 1:
		return " in stores " + setting.Join(stores)
	case cli.NamesOnlyStore(a):
		return ""
	default:
		return " in store " + stores[0]
	}
}

// storedBytes returns the size of all files of a backup in one store, as list shows it.
func storedBytes(m catalog.Manifest) int64 {
	text, err := m.Encode()
	if err != nil {
		return m.Snapshot().StoredBytes // a manifest that was stored can be encoded
	}
	return m.Snapshot().StoredBytes + int64(len(text))
}

func planBackup(ctx context.Context, env *wiring.Env, c *cluster.Cluster) error {
	plan, err := c.PlanBackup(ctx)
	if err != nil {
		return env.OfferNames(err)
	}

	first := plan.Members[0]
	if env.JSON() {
		unfit := []map[string]string{}
		for _, r := range plan.Rejected {
			unfit = append(unfit, map[string]string{"name": r.Name, "endpoint": r.Endpoint, "why": r.Why})
		}
		return env.PrintJSON(map[string]any{"member": first.Label(), "endpoint": first.Endpoint, "db_bytes": first.DBSize,
			"revision": first.Revision, "stores": c.Settings.Stores, "encrypted": plan.IsEncrypted, "rejected": unfit})
	}
	fmt.Fprintf(env.Out, "would back up %s at %s: %s, revision about %d, to %s\n", first.Label(), first.Endpoint,
		catalog.Size(first.DBSize), first.Revision, strings.Join(c.Settings.Stores, ", "))
	for _, m := range plan.Members[1:] {
		env.PrintNote("  next would be %s at %s", m.Label(), m.Endpoint)
	}
	for _, r := range plan.Rejected {
		env.PrintNote("  not %s at %s: %s", r.Name, r.Endpoint, r.Why)
	}
	return nil
}
