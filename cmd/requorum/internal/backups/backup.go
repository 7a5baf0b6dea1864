// Package backups has the commands that take and manage backups: backup, list, lines, show, verify, expire, keep, copy,
// export and import.
package backups

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/summary"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

func NewBackupCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{IsWriter: true}
	var f cluster.TakeFlags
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
			case isFile && f.File == "":
				return message.Usage("--from-file is empty: name the snapshot")
			case !isFile && f.ReplaceLine != "":
				return message.Usage("--replace-line needs --from-file; lines accept confirms the history of a running cluster")
			case isFile && (f.Prove || dryRun):
				return message.Usage("--from-file takes neither --prove nor --plan; import --plan checks a file")
			}
			from.NeedsNoEtcd = f.File != ""
			return runBackup(cmd.Context(), env, from, strings.Join(args, ""), f, dryRun)
		},
	}
	from.AddEndpoints(cmd)
	from.AddSpool(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.File, "from-file", "", "store the snapshot in `FILE` instead of taking one")
	flags.StringVar(&f.ReplaceLine, "replace-line", "", "")
	flags.Lookup("replace-line").Hidden = true // only the refusal of a file knows the value, and prints the command
	flags.BoolVar(&f.Prove, "prove", false, "compare the snapshot with another member, also above 32 MiB")
	flags.BoolVar(&f.Held, "refuse-held", false, "refuse to back up while a restore is unfinished")
	from.AddUnencrypted(cmd)
	cli.AddPlan(cmd, &dryRun, "say which member would be asked and where the backup would go")
	return cmd
}

func runBackup(ctx context.Context, env *wiring.Env, from wiring.SourceFlags, name string, f cluster.TakeFlags,
	dryRun bool) error {
	t, err := env.TargetOr(&from, name)
	if err != nil {
		return err
	}
	if err := t.RequireWriterName(ctx, name); err != nil {
		return err
	}
	ctx = t.WaitWhileBusy(ctx)
	repo, err := t.Repository(ctx)
	if err != nil {
		return err
	}
	if dryRun {
		return backupDryRun(ctx, t, repo)
	}
	result, err := t.Take(ctx, repo, f, env.Reporter)
	if err == nil {
		check.TargetOf(t.Cluster).SettleAfterBackup(ctx, repo, result.Manifest)
	}
	env.Reporter.Close()
	return PrintBackup(env.App, result, err)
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
	cluster := m.Cluster + ": "
	if a.UsesFlags() && m.Cluster == config.DefaultCluster {
		cluster = ""
	}
	fmt.Fprintf(a.Prose(a.Out), "%stook backup %s at revision %d: %s, %s%s, %s\n", cluster, m.ID, m.Revision,
		summary.FormatKeys(m.Keys), catalog.Size(storedBytes(m)), describePlace(a, result.Stores), sealed)
	return err
}

// describePlace returns " in store main", or " in stores main and far". It returns "" for the only store of a person
// who has named it by its URL, and so does not know its name.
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

func backupDryRun(ctx context.Context, t *wiring.Target, repo *repository.Repository) error {
	repo, err := t.ForWriting(ctx, repo)
	if err != nil {
		return err
	}
	client, err := t.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	client.Follow(ctx)
	all, err := client.Status(ctx)
	if err != nil {
		return err
	}
	usable, rejected := etcd.Choose(all)
	if len(usable) == 0 {
		return &etcd.Unusable{Rejected: rejected}
	}
	if t.JSON() {
		unfit := []map[string]string{}
		for _, r := range rejected {
			unfit = append(unfit, map[string]string{"name": r.Name, "endpoint": r.Endpoint, "why": r.Why})
		}
		return t.PrintJSON(map[string]any{"member": usable[0].Label(), "endpoint": usable[0].Endpoint,
			"db_bytes": usable[0].DBSize,
			"revision": usable[0].Revision, "stores": t.Settings.Stores, "encrypted": repo.IsEncrypting(),
			"rejected": unfit})
	}
	fmt.Fprintf(t.Out, "would back up %s at %s: %s, revision about %d, to %s\n", usable[0].Label(), usable[0].Endpoint,
		catalog.Size(usable[0].DBSize),
		usable[0].Revision, strings.Join(t.Settings.Stores, ", "))
	for _, m := range usable[1:] {
		t.PrintNote("  next would be %s at %s", m.Label(), m.Endpoint)
	}
	for _, r := range rejected {
		t.PrintNote("  not %s at %s: %s", r.Name, r.Endpoint, r.Why)
	}
	return nil
}
