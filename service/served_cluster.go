package service

import (
	"context"
	"log/slog"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/repair/defrag"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A servedCluster is a configured cluster with the functions that reach it and its stores. Tests simulate them.
type servedCluster struct {
	Config     *config.Cluster
	Check      check.Target // also for watching
	Repository *repository.Repository
	Spool      backup.Spool

	// Agents returns the configured agents, and those for programs that are not configured.
	Agents func() ([]agents.Configured, error)
	// Observed receives each observation of the cluster that the service accepts.
	Observed func(diagnosis.Survey)
	// Take takes a backup under the id of a run, unless a restore holds the cluster.
	Take func(ctx context.Context, log *slog.Logger, run string) (backup.Result, error)
	// Guard is asked before each backup and each expiry, and can be nil. A refusal prevents both. Any other error
	// prevents only the expiry, because one store that fails must not stop the backups to another.
	Guard func(context.Context) error
	// Expire applies the retention under the id of a run.
	Expire func(ctx context.Context, log *slog.Logger, run string) (backup.Expiry, error)
	// Verify verifies one backup, as far as the keys allow.
	Verify func(context.Context, *slog.Logger, *repository.Repository, catalog.Snapshot) (backup.Verification, error)
	// Defrag is [defrag.RunScheduled].
	Defrag func(context.Context, *slog.Logger, *repository.Repository) (defrag.Report, error)
	// Drill rehearses a restore.
	Drill Work
	// LastDrill is [clusterJobs.Drilled].
	LastDrill func(context.Context) (*LastDrill, error)
}

// newServedCluster connects the jobs of the service with the workflows that the commands run.
func newServedCluster(ctx context.Context, c *cluster.Cluster, moments *momentLog) (servedCluster, error) {
	name := c.Settings.Name
	repo, err := c.WithLog(c.Log().With("cluster", name)).Repository(ctx)
	if err != nil {
		return servedCluster{}, err
	}

	// A check can log in, which changes its session. So the jobs, which copy theirs at any time, get another one.
	checked := check.TargetOf(c)
	c = c.WithLog(c.Log())
	return servedCluster{
		Config: c.Settings, Check: checked, Repository: repo, Spool: c.Spool(),
		Defrag: func(ctx context.Context, log *slog.Logger, repo *repository.Repository) (defrag.Report, error) {
			return defrag.RunScheduled(ctx, c, log, repo)
		},
		Agents: c.AllAgents, Drill: drillWork(c), LastDrill: lastDrillOf(c, repo),
		Expire: func(ctx context.Context, log *slog.Logger, run string) (backup.Expiry, error) {
			return c.WithLog(log).ApplyRetention(ctx, repo.Logging(log), run)
		},
		Verify: func(ctx context.Context, log *slog.Logger, repo *repository.Repository, snap catalog.Snapshot) (
			backup.Verification, error) {
			return c.WithLog(log).VerifyBackup(ctx, repo, snap, &progress.StageLog{Log: log.With("backup", snap.ID)})
		},
		Observed: func(o diagnosis.Survey) { moments.observed(name, o, time.Now()) },
		Take: func(ctx context.Context, log *slog.Logger, run string) (backup.Result, error) {
			r := cluster.BackupRequest{Held: true, ID: run,
				Moments: func(clusterID string) catalog.Moments { return moments.of(name, clusterID) }}
			return c.WithLog(log).Take(ctx, repo.Logging(log), r, &progress.StageLog{Log: log})
		},
	}, nil
}
