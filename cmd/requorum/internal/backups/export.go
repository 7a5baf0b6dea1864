package backups

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/datadir"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

type exportFlags struct {
	from   wiring.SourceFlags
	at     string
	before string // a key
	to     string // a file

	prepared bool
	answers  wiring.RestoreFlags // about the keys of agents
}

func NewExportCommand(env *wiring.Env) *cobra.Command {
	var f exportFlags
	cmd := &cobra.Command{
		Use:   "export [CLUSTER] [ID] -f FILE",
		Short: "Write a backup to a snapshot file for etcdutl",
		Long: `Writes the database of a backup (default the newest), decrypted and checked, to a file that did not exist.
It contains all secrets of the cluster. A restore with etcdutl also brings back outdated locks and leader
keys: --prepared leaves them out, and raises the revision as Kubernetes needs it.

With --at and a revision, the file is a snapshot of exactly this revision if a backup or the running cluster
contains it, otherwise the last backup before. Users, roles and leases are the latest ones: etcd has no
history of them. --before KEY finds the revision before a mistake: the last one before KEY was changed or
deleted.`,
		Args: env.ClusterAndOptional,
		RunE: func(cmd *cobra.Command, args []string) error {
			at, before := cmd.Flags().Changed("at"), cmd.Flags().Changed("before")
			if len(args) == 2 && (at || before) || at && before {
				return message.Usage("either ID, --at or --before")
			}
			r := history.Request{At: f.at, Before: f.before, Whole: len(args) == 2 && args[1] != "latest", Installs: true,
				Prepares: f.prepared}
			if len(args) == 2 {
				r.At = args[1]
			}
			return runExport(cmd.Context(), env, f, args[0], r)
		},
	}
	f.from.AddStores(cmd)
	f.from.AddIdentity(cmd)
	f.from.AddSpool(cmd)
	wiring.AddAt(cmd, &f.at)
	cmd.Flags().StringVar(&f.before, "before", "", "the state before the last change of `KEY`")
	cmd.Flags().StringVarP(&f.to, "file", "f", "", "`FILE` to write")
	cmd.Flags().BoolVar(&f.prepared, "prepared", false, "remove outdated leased keys and raise the revision")
	f.answers.AddKeyAnswers(cmd.Flags())
	return cmd
}

func runExport(ctx context.Context, env *wiring.Env, f exportFlags, name string, r history.Request) error {
	if f.to == "" {
		return message.Usage("-f is missing: the file to write")
	}
	if f.to == "-" {
		return message.Usage("-f -: a snapshot is checked as a whole before there is a file, and etcdutl wants one: name it")
	}
	if !f.prepared && len(f.answers.KeepLeased)+len(f.answers.DropLeased)+len(f.answers.AcceptUnverified) > 0 {
		return message.Usage("--keep-leased, --drop-leased and --accept-unverified need --prepared")
	}
	t, err := env.TargetOr(&f.from, name)
	if err != nil {
		return err
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return err
	}
	finder, point, err := t.FindPointIn(ctx, repo, r)
	if err != nil {
		return err
	}
	defer finder.Close()
	from := cmp.Or(point.Backup.ID, point.Source.String())
	result, remarks := map[string]any{"id": point.Backup.ID, "revision": point.Revision, "file": f.to,
		"exact": point.Exact()}, ""
	if f.prepared {
		var done datadir.ExportResult
		done, err = exportPrepared(ctx, t, f, repo, finder, point, r)
		result["prepared"], remarks = done, fmt.Sprintf(", raised to revision %d, without %s", done.Revision,
			catalog.Count(done.Removed, "leased key"))
	} else {
		err = history.Export(ctx, point, f.to, env.Reporter)
	}
	env.Reporter.Close()
	if err != nil {
		return fmt.Errorf("export %s: %w", from, err)
	}
	if env.JSON() {
		return env.PrintJSON(result)
	}
	if !point.Exact() {
		remarks += ": it is the last known state BEFORE the one that was asked for"
	}
	fmt.Fprintf(env.Out, "%s at revision %d is in %s%s\n", from, point.Revision, f.to, remarks)
	return nil
}

func exportPrepared(ctx context.Context, t *wiring.Target, f exportFlags, repo *repository.Repository,
	finder *history.Finder, p history.Point, r history.Request) (done datadir.ExportResult, err error) {
	o := datadir.ExportOptions{Pods: t.PodFinder(), Repository: repo,
		IsEarlier: r.Before != "" || r.At != "" && r.At != "latest",
		Request:   decide.Request{Action: decide.Export, Cluster: t.Settings.Name, Program: t.Command(), Call: t.Complete}}
	if o.Agents, err = t.AllAgents(); err != nil {
		return done, err
	}
	if o.AgentOptions, err = t.RestoredAgents(&f.answers.RestoreRequest); err != nil {
		return done, err
	}
	done, err = datadir.Export(ctx, finder, p, f.to, o)
	for _, warning := range done.Warnings {
		t.PrintNote("warning: %s", warning)
	}
	if err == nil {
		warnOfSecondExport(t, f.to)
	}
	return done, err
}

// warnOfSecondExport says that prepared files differ, because the raise of the revision depends on the clock.
func warnOfSecondExport(t *wiring.Target, file string) {
	t.PrintNote("All members need this one file, %s: each export has another revision.", file)
	if t.Settings.Distribution == "" {
		t.PrintNote("To write data dirs without etcdutl: %s", t.Mention("restore", t.Settings.Name, "--data-dir", "DIR"))
	}
}
