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
func (cw clusterWork) defrag(ctx context.Context, log *slog.Logger, id string) (JobReport, error) {
	repo := cw.Repository.Logging(log)
	run := catalog.Run{ID: id, Kind: defragRecords, Outcome: string(ok), Cluster: cw.Config.Name,
		Host: cw.program.Host, User: cw.program.User, Version: cw.program.Version, Started: time.Now().UTC()}
	report, err := cw.Defrag(ctx, log, repo)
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
	return JobReport{}, errors.Join(err, repo.Record(ctx, run))
}
