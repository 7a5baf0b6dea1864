package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/repair/defrag"
	"github.com/requorum/requorum/schedules"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// jobs returns the scheduled jobs and the jobs that follow others: retention after each backup, if it is configured,
// and copies, if the cluster has several stores.
func (cw clusterWork) jobs() (map[Kind]job, error) {
	set, err := parseSchedules(cw.Config.Schedules)
	if err != nil {
		return nil, err
	}
	when := map[Kind]schedules.Schedule{}
	for _, s := range set {
		when[s.kind] = s.Schedule
	}
	jobs := map[Kind]job{
		KindSnapshot: {Schedule: when[KindSnapshot], Record: "backup", Work: cw.snapshot},
	}
	if !when[KindVerify].IsZero() {
		jobs[KindVerify] = job{Schedule: when[KindVerify], Record: "verify", Work: cw.verify}
	}
	if !when[KindDrill].IsZero() {
		jobs[KindDrill] = job{Schedule: when[KindDrill], Record: drills.RecordKind, Work: cw.drill}
	}
	if !when[KindDefrag].IsZero() {
		jobs[KindDefrag] = job{Schedule: when[KindDefrag], Record: defragRecords, Work: cw.defrag}
	}
	_, retained := cw.Config.Policy()
	if retained || !when[KindExpire].IsZero() {
		job := job{Schedule: when[KindExpire], Record: "expire", Work: cw.expire}
		if retained {
			job.After = KindSnapshot
		}
		jobs[KindExpire] = job
	} else if cw.Config.Capture > 0 {
		jobs[KindExpire] = job{After: KindSnapshot, Work: cw.joinChanges}
	}
	if len(cw.Config.Stores) > 1 {
		job := job{After: KindSnapshot, Work: cw.copy}
		if retained {
			job.After = KindExpire
		}
		jobs[KindCopy] = job
	}
	return jobs, nil
}

// askGuard returns the error of [servedCluster.Guard], if there is one.
func (cw clusterWork) askGuard(ctx context.Context) error {
	if cw.Guard == nil {
		return nil
	}
	return cw.Guard(ctx)
}

// snapshot takes a backup.
func (cw clusterWork) snapshot(ctx context.Context, log *slog.Logger, run string) (JobReport, error) {
	if err := cw.askGuard(ctx); errors.As(err, new(agents.Refusal)) {
		return JobReport{}, err
	}

	result, err := cw.Take(ctx, log, run)
	return JobReport{Backup: result.ID, Time: result.Time, Bytes: result.Data.Bytes,
		StoredBytes: result.Data.StoredBytes, Keys: result.Keys,
		Seconds: result.Seconds, Alerts: result.Alerts, PortableAlerts: result.PortableAlerts}, err
}

// drill rehearses a restore, which knows nothing of what the service has read.
func (cw clusterWork) drill(ctx context.Context, log *slog.Logger, run string) (JobReport, error) {
	cw.forget("")
	return cw.Drill(ctx, log, run)
}

// expire applies the retention.
func (cw clusterWork) expire(ctx context.Context, log *slog.Logger, run string) (JobReport, error) {
	if err := cw.askGuard(ctx); err != nil {
		return JobReport{}, err
	}

	result, err := cw.Expire(ctx, log, run)
	if errors.Is(err, backup.ErrUnusual) {
		err = fmt.Errorf("%w; if that is right: %s", err, message.Mention(ctx, "expire", cw.Config.Name, "--accept-unusual"))
	}
	for _, v := range result.Verdicts {
		switch {
		case v.Deleted:
			log.Info(fmt.Sprintf("deleted backup %s from store %s: %s", v.Snapshot.ID, v.Store, strings.Join(v.Reasons, ", ")),
				"store", v.Store, "backup", v.Snapshot.ID, "time", v.Snapshot.Time, "why", v.Reasons)
		case v.Locked:
			log.Info(fmt.Sprintf("cannot delete backup %s yet, because store %s has locked it", v.Snapshot.ID, v.Store),
				"store", v.Store, "backup", v.Snapshot.ID)
		}
	}
	for _, r := range result.Records {
		if r.Err != nil {
			log.Warn("old records could not be removed", "store", r.Store, "removed", len(r.Removed), "of",
				len(r.Runs),
				"error", r.Err)
			continue
		}
		log.Debug("old records are removed", "store", r.Store, "records", len(r.Removed))
	}
	cw.events.expired(cw.Config.Name, result)
	return JobReport{}, err
}

// copy makes the copies that stores lack.
func (cw clusterWork) copy(ctx context.Context, log *slog.Logger, _ string) (JobReport, error) {
	policy, _ := cw.Config.Policy()
	copied, err := backup.MakeUp(ctx, policy, cw.Repository.Logging(log), time.Now(), &progress.StageLog{Log: log})
	h := history.Load(ctx, cw.Repository)
	for _, store := range cw.Repository.Stores() {
		if err == nil {
			var objects int
			objects, err = backup.CopyChanges(ctx, cw.Repository, h, store, cw.Config.ChangesFor(), false)
			if copied += objects; errors.Is(err, storage.ErrDenied) || // capture has taken a backup for the gap
				errors.Is(err, archive.ErrMarked) { // that is an alert of its own
				err = nil
			}
		}
	}
	if copied > 0 {
		log.Info(fmt.Sprintf("copied what stores lacked (%s)", catalog.Count(copied, "item")), "copies", copied)
	}
	return JobReport{}, err
}

// verify verifies the first backups that selectToVerify returns, except old ones in an archive. Backups that no
// longer count because their manifest cannot be read are verified in addition, until they are marked as failed.
func (cw clusterWork) verify(ctx context.Context, log *slog.Logger, _ string) (JobReport, error) {
	repo := cw.Repository.Logging(log)
	h := history.Load(ctx, repo)
	snaps, err := h.Snaps, h.SnapsErr
	if err != nil && len(snaps) == 0 {
		return JobReport{}, err
	}
	var errs []error
	unreadable, _ := h.Suspect(ctx)
	unreadable = slices.DeleteFunc(unreadable, func(s catalog.Snapshot) bool {
		return s.Failed() || repo.Changes().Trust.IsArchived(ctx, s)
	})
	left := len(unreadable) + cw.Config.Schedules.VerifyCount
	for i, snap := range slices.Concat(unreadable, selectToVerify(snaps, len(snaps))) {
		if left == 0 {
			break
		}
		if i > len(unreadable) && repo.Changes().Trust.IsArchived(ctx, snap) {
			continue
		}
		left--
		cw.forget(snap.ManifestKey())
		result, err := cw.Verify(ctx, log, repo, snap)
		switch {
		case err == nil:
			log.Info("backup "+snap.ID+" is verified", "backup", snap.ID, "scope", string(result.Scope))
		case errors.Is(err, backup.ErrGone): // by retention
			continue
		}
		errs = append(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	if failed := errors.Join(errs...); failed != nil || err == nil {
		return JobReport{}, errors.Join(failed, err)
	}
	return JobReport{}, fmt.Errorf("%w: what could be read is verified: %w", backup.ErrPartial, err)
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
func classify(err error) (Outcome, failureReason) {
	var check *dbfile.CheckError
	var unusable *etcd.Unusable
	var store *storage.Error
	var inStore *repository.StoreError
	outcome := failed
	if errors.Is(err, backup.ErrPartial) || errors.Is(err, drills.ErrObjective) {
		outcome = partly
	}
	switch {
	case errors.Is(err, backup.ErrHeld):
		return skipped, held
	case errors.Is(err, defrag.ErrSkipped):
		return skipped, other
	case errors.Is(err, backup.ErrUnusual):
		return outcome, unusual
	case errors.Is(err, archive.ErrCannotDecrypt):
		return outcome, decryption
	case errors.Is(err, backup.ErrVerify), errors.Is(err, archive.ErrSealDamaged), errors.As(err, &check):
		return outcome, verification
	case errors.Is(err, storage.ErrDenied), errors.Is(err, storage.ErrNoCredentials),
		errors.Is(err, storage.ErrAccessKey), errors.Is(err, storage.ErrSecretKey),
		errors.Is(err, storage.ErrExpired), errors.Is(err, etcd.ErrAuth), errors.Is(err, etcd.ErrNeedsRoot):
		return outcome, denied
	case errors.As(err, &unusable), errors.Is(err, etcd.ErrUnreachable), errors.Is(err, etcd.ErrNoLeader),
		errors.Is(err, etcd.ErrStalled), errors.Is(err, etcd.ErrTLS):
		return outcome, unreachable
	case errors.As(err, &store), errors.As(err, &inStore), errors.Is(err, repository.ErrNoStore):
		return outcome, storeFailed
	}
	return outcome, other
}
