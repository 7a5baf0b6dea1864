package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

func NewCopyCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{IsWriter: true}
	var to string
	var dryRun bool
	cmd := &cobra.Command{
		Use:         "copy [CLUSTER] --to STORE",
		Short:       "Copy all backups to another store",
		Annotations: map[string]string{cli.ForCron: "yes"},
		Long: `Copies the backups that STORE lacks, and checks them on the way. It does not decrypt them. A protected
backup is protected in STORE too. After an interruption, the same command continues.

Unencrypted backups need --unencrypted if they are the first in a bucket, or if the newest backup is encrypted.`,
		Args: env.ExactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runCopy(cmd.Context(), env, &from, args[0], to, dryRun)
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "the `STORE`, by its name in the configuration")
	cli.AddPlan(cmd, &dryRun, "say what would be copied")
	_ = cmd.RegisterFlagCompletionFunc("to", func(_ *cobra.Command, args []string, _ string) ([]string,
		cobra.ShellCompDirective) {
		cl, err := env.ReadableConfig().Cluster(strings.Join(args, ""))
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return cl.Stores, cobra.ShellCompDirectiveNoFileComp
	})
	from.AddStores(cmd)
	from.AddUnencrypted(cmd)
	return cmd
}

func runCopy(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name, to string, dryRun bool) error {
	t, err := env.TargetOr(from, name)
	if err != nil {
		return err
	}
	if err := refuseOtherStore(t, to); err != nil {
		return err
	}
	ctx = t.WaitWhileBusy(ctx)
	repo, err := t.Repository(ctx)
	if err != nil {
		return err
	}
	h := history.Load(ctx, repo)
	h.Warn(t.Log())
	lack, err := backup.FindStoreLack(ctx, repo, h, to)
	if err != nil {
		return err
	}
	var withheld error
	if lack.Plain > 0 {
		what := fmt.Errorf("%s lacks %s: %w", to, catalog.Count(lack.Plain, "unencrypted backup"), lack.Withheld)
		withheld = cluster.RefusePlainText(what).Offering(
			message.Repeat(message.Switch("--unencrypted")).OnlyIf("whoever reads the store may read all keys"))
	}
	missing, copied := lack.Missing, []string{}
	switch {
	case !dryRun:
		copied, err = backup.CopyBackups(ctx, repo, missing, to, t.Reporter)
		if len(copied) > 0 {
			h = h.Reload(ctx)
		}
		err = errors.Join(err, backup.CopyKeepMarks(ctx, repo, h, to), lack.Unknown)
	case !env.JSON():
		for _, s := range missing {
			fmt.Fprintf(env.Out, "would copy %s of %s, %s, from %s\n", s.ID, s.Time.Format(time.RFC3339),
				catalog.Size(s.StoredBytes), strings.Join(s.Stores, ", "))
		}
	}
	objects, changesErr := backup.CopyChanges(ctx, repo, h, to, t.Settings.ChangesFor(), dryRun)
	if err = cmp.Or(err, changesErr); objects > 0 && dryRun {
		t.PrintNote("would copy %s with captured changes", catalog.Count(objects, "object"))
	} else if objects > 0 {
		t.PrintNote("copied %s with captured changes", catalog.Count(objects, "object"))
	}
	if queue := repo.Changes().Queue; queue.HasChanges(ctx) {
		t.PrintNote("warning: captured changes wait in %s, and are not copied: serve sends them to every store", queue)
	}
	records, evidenceErr := backup.CopyEvidence(ctx, repo, to, dryRun)
	if err = cmp.Or(err, evidenceErr); records > 0 && dryRun {
		t.PrintNote("would copy %s of runs, drills and verifications", catalog.Count(records, "record"))
	} else if records > 0 {
		t.PrintNote("copied %s of runs, drills and verifications", catalog.Count(records, "record"))
	}
	err = cmp.Or(err, withheld)
	switch {
	case withheld != nil && len(missing) == 0: // the error is the result
	case env.JSON():
		if err := env.PrintJSON(map[string]any{"to": to, "copied": copied,
			"missing": len(missing) - len(copied) + lack.Plain}); err != nil {
			return err
		}
	case dryRun && lack.Unknown != nil:
		t.PrintNote("%v", lack.Unknown)
	case len(missing) == 0 && lack.Unknown == nil:
		fmt.Fprintf(env.Prose(env.Out), "%s lacks no good backup by its listing; %s reads the copies\n", to,
			env.Mention("verify"))
	case len(missing) > 0 && !dryRun:
		fmt.Fprintf(env.Out, "copied to %s: %d of %s that it lacked\n", to, len(copied),
			catalog.Count(len(missing), "good backup"))
	}
	if err != nil && len(copied) > 0 {
		env.PrintError(err)
		return cli.CodeError{Code: exitcode.Partly}
	}
	return err
}

// refuseOtherStore returns an error if the cluster does not use the store that --to names.
func refuseOtherStore(t *wiring.Target, to string) error {
	if slices.Contains(t.Settings.Stores, to) {
		return nil
	}
	what := fmt.Sprintf("--to %s: there is no such store", to)
	switch {
	case to == "":
		what = "--to is missing: the store to copy to"
	case t.Config.Stores[to] != nil:
		what = fmt.Sprintf("--to %s: the cluster does not use this store: add it to clusters.%s.stores", to,
			t.Settings.Name)
	}
	return message.Usage("%s; cluster %s has %s", what, t.Settings.Name, strings.Join(t.Settings.Stores, ", "))
}
