package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/repository"
)

// drillFailure describes for a person why a drill failed.
type drillFailure struct {
	text string
	err  error
}

func (e drillFailure) Error() string { return e.text }
func (e drillFailure) Unwrap() error { return e.err }

// drillWork returns the work of a scheduled drill.
func drillWork(c *cluster.Cluster) Work {
	return func(ctx context.Context, log *slog.Logger, run string) (JobReport, error) {
		own := c.WithLog(log)
		report, err := own.Drill(ctx, cluster.DrillRequest{ScheduledRun: run,
			Checks: check.ForDrill{Cluster: own, IsScheduled: true}, Progress: &progress.StageLog{Log: log}})
		if report.Ended.IsZero() { // refused or interrupted
			return JobReport{}, err
		}
		verdict := "has passed"
		if report.Failure != nil {
			verdict = "has not passed"
		}
		log.Info(fmt.Sprintf("the test restore %s (report: requorum drills show %s)", verdict, report.ID),
			"outcome", string(report.Outcome), "source", report.Source.ID, "report", report.Report,
			"rpo_seconds", roundSeconds(report.RPOSeconds), "rto_seconds", roundSeconds(report.RTOSeconds))
		if f := report.Failure; f != nil && report.Outcome == drills.Missed {
			text := fmt.Sprintf("%s (drill %s, which proved the restore); try: %s", f.Found, report.ID, f.Try)
			return JobReport{}, drillFailure{text, err}
		} else if f != nil {
			text := fmt.Sprintf("drill %s failed at step %q: expected: %s; found: %s; try: %s",
				report.ID, message.StepTitle(f.Step), f.Expected, f.Found, f.Try)
			return JobReport{}, drillFailure{text, err}
		}
		if errors.Is(err, repository.ErrNoStore) {
			return JobReport{}, fmt.Errorf("drill %s proved a restore, but no store has the report: %w",
				report.ID, err)
		}
		if err != nil {
			log.Warn("the stores that lack the report of the drill get it with the next copies of backups",
				"error", err)
		}
		seconds := func(s float64) time.Duration {
			return timeout.Seconds(s).Round(100 * time.Millisecond)
		}
		return JobReport{News: fmt.Sprintf(
			"drill %s proved that backup %s of %s restores: RTO %s in a sandbox, RPO %s; %s; its report is %s; "+
				"see: requorum drills %s",
			report.ID, report.Source.ID, report.Source.Time.UTC().Format("2006-01-02 15:04 MST"),
			seconds(report.RTOSeconds), seconds(report.RPOSeconds), report.Readiness.Summary(), report.Report,
			c.Settings.Name)}, nil
	}
}

// lastDrillOf returns a function that finds the last successful drill. It is nil if the configuration expects no
// drills.
func lastDrillOf(c *cluster.Cluster, repo *repository.Repository) func(context.Context) (*LastDrill, error) {
	if len(c.Settings.Schedules.Drill) == 0 && c.Settings.Objectives.DrillAge == 0 {
		return nil
	}
	memory := new(drills.Memory)
	return func(ctx context.Context) (*LastDrill, error) {
		last, err := memory.Last(ctx, repo)
		if last == nil {
			return nil, err
		}
		return &LastDrill{Time: last.Started, RPO: timeout.Seconds(last.RPOSeconds),
			RTO: timeout.Seconds(last.RTOSeconds)}, nil
	}
}

// roundSeconds rounds to whole milliseconds.
func roundSeconds(seconds float64) float64 { return math.Round(seconds*1000) / 1000 }
