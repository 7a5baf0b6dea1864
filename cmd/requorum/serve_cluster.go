package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/check"
	"github.com/requorum/requorum/internal/cluster"
	"github.com/requorum/requorum/internal/config"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/health"
	"github.com/requorum/requorum/internal/problem"
	"github.com/requorum/requorum/internal/seal"
	"github.com/requorum/requorum/internal/service"
	"github.com/requorum/requorum/internal/unproven"
	"github.com/requorum/requorum/schedules"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// serviceClusters returns the clusters of a configuration for the service. They share the open stores.
func (a *app) serviceClusters(ctx context.Context, cfg *config.Config, events *serveEvents) ([]service.Cluster, error) {
	stores := map[string]storage.Store{}
	for name, st := range cfg.Stores {
		s, err := openStore(ctx, st)
		if err != nil {
			return nil, err
		}
		stores[name] = events.store(name, s)
	}
	var all []service.Cluster
	for _, cl := range cfg.Sorted() {
		t := &target{app: a, cfg: cfg, cluster: cl, stores: stores}
		c, err := t.serviceCluster(ctx, events)
		if err != nil {
			return nil, fmt.Errorf("cluster %s: %w", cl.Name, err)
		}
		all = append(all, c)
	}
	return all, nil
}

// serviceCluster returns the cluster for the service, with the functions that do its work.
func (t *target) serviceCluster(ctx context.Context, events *serveEvents) (service.Cluster, error) {
	repo, err := t.withLog(t.log().With("cluster", t.cluster.Name)).repository(ctx)
	if err != nil {
		return service.Cluster{}, err
	}
	jobs, err := t.jobs(repo, events)
	if err != nil {
		return service.Cluster{}, err
	}
	settings, err := t.settingsHash()
	if err != nil {
		return service.Cluster{}, err
	}
	return service.Cluster{
		Drilled: t.lastDrill(repo),
		RPO:     time.Duration(t.cluster.Objectives.RPO),
		Name:    t.cluster.Name, Settings: settings, Repository: repo, Jobs: jobs,
		Jitter: time.Duration(t.cluster.Schedules.Jitter), Deadline: time.Duration(t.cluster.Schedules.Deadline),
		Interval: time.Duration(t.cfg.Serve.Watch),
		// One observation sends each request to all members at once, but asks one after the other for the member list.
		// A member that hangs costs the whole timeout, and some seconds to find out why.
		Patience: time.Duration(len(t.cluster.Endpoints)+3) * (time.Duration(t.cluster.Snapshot.DialTimeout) +
			3*time.Second),
		Watch: func() (service.Watcher, func(), error) { return t.watchWithLeaders(repo, events) },
		Judge: func(now time.Time, s service.Stored) []problem.Problem {
			found := health.Stored{Snapshots: s.Backups, SnapshotsErr: s.Err, Complete: s.Complete, Holds: s.Holds,
				HoldsErr: s.HoldsErr, Verdicts: unproven.Verdicts(s.Restores, s.Backups), VerdictsErr: s.RestoresErr}
			if found.LastDrillErr = s.DrillErr; s.Drill != nil {
				found.LastDrill = s.Drill.Time
			}
			all := serviceProblems(found.Judge(t.cluster.Name, now, t.objectives()))
			// The service itself reports the stores that do not answer, once for all clusters.
			if len(repository.StoreErrors(errors.Join(s.Err, s.HoldsErr))) > 0 {
				all = slices.DeleteFunc(all, func(p problem.Problem) bool { return p.Name == service.Stores })
			}
			return all
		},
		Unproven: func(r catalog.Run) bool { return unproven.Of(r, nil, nil) != "" },
		List: func(ctx context.Context) (any, error) {
			snaps, err := repo.Marked(ctx)
			if err != nil && len(snaps) == 0 {
				return nil, err
			}
			return backupRows(t.cluster.Name, snaps), nil
		},
		Schedules: func(ctx context.Context, next int) (any, error) { return t.upcoming(ctx, repo, time.Now(), next) },
		Check:     func(ctx context.Context) (any, error) { return check.Run(ctx, t.checkTarget(), 0) },
	}, nil
}

// settingsHash returns a hash that changes with any setting of the cluster, and with the secrets that stores read from
// files when they are opened.
func (t *target) settingsHash() (string, error) {
	h := sha256.New()
	add := func(v any) error {
		text, err := json.Marshal(v)
		h.Write(text)
		return err
	}
	err := errors.Join(add(t.cluster), add(t.cfg.SpoolDir), add(t.cfg.AllowTmpfsSpool), add(t.cfg.Serve.Watch))
	_, _ = io.WriteString(h, t.cluster.Password.Reveal())
	for _, name := range t.cluster.Stores {
		st := t.cfg.Stores[name]
		secrets, secretErr := st.Secrets()
		err = errors.Join(err, add(st), secretErr)
		_, _ = io.WriteString(h, strings.Join(secrets, "\n"))
	}
	return hex.EncodeToString(h.Sum(nil)), err
}

// jobs returns the scheduled jobs and the jobs that follow others: retention after each backup, if it is configured,
// and copies, if the cluster has several stores.
func (t *target) jobs(repo *repository.Repository, events *serveEvents) (map[service.Kind]service.Job, error) {
	set, err := t.schedules()
	if err != nil {
		return nil, err
	}
	when := map[service.Kind]schedules.Schedule{}
	for _, s := range set {
		when[s.kind] = s.Schedule
	}
	jobs := map[service.Kind]service.Job{
		service.Snapshot: {Schedule: when[service.Snapshot], Record: "backup", Work: t.snapshotWork(repo, events)},
	}
	if !when[service.Verify].IsZero() {
		jobs[service.Verify] = service.Job{Schedule: when[service.Verify], Record: "verify", Work: t.verifyWork(repo)}
	}
	if !when[service.Drill].IsZero() {
		jobs[service.Drill] = service.Job{Schedule: when[service.Drill], Record: drills.RecordKind, Work: t.drillWork()}
	}
	_, retained := t.policy()
	if retained || !when[service.Expire].IsZero() {
		job := service.Job{Schedule: when[service.Expire], Record: "expire", Work: t.expireWork(repo, events)}
		if retained {
			job.After = service.Snapshot
		}
		jobs[service.Expire] = job
	}
	if len(t.cluster.Stores) > 1 {
		job := service.Job{After: service.Snapshot, Work: t.copyWork(repo)}
		if retained {
			job.After = service.Expire
		}
		jobs[service.Copy] = job
	}
	return jobs, nil
}

// snapshotWork returns the work of taking a backup.
func (t *target) snapshotWork(repo *repository.Repository, events *serveEvents) service.Work {
	moments := func(clusterID string) catalog.Moments { return events.moments.of(t.cluster.Name, clusterID) }
	return func(ctx context.Context, log *slog.Logger, run string) (service.Report, error) {
		result, err := t.withLog(log).take(ctx, repo.Logging(log), takeFlags{held: true, id: run, moments: moments},
			&stageLog{log: log})
		return service.Report{Backup: result.ID, Time: result.Time, Bytes: result.Data.Bytes,
			StoredBytes: result.Data.StoredBytes, Keys: result.Keys,
			Seconds: result.Seconds, Alerts: result.Alerts}, err
	}
}

// expireWork returns the work of retention.
func (t *target) expireWork(repo *repository.Repository, events *serveEvents) service.Work {
	return func(ctx context.Context, log *slog.Logger, run string) (service.Report, error) {
		policy, _ := t.policy()
		o := t.expireOptions(repo.Logging(log))
		o.ID, o.Log = run, log
		result, err := backup.Expire(ctx, policy, false, o)
		if errors.Is(err, backup.ErrUnusual) {
			err = fmt.Errorf("%w; if that is right: requorum expire %s --accept-unusual", err, t.cluster.Name)
		}
		for _, v := range result.Verdicts {
			switch {
			case v.Deleted:
				log.Info("a backup is expired", "store", v.Store, "backup", v.Snapshot.ID, "time", v.Snapshot.Time,
					"why", v.Reasons)
			case v.Locked:
				log.Info("a backup should be expired and is locked", "store", v.Store, "backup", v.Snapshot.ID)
			}
		}
		for _, r := range result.Records {
			if r.Err != nil {
				log.Warn("old records could not be removed", "store", r.Store, "removed", len(r.Removed), "of",
					len(r.Runs),
					"error", r.Err)
				continue
			}
			log.Info("old records are removed", "store", r.Store, "records", len(r.Removed))
		}
		events.expired(t.cluster.Name, result)
		return service.Report{}, err
	}
}

// copyWork returns the work of making the copies that stores lack.
func (t *target) copyWork(repo *repository.Repository) service.Work {
	return func(ctx context.Context, log *slog.Logger, _ string) (service.Report, error) {
		policy, _ := t.policy()
		copied, err := backup.MakeUp(ctx, policy, repo.Logging(log), time.Now(), &stageLog{log: log})
		if copied > 0 {
			log.Info("copies that stores lacked are made", "copies", copied)
		}
		return service.Report{}, err
	}
}

// verifyWork returns the work of verifying the backups that selectToVerify returns.
func (t *target) verifyWork(repo *repository.Repository) service.Work {
	return func(ctx context.Context, log *slog.Logger, _ string) (service.Report, error) {
		repo := repo.Logging(log)
		snaps, err := repo.Snapshots(ctx)
		if err != nil && len(snaps) == 0 {
			return service.Report{}, err
		}
		var errs []error
		for _, snap := range selectToVerify(snaps, t.cluster.Schedules.VerifyCount) {
			scope := backup.ScopeFull
			if snap.Encrypted && t.cluster.IdentityFile == "" {
				scope = backup.ScopeStored
			}
			own := log.With("backup", snap.ID)
			result, err := backup.Verify(ctx, snap, backup.VerifyOptions{Repository: repo, Spool: t.spool(),
				Scope:   scope,
				Version: version, Host: hostname(), User: username(),
				Progress: &stageLog{log: own}, Log: log})
			switch {
			case err == nil:
				own.Info("the backup is verified", "scope", string(result.Scope))
			case errors.Is(err, backup.ErrGone): // by retention
				continue
			}
			errs = append(errs, err)
			if ctx.Err() != nil {
				break
			}
		}
		if failed := errors.Join(errs...); failed != nil || err == nil {
			return service.Report{}, errors.Join(failed, err)
		}
		return service.Report{}, fmt.Errorf("%w: what could be read is verified: %w", backup.ErrPartial, err)
	}
}

// selectToVerify returns at most count backups: the newest, then those without a verdict, the newest first, then those
// with the oldest verdicts.
func selectToVerify(snaps []catalog.Snapshot, count int) []catalog.Snapshot {
	snaps = slices.Clone(snaps)
	verdict := func(s catalog.Snapshot) time.Time {
		if s.FailedAt.After(s.VerifiedAt) {
			return s.FailedAt
		}
		return s.VerifiedAt
	}
	slices.SortStableFunc(snaps, func(a, b catalog.Snapshot) int { return b.Time.Compare(a.Time) })
	if len(snaps) > 1 {
		slices.SortStableFunc(snaps[1:],
			func(a, b catalog.Snapshot) int { return cmp.Or(verdict(a).Compare(verdict(b)), b.Time.Compare(a.Time)) })
	}
	return snaps[:min(len(snaps), count)]
}

// classify returns the outcome and the reason of a run that returned err.
func classify(err error) (service.Outcome, service.Reason) {
	var check *dbfile.CheckError
	var unusable *cluster.Unusable
	var store *storage.Error
	var inStore *repository.StoreError
	outcome := service.Failed
	if errors.Is(err, backup.ErrPartial) || errors.Is(err, drills.ErrObjective) {
		outcome = service.Partly
	}
	switch {
	case errors.Is(err, backup.ErrHeld):
		return service.Skipped, service.Held
	case errors.Is(err, backup.ErrUnusual):
		return outcome, service.Unusual
	case errors.Is(err, seal.ErrCannotDecrypt):
		return outcome, service.Decryption
	case errors.Is(err, backup.ErrVerify), errors.Is(err, seal.ErrDamaged), errors.As(err, &check):
		return outcome, service.Verification
	case errors.Is(err, storage.ErrDenied), errors.Is(err, storage.ErrNoCredentials),
		errors.Is(err, storage.ErrAccessKey), errors.Is(err, storage.ErrSecretKey),
		errors.Is(err, storage.ErrExpired), errors.Is(err, cluster.ErrAuth), errors.Is(err, cluster.ErrNeedsRoot):
		return outcome, service.Denied
	case errors.As(err, &unusable), errors.Is(err, cluster.ErrUnreachable), errors.Is(err, cluster.ErrNoLeader),
		errors.Is(err, cluster.ErrStalled), errors.Is(err, cluster.ErrTLS):
		return outcome, service.Unreachable
	case errors.As(err, &store), errors.As(err, &inStore), errors.Is(err, repository.ErrNoStore):
		return outcome, service.StoreFailed
	}
	return outcome, service.Other
}

// stageLog logs the stages of a scheduled run.
type stageLog struct {
	log *slog.Logger

	mu    sync.Mutex
	began map[string]time.Time
}

func (s *stageLog) Start(stage string, _ int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.began == nil {
		s.began = map[string]time.Time{}
	}
	s.began[stage] = time.Now()
	s.log.Debug("stage starts", "stage", stage)
}

func (*stageLog) Advance(string, int64) {}

func (s *stageLog) Done(stage, detail string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log.Info("stage is done", "stage", stage, "took", time.Since(s.began[stage]).Round(time.Millisecond),
		"detail", detail)
}
