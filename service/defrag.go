package service

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

const defragRecords = "defrag"

// defrag also records a run that had nothing to do, so that a restart or another replica does not repeat it.
func (c clusterWork) defrag(ctx context.Context, log *slog.Logger, id string) (CaptureReport, error) {
	repo := c.Repository.Logging(log)
	run := catalog.Run{ID: id, Kind: defragRecords, Outcome: string(ok), Cluster: c.Config.Name,
		Host: c.program.Host, User: c.program.User, Version: c.program.Version, Started: time.Now().UTC()}
	report, err := c.Defrag(ctx, log, repo)
	for _, warning := range report.Warnings {
		log.Warn(warning)
	}
	if err != nil {
		outcome, _ := classify(err)
		run.Outcome, run.Error = string(outcome), err.Error()
	} else if !report.IsWorthwhile() {
		log.Info("a defragmentation would free too little")
	}
	run.Ended, run.Snapshot = time.Now().UTC(), report.Backup
	return CaptureReport{}, errors.Join(err, repo.Record(ctx, run))
}
