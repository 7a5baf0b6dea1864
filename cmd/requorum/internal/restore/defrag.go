package restore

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
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/repair/defrag"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

type defragFlags struct{ compact, plan, yes, acceptRisk bool }

func NewDefragCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{IsWriter: true}
	var f defragFlags
	cmd := &cobra.Command{
		Use:        "defrag [CLUSTER]",
		SuggestFor: []string{"compact", "defragment"},
		Short:      "Free space in the databases, and end a NOSPACE alarm",
		Long: `Checks disk space and the version of etcd, takes a backup, and defragments one member at a time. The
leader hands over first. With fewer than three healthy members, clients pause, so it asks.

--compact first removes the history that the backup has, but never that of an open mass deletion. After an
interruption, repeat the command.`,
		Args: cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := strings.Join(args, "")
			t, err := env.TargetOr(&from, name)
			if err != nil {
				return err
			}
			t.DetectCapture(cmd.Context())
			report, err := runDefrag(cmd.Context(), t, f)
			return showDefrag(t.App, report, err)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.compact, "compact", false, "first compact the history, and end a NOSPACE alarm afterwards")
	cli.AddPlan(cmd, &f.plan, "show what would be done and change nothing")
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask before a pause; overrides no refusal")
	flags.BoolVar(&f.acceptRisk, "accept-risk", false, "accept a known defect of etcd, or --compact with an empty store")
	from.AddCluster(cmd)
	return cmd
}

// runDefrag shows the plan and the steps. The caller shows the result.
func runDefrag(ctx context.Context, t *wiring.Target, f defragFlags) (defrag.Report, error) {
	repo, err := t.Repository(ctx)
	if err != nil {
		return defrag.Report{}, err
	}
	client, err := t.Dial()
	if err != nil {
		return defrag.Report{}, err
	}
	defer client.Close()
	o := defragOptions(t, client, repo, cluster.BarsOnly{Reporter: t.Reporter})
	o.Compact, o.AcceptRisk = f.compact, f.acceptRisk
	if f.compact {
		o.UsedStores, err = findUsedStores(ctx, t, repo)
		if err != nil {
			return defrag.Report{}, err
		}
	}
	o.Confirm = func(ctx context.Context, plan defrag.Report) (bool, error) { return confirmDefrag(ctx, t, plan, f) }
	o.Done = func(step string) { t.PrintNote("  ok  %s", step) }
	return defrag.Run(ctx, o)
}

// findUsedStores returns the stores that have backups of the cluster. It fails if no store answers.
func findUsedStores(ctx context.Context, t *wiring.Target, repo *repository.Repository) ([]string, error) {
	if config.IsWrittenForRepair(t.Config.File) { // repair has created the store itself
		return repo.Stores(), nil
	}

	h := history.Load(ctx, repo)
	stores := history.HoldingsOf(repo.Stores(), h.Snaps, h.SnapsErr)
	if len(stores.Names(history.StoreUnreachable)) == len(stores) {
		return nil, fmt.Errorf("nothing was changed, because no backup can be stored: %w", h.SnapsErr)
	}
	return stores.Used(), nil
}

func confirmDefrag(ctx context.Context, t *wiring.Target, plan defrag.Report, f defragFlags) (bool, error) {
	switch {
	case f.plan && t.JSON():
		return false, nil
	case f.plan:
		_, err := fmt.Fprint(t.Prose(t.Out), plan.DescribePlan())
		return false, err
	case f.yes || !plan.Pauses:
		t.PrintNote("%s", plan.DescribePlan())
		return true, nil
	}
	fmt.Fprint(t.Prose(t.Err), plan.DescribePlan())
	if !cli.IsTerminal(t.In) {
		return false, message.Usage("there is no terminal to ask on: give --yes to accept the pause")
	}
	if confirmed, err := t.AskName(ctx); err != nil || !confirmed {
		return false, errors.Join(err, errors.New("not confirmed: nothing was changed"))
	}
	return true, nil
}

func showDefrag(a *cli.App, report defrag.Report, err error) error {
	hasResult := err == nil || errors.Is(err, defrag.ErrPartly)
	switch {
	case hasResult && a.JSON():
		return a.PrintResult(report, err)
	case err == nil && report.Backup != "":
		fmt.Fprintf(a.Out, "%s is defragmented: %s freed on %s.\n", report.Cluster, catalog.Size(report.Freed()),
			catalog.Count(len(report.Members), "member"))
	}
	return err
}

// DefragScheduled is the work of schedules.defrag.
func DefragScheduled(ctx context.Context, t *wiring.Target, log *slog.Logger,
	repo *repository.Repository) (defrag.Report, error) {
	own, logOut := t.WithOwnLogins(log)
	defer logOut()
	client, err := own.Dial()
	if err != nil {
		return defrag.Report{}, err
	}
	defer client.Close()
	o := defragOptions(own, client, repo, &progress.StageLog{Log: log})
	o.Done = func(step string) { log.Info(step) }
	return defrag.RunScheduled(ctx, o)
}

func defragOptions(t *wiring.Target, client *etcd.Client, repo *repository.Repository,
	progress backup.Progress) defrag.Options {
	return defrag.Options{
		Cluster: t.Settings.Name, Client: client, Quota: int64(t.Settings.Thresholds.Quota), Log: t.Log(),
		FreeBytes: func(ctx context.Context, name string) (int64, error) { return freeBytes(ctx, t, name) },
		Backup: func(ctx context.Context) (catalog.Manifest, []string, error) {
			result, err := t.Take(ctx, repo, cluster.TakeFlags{Prove: true, Held: true}, progress)
			if errors.Is(err, backup.ErrPartial) { // one store is enough
				t.Log().Warn(err.Error())
				err = nil
			}
			return result.Manifest, result.Stores, err
		},
		Limit: func(ctx context.Context, m catalog.Manifest) (defrag.Limit, error) {
			finder, err := t.FinderIn(ctx, repo)
			if err != nil {
				return defrag.Limit{}, err
			}
			defer finder.Close()
			return defrag.FindLimit(ctx, finder, repo, m, time.Duration(t.Settings.Capture))
		},
	}
}

// freeBytes asks the host of a member for the free space beside its data dir.
func freeBytes(ctx context.Context, t *wiring.Target, name string) (int64, error) {
	i := slices.IndexFunc(t.Settings.Members, func(m config.Member) bool { return m.Name == name })
	if i < 0 || t.Settings.Members[i].ServiceProperties().SharesOnlyVolume {
		return 0, errors.New("the configuration names no host for it")
	}
	host, err := t.Host(t.Settings.Members[i], nil)
	if err != nil {
		return 0, err
	}
	state, err := host.Inspect(ctx, hostapi.InspectRequest{Member: t.Settings.Members[i].Restored(), Deep: true})
	if err == nil && (!state.Exists || state.Device == "") {
		err = fmt.Errorf("its data dir %s cannot be read", state.DataDir)
	}
	return state.FreeBytes, err
}
