package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/upkeep/defrag"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

type defragFlags struct{ compact, plan, yes, acceptRisk bool }

func newDefragCommand(env *Env) *cobra.Command {
	var f defragFlags
	cmd := &cobra.Command{
		Use:        "defrag CLUSTER",
		SuggestFor: []string{"compact", "defragment"},
		Short:      "Free space in the databases, and end a NOSPACE alarm",
		Long: `Checks disk space and the version of etcd, takes a proven backup, and defragments one member at a time. The
leader hands over first. With fewer than three healthy members, clients pause, so it asks.

--compact first removes the history that the backup has, but never that of an open mass deletion. After an
interruption, repeat the command.`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := env.target(strings.Join(args, ""))
			if err != nil {
				return err
			}
			report, err := runDefrag(cmd.Context(), t, f)
			return showDefrag(t.app, report, err)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.compact, "compact", false, "first compact the history, and end a NOSPACE alarm afterwards")
	flags.BoolVar(&f.plan, "plan", false, "show what would be done and change nothing")
	flags.BoolVar(&f.plan, "dry-run", false, "the same as --plan")
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask before a pause; overrides no refusal")
	flags.BoolVar(&f.acceptRisk, "accept-risk", false, "defragment a version of etcd that has a known defect in this")
	return cmd
}

// runDefrag shows the plan and the steps. The caller shows the result.
func runDefrag(ctx context.Context, t *target, f defragFlags) (defrag.Report, error) {
	repo, err := t.repository(ctx)
	if err != nil {
		return defrag.Report{}, err
	}
	client, err := t.dial()
	if err != nil {
		return defrag.Report{}, err
	}
	defer client.Close()
	o := defragOptions(t, client, repo, barsOnly{Reporter: t.reporter})
	o.Compact, o.AcceptRisk = f.compact, f.acceptRisk
	o.Confirm = func(ctx context.Context, plan defrag.Report) (bool, error) { return confirmDefrag(ctx, t, plan, f) }
	o.Done = func(step string) { t.printNote("  ok  %s", step) }
	return defrag.Run(ctx, o)
}

func confirmDefrag(ctx context.Context, t *target, plan defrag.Report, f defragFlags) (bool, error) {
	switch {
	case f.plan && t.json():
		return false, nil
	case f.plan:
		_, err := fmt.Fprint(t.prose(t.out), plan.DescribePlan())
		return false, err
	case f.yes || !plan.Pauses:
		t.printNote("%s", plan.DescribePlan())
		return true, nil
	}
	fmt.Fprint(t.prose(t.err), plan.DescribePlan())
	if !isTerminal(t.in) {
		return false, usage("there is no terminal to ask on: give --yes to accept the pause")
	}
	if confirmed, err := t.askName(ctx); err != nil || !confirmed {
		return false, errors.Join(err, errors.New("not confirmed: nothing was changed"))
	}
	return true, nil
}

func showDefrag(a *app, report defrag.Report, err error) error {
	hasResult := err == nil || errors.Is(err, defrag.ErrPartly)
	switch {
	case hasResult && a.json():
		return a.printResult(report, err)
	case err == nil && report.Backup != "":
		fmt.Fprintf(a.out, "%s is defragmented: %s freed on %s.\n", report.Cluster, catalog.Size(report.Freed()),
			catalog.Count(len(report.Members), "member"))
	}
	return err
}

// defragScheduled is the work of schedules.defrag.
func defragScheduled(ctx context.Context, t *target, log *slog.Logger, repo *repository.Repository) (defrag.Report,
	error) {
	own, logOut := t.withOwnLogins(log)
	defer logOut()
	client, err := own.dial()
	if err != nil {
		return defrag.Report{}, err
	}
	defer client.Close()
	o := defragOptions(own, client, repo, &stageLog{log: log})
	o.Done = func(step string) { log.Info(step) }
	return defrag.RunScheduled(ctx, o)
}

func defragOptions(t *target, client *cluster.Client, repo *repository.Repository,
	progress backup.Progress) defrag.Options {
	return defrag.Options{
		Cluster: t.cluster.Name, Client: client, Quota: int64(t.cluster.Thresholds.Quota), Log: t.log(),
		FreeBytes: func(ctx context.Context, name string) (int64, error) { return freeBytes(ctx, t, name) },
		Backup: func(ctx context.Context) (catalog.Manifest, error) {
			result, err := t.take(ctx, repo, takeFlags{prove: true, held: true}, progress)
			if errors.Is(err, backup.ErrPartial) { // one store is enough
				t.log().Warn(err.Error())
				err = nil
			}
			return result.Manifest, err
		},
		Limit: func(ctx context.Context, m catalog.Manifest) (defrag.Limit, error) {
			finder, err := t.finderIn(ctx, repo)
			if err != nil {
				return defrag.Limit{}, err
			}
			defer finder.Close()
			return defrag.FindLimit(ctx, finder, repo, m, time.Duration(t.cluster.Capture))
		},
	}
}

// freeBytes asks the host of a member for the free space beside its data dir.
func freeBytes(ctx context.Context, t *target, name string) (int64, error) {
	i := slices.IndexFunc(t.cluster.Members, func(m config.Member) bool { return m.Name == name })
	if i < 0 || t.cluster.StatefulSet != nil {
		return 0, errors.New("the configuration names no host for it")
	}
	host, err := t.host(t.cluster.Members[i], nil)
	if err != nil {
		return 0, err
	}
	state, err := host.Inspect(ctx, restore.InspectRequest{Member: t.cluster.Members[i].Restored(), Deep: true})
	if err == nil && (!state.Exists || state.Device == "") {
		err = fmt.Errorf("its data dir %s cannot be read", state.DataDir)
	}
	return state.FreeBytes, err
}
