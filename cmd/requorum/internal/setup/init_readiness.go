package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/setup"
)

var errNotReady = errors.New("backups are taken, but a restore would not work as it should; config check shows why")

// setUpReadiness checks whether a restore would work, and enables the daily check if the user agrees. It records the
// results in end, and returns what has failed.
func setUpReadiness(ctx context.Context, env *wiring.Env, end *ending) error {
	t, err := env.Target(end.Cluster)
	if err != nil {
		return err
	}
	end.canDecrypt = canDecrypt(t.Settings)

	if !end.Restore && end.flags.dailyCheck {
		return errors.New("the daily check is not enabled, because it tries the members, and the configuration has none")
	}
	if !end.Restore {
		if check.TargetOf(t.Cluster).HasV2Keys(ctx) { // with members, the readiness has it
			env.PrintNote("warning: %s: %s", check.V2Problem, check.V2Advice)
		}
		return nil
	}

	wasEnabled := setup.ServiceFor(env.ConfigFile) != nil && setup.IsTimerEnabled(ctx)
	isWanted := end.flags.dailyCheck || wasEnabled
	if !isWanted && end.Service && cli.IsTerminal(env.In) {
		isWanted, err = askYes(ctx, env.App, "Check daily whether a restore would work? A timer then logs in on the "+
			"members as root does.")
		if err != nil {
			return err
		}
	}

	var trial, notReady error
	if isWanted { // first, so that the stored result is that of this shell
		narrate(env, "trying the daily check")
		trial, end.hasTriedTimer = setup.TryDailyCheck(ctx), true
	}
	results := checkReadiness(ctx, env, t.Config, nil, depthConnections)
	end.isReady = !slices.ContainsFunc(results, (*diagnosis.Readiness).HasFailed)
	if !end.isReady {
		notReady = errNotReady
	}
	if !isWanted {
		return notReady
	}

	// A check that finds what this shell finds does its job.
	agreesWithShell := errors.Is(trial, setup.ErrTimerFindsProblems) && !end.isReady
	if trial != nil && !agreesWithShell {
		return errors.Join(notReady, fmt.Errorf("the daily check is not set up, because %w\nIt has neither the SSH "+
			"agent nor the variables of this shell, so it needs a key without a passphrase. Its log: journalctl -u "+
			"requorum-readiness", trial))
	}

	if err := enableTimer(ctx, t); err != nil {
		return errors.Join(notReady, fmt.Errorf("the daily check is not set up: %w", err))
	}
	end.Timer, end.Changed = true, end.Changed || !wasEnabled
	return notReady
}

// enableTimer enables the daily check, and gives the cluster the objective by which check and serve notice that the
// timer has stopped. For a configuration that init has not written, it only names the objective.
func enableTimer(ctx context.Context, t *wiring.Target) error {
	if err := setup.EnableTimer(ctx, t.Config); err != nil {
		return err
	}
	if t.IsRemedy {
		t.PrintNote("  ok  the daily check is enabled")
	} else {
		t.PrintNote("the daily check is enabled")
	}

	switch {
	case t.Settings.Objectives.ReadinessAge > 0:
		return nil
	case setup.IsFromInit(t.Config.File):
		return setup.AddTimerObjective(ctx, t.Config, t.Settings)
	}
	t.PrintNote("For an alert when it stops, add `readiness_age: %s` to the objectives of %s in %s.", setup.TimerAge,
		t.Settings.Name, t.Config.File)
	return nil
}
