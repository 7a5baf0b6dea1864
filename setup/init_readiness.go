package setup

import (
	"context"
	"errors"
	"fmt"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
)

var errNotReady = errors.New("backups are taken, but a restore would not work as it should; config check shows why")

// DailyCheck is what [Init] has done about the timer that checks whether a restore would work.
type DailyCheck struct {
	WasTried   bool
	IsEnabled  bool
	IsComplete bool // it is enabled, and no later step has failed
	// LacksObjective means that the operator must add the objective [TimerAge], because init has not written the file.
	LacksObjective bool
}

// setUpReadiness checks whether a restore would work, and enables the daily check if the operator agrees. It returns
// what has failed.
func (r *initRun) setUpReadiness(ctx context.Context) error {
	c, err := r.open()
	if err != nil {
		return err
	}
	result := &r.result
	result.CanDecrypt = len(c.Settings.Recipients) == 0 || c.Settings.IdentityFile != ""

	if !result.HasMembers && r.DailyCheck {
		return errors.New("the daily check is not enabled, because it tries the members, and the configuration has none")
	}
	if !result.HasMembers {
		if check.TargetOf(c).HasV2Keys(ctx) { // with members, the readiness has it
			r.note("warning: %s: %s", check.V2Problem, check.V2Advice)
		}
		return nil
	}

	wasEnabled := ServiceFor(r.File) != nil && isTimerEnabled(ctx)
	isWanted := r.DailyCheck || wasEnabled
	if !isWanted && result.Backup.IsByService && r.IsInteractive {
		if isWanted, err = r.ask.Confirm(ctx, EnableDailyCheck); err != nil {
			return err
		}
	}

	var trial, notReady error
	if isWanted { // first, so that the stored result is the one of this shell
		r.narrate("trying the daily check")
		trial, result.DailyCheck.WasTried = tryDailyCheck(ctx), true
	}
	result.IsReady = areReady(checkReadiness(ctx, r.session, c.Config, nil, r.display))
	if !result.IsReady {
		notReady = errNotReady
	}
	if !isWanted {
		return notReady
	}

	// A check that finds what this shell finds does its job.
	agreesWithShell := errors.Is(trial, ErrTimerFindsProblems) && !result.IsReady
	if trial != nil && !agreesWithShell {
		return errors.Join(notReady, fmt.Errorf("the daily check is not set up, because %w\nIt has neither the SSH "+
			"agent nor the variables of this shell, so it needs a key without a passphrase. Its log: journalctl -u "+
			"requorum-readiness", trial))
	}

	if err := result.DailyCheck.enable(ctx, c); err != nil {
		return errors.Join(notReady, fmt.Errorf("the daily check is not set up: %w", err))
	}
	result.DailyCheck.IsComplete, result.HasChanged = true, result.HasChanged || !wasEnabled
	return notReady
}

// enable enables the timer, and gives the cluster the objective by which check and serve notice that it has stopped.
func (d *DailyCheck) enable(ctx context.Context, c *cluster.Cluster) error {
	if err := enableTimer(ctx, c.Config); err != nil {
		return err
	}
	d.IsEnabled = true

	switch {
	case c.Settings.Objectives.ReadinessAge > 0:
		return nil
	case isFromInit(c.Config.File):
		return addTimerObjective(ctx, c.Config, c.Settings)
	}
	d.LacksObjective = true
	return nil
}
