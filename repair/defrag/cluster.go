package defrag

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A Request has the flags of defrag.
type Request struct {
	Plan bool // only plans, and changes nothing
	Yes  bool // accepts a pause of the clients

	Compact    bool // first remove the history that a backup has, and end a NOSPACE alarm afterwards
	AcceptRisk bool // of the defects of old versions of etcd, and of a store without backups
}

// An Operator sees a plan without refusals. One of the methods is called, once.
type Operator interface {
	// ShowPlan shows a plan that needs no answer.
	ShowPlan(Report) error
	// ConfirmPause shows a plan that pauses the clients, and returns an error unless the user accepts that.
	ConfirmPause(context.Context, Report) error
}

// Run plans, takes a backup, and defragments one member at a time. It stops at the first failure. The report is valid
// also with an error.
func Run(ctx context.Context, c *cluster.Cluster, r Request, op Operator) (Report, error) {
	c.DetectCapture(ctx)
	repo, err := c.Repository(ctx)
	if err != nil {
		return Report{}, err
	}
	client, err := c.Dial()
	if err != nil {
		return Report{}, err
	}
	defer client.Close()

	o := newOptions(c, client, repo, cluster.BarsOnly{Reporter: c.Reporter()})
	o.Compact, o.AcceptRisk = r.Compact, r.AcceptRisk
	if r.Compact {
		if o.UsedStores, err = findUsedStores(ctx, c, repo); err != nil {
			return Report{}, err
		}
	}
	o.Done = func(step string) { c.Note("  ok  %s", step) }
	o.Confirm = func(ctx context.Context, plan Report) (bool, error) {
		if plan.Pauses && !r.Plan && !r.Yes {
			return true, op.ConfirmPause(ctx, plan)
		}
		return !r.Plan, op.ShowPlan(plan)
	}
	return defragmentAll(ctx, o)
}

// RunScheduled is [Run] without a user. It does nothing, and asks no host, unless [Report.IsWorthwhile].
func RunScheduled(ctx context.Context, c *cluster.Cluster, log *slog.Logger, repo *repository.Repository) (Report,
	error) {
	own, logOut := c.WithOwnLogins(log)
	defer logOut()
	client, err := own.Dial()
	if err != nil {
		return Report{}, err
	}
	defer client.Close()

	o := newOptions(own, client, repo, &progress.StageLog{Log: log})
	o.Done = func(step string) { log.Info(step) }
	return defragmentIfWorthwhile(ctx, o)
}

// findUsedStores returns the stores that have backups of the cluster. It fails if no store answers.
func findUsedStores(ctx context.Context, c *cluster.Cluster, repo *repository.Repository) ([]string, error) {
	if config.IsWrittenForRepair(c.Config.File) { // repair has created the store itself
		return repo.Stores(), nil
	}

	h := history.Load(ctx, repo)
	stores := history.HoldingsOf(repo.Stores(), h.Snaps, h.SnapsErr)
	if len(stores.Names(history.StoreUnreachable)) == len(stores) {
		return nil, fmt.Errorf("nothing was changed, because no backup can be stored: %w", h.SnapsErr)
	}
	return stores.Used(), nil
}

func newOptions(c *cluster.Cluster, client *etcd.Client, repo *repository.Repository,
	stages backup.Progress) options {
	return options{
		Cluster: c.Settings.Name, Client: client, Quota: int64(c.Settings.Thresholds.Quota), Log: c.Log(),
		FreeBytes: func(ctx context.Context, name string) (int64, error) { return freeBytes(ctx, c, name) },
		Backup: func(ctx context.Context) (catalog.Manifest, []string, error) {
			result, err := c.Take(ctx, repo, cluster.BackupRequest{Prove: true, Held: true}, stages)
			if errors.Is(err, backup.ErrPartial) { // one store is enough
				c.Log().Warn(err.Error())
				err = nil
			}
			return result.Manifest, result.Stores, err
		},
		Limit: func(ctx context.Context, m catalog.Manifest) (Limit, error) {
			finder, err := c.FinderIn(ctx, repo)
			if err != nil {
				return Limit{}, err
			}
			defer finder.Close()
			return FindLimit(ctx, finder, repo, m, time.Duration(c.Settings.Capture))
		},
	}
}

// freeBytes asks the host of a member for the free space beside its data dir.
func freeBytes(ctx context.Context, c *cluster.Cluster, name string) (int64, error) {
	i := slices.IndexFunc(c.Settings.Members, func(m config.Member) bool { return m.Name == name })
	if i < 0 || c.Settings.Members[i].ServiceProperties().SharesOnlyVolume {
		return 0, errors.New("the configuration names no host for it")
	}
	host, err := c.Host(c.Settings.Members[i], nil)
	if err != nil {
		return 0, err
	}
	state, err := host.Inspect(ctx, hostapi.InspectRequest{Member: c.Settings.Members[i].Restored(), Deep: true})
	if err == nil && (!state.Exists || state.Device == "") {
		err = fmt.Errorf("its data dir %s cannot be read", state.DataDir)
	}
	return state.FreeBytes, err
}
