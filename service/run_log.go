package service

import (
	"context"
	"fmt"
	"log/slog"
	"time"
)

// runNouns name the kinds of runs.
var runNouns = map[Kind]string{
	KindSnapshot: "the backup",
	KindExpire:   "the deletion of old backups",
	KindCopy:     "the copying between stores",
	KindVerify:   "the verification of backups",
	KindDrill:    "the drill",
	KindDefrag:   "the defragmentation",
}

// routineLevel returns the level for the start and the success of a run. Retention and copying mostly find nothing to
// do, and log their changes themselves.
func routineLevel(k Kind) slog.Level {
	if k == KindExpire || k == KindCopy {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

func logStart(ctx context.Context, log *slog.Logger, run jobRun) {
	text := "starting " + runNouns[run.Kind]
	switch {
	case run.extra == forCapture:
		text = "taking a backup, as the starting point for capturing changes"
	case run.extra != "":
		text = "starting an extra backup, because " + string(run.extra)
	case run.Kind == KindDrill:
		text = "starting a drill, which rehearses a restore in a temporary cluster"
	}
	log.Log(ctx, routineLevel(run.Kind), text, "due", run.Due.UTC(),
		"late", run.Started.Sub(run.Due).Round(time.Millisecond), "attempt", run.Attempt, "why", string(run.extra))
}

func logEnd(ctx context.Context, log *slog.Logger, run jobRun, r jobResult) {
	noun, took := runNouns[run.Kind], r.Ended.Sub(run.Started).Round(time.Millisecond)
	log = log.With("outcome", string(r.Outcome), "reason", string(r.Reason), "took", took)
	switch {
	case r.Outcome == skipped:
		log.Warn(noun+" is skipped", "error", r.Err)
	case r.Outcome == failed:
		log.Error(noun+" has failed", "error", r.Err)
	case r.Outcome != ok:
		log.Error(noun+" has ended with an error", "error", r.Err)
	case run.Kind == KindSnapshot && r.Backup != "":
		log.Info(fmt.Sprintf("stored backup %s (%s)", r.Backup, took), "backup", r.Backup)
	default:
		log.Log(ctx, routineLevel(run.Kind), fmt.Sprintf("%s is done (%s)", noun, took))
	}
}

// An extraReason is why a backup is taken outside the schedule. It is a clause that can follow "because".
type extraReason string

const (
	onRequest  extraReason = "it was requested"
	forCapture extraReason = "capture needs a starting point"
	forMembers extraReason = "the newest backup does not have the present members"
)
