package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/upkeep/mirror"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

func newCopyCommand(env *Env) *cobra.Command {
	var to string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "copy CLUSTER --to STORE",
		Short: "Copy all backups to another store",
		Long: `Copies the backups that STORE lacks, and checks them on the way. It does not decrypt them. A protected
backup is protected in STORE too. After an interruption, the same command continues.`,
		Args: env.exactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error { return runCopy(cmd.Context(), env, args[0], to, dryRun) },
	}
	cmd.Flags().StringVar(&to, "to", "", "the `STORE`, by its name in the configuration")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "say what would be copied")
	_ = cmd.RegisterFlagCompletionFunc("to", func(_ *cobra.Command, args []string, _ string) ([]string,
		cobra.ShellCompDirective) {
		cl, err := env.configured().Cluster(strings.Join(args, ""))
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return cl.Stores, cobra.ShellCompDirectiveNoFileComp
	})
	return cmd
}

func runCopy(ctx context.Context, env *Env, name, to string, dryRun bool) error {
	t, err := env.target(name)
	if err != nil {
		return err
	}
	if err := refuseOtherStore(t, to); err != nil {
		return err
	}
	ctx = t.waitWhileBusy(ctx)
	repo, err := t.repository(ctx)
	if err != nil {
		return err
	}
	lack, err := mirror.FindLack(ctx, repo, to)
	if err != nil {
		return err
	}
	missing, copied := lack.Missing, []string{}
	switch {
	case !dryRun:
		copied, err = copyEach(ctx, t.app, repo, missing, to)
		err = errors.Join(err, mirror.Protect(ctx, repo, to), lack.Unknown)
	case !env.json():
		for _, s := range missing {
			fmt.Fprintf(env.out, "would copy %s of %s, %s, from %s\n", s.ID, s.Time.Format(time.RFC3339),
				catalog.Size(s.StoredBytes), strings.Join(s.Stores, ", "))
		}
	}
	objects, changesErr := mirror.Changes(ctx, repo, to, t.cluster.ChangesFor(), dryRun)
	if err = cmp.Or(err, changesErr); objects > 0 && dryRun {
		t.printNote("would copy %s with captured changes", catalog.Count(objects, "object"))
	} else if objects > 0 {
		t.printNote("copied %s with captured changes", catalog.Count(objects, "object"))
	}
	if queue := repo.Changes().Queue; queue.HasChanges(ctx) {
		t.printNote("warning: captured changes wait in %s, and are not copied: serve sends them to every store", queue)
	}
	records, evidenceErr := mirror.Evidence(ctx, repo, to, dryRun)
	if err = cmp.Or(err, evidenceErr); records > 0 && dryRun {
		t.printNote("would copy %s of runs, drills and verifications", catalog.Count(records, "record"))
	} else if records > 0 {
		t.printNote("copied %s of runs, drills and verifications", catalog.Count(records, "record"))
	}
	switch {
	case env.json():
		if err := env.printJSON(map[string]any{"to": to, "copied": copied,
			"missing": len(missing) - len(copied)}); err != nil {
			return err
		}
	case dryRun && lack.Unknown != nil:
		t.printNote("%v", lack.Unknown)
	case len(missing) == 0 && lack.Unknown == nil:
		fmt.Fprintf(env.prose(env.out), "%s lacks no good backup by its listing; requorum verify reads the copies\n", to)
	case len(missing) > 0 && !dryRun:
		fmt.Fprintf(env.out, "copied to %s: %d of %s that it lacked\n", to, len(copied),
			catalog.Count(len(missing), "good backup"))
	}
	if err != nil && len(copied) > 0 {
		fmt.Fprintf(env.prose(env.err), "requorum: %v\n", err)
		return codeError{code: exitPartly}
	}
	return err
}

// refuseOtherStore returns an error if the cluster does not use the store that --to names.
func refuseOtherStore(t *target, to string) error {
	if slices.Contains(t.cluster.Stores, to) {
		return nil
	}
	what := fmt.Sprintf("--to %s: there is no such store", to)
	switch {
	case to == "":
		what = "--to is missing: the store to copy to"
	case t.cfg.Stores[to] != nil:
		what = fmt.Sprintf("--to %s: the cluster does not use this store: add it to clusters.%s.stores", to,
			t.cluster.Name)
	}
	return usage("%s; cluster %s has %s", what, t.cluster.Name, strings.Join(t.cluster.Stores, ", "))
}

// copyEach copies backups to a store, and returns the ids of those that were copied. It continues after errors.
func copyEach(ctx context.Context, a *app, repo *repository.Repository, backups []catalog.Snapshot,
	to string) ([]string, error) {
	copied := []string{}
	var failed []error
	for _, s := range backups {
		a.reporter.Start(s.ID, s.StoredBytes)
		err := repo.Copy(ctx, s, to, func(n int64) { a.reporter.Advance(s.ID, n) })
		if err == nil {
			a.reporter.Done(s.ID, "copied to "+to)
			copied = append(copied, s.ID)
			continue
		}
		a.reporter.Done(s.ID, "not copied")
		failed = append(failed, fmt.Errorf("copy %s to %s: %w", s.ID, to, err))
		if ctx.Err() != nil {
			break
		}
	}
	return copied, errors.Join(failed...)
}
