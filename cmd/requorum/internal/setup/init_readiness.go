package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/history/readiness"
)

var errNotReady = errors.New("backups are taken, but a restore would not work as it should; config check shows why")

// setUpReadiness checks whether a restore would work, and enables the daily check if the user agrees. It sets
// result.Timer, and returns what has failed.
func setUpReadiness(ctx context.Context, env *wiring.Env, result *initialized, f initFlags) error {
	if !result.Restore && f.dailyCheck {
		return errors.New("the daily check is not enabled, because it tries the members, and the configuration has none")
	} else if !result.Restore {
		return nil
	}
	t, err := env.Target(result.Cluster)
	if err != nil {
		return err
	}
	isWanted := f.dailyCheck || setup.ServiceFor(env.ConfigFile) != nil && setup.IsTimerEnabled(ctx)
	if !isWanted && result.Service && cli.IsTerminal(env.In) {
		isWanted, err = askYes(ctx, env.App, "Check daily whether a restore would work? A timer then logs in on the "+
			"members as root does.")
		if err != nil {
			return err
		}
	}
	var trial, notReady error
	if isWanted { // first, so that the stored result is that of this shell
		env.PrintNote("trying the daily check")
		trial = setup.TryDailyCheck(ctx)
	}
	if slices.ContainsFunc(checkReadiness(ctx, env, t.Config, nil), (*readiness.Result).HasFailed) {
		notReady = errNotReady
	}
	if !isWanted {
		return notReady
	}
	if trial != nil && notReady == nil {
		return fmt.Errorf("the daily check is not set up, because it has failed: %w\nIt has neither the SSH agent nor "+
			"the variables of this shell. Its log: journalctl -u requorum-readiness", trial)
	}
	if err := setup.EnableTimer(ctx, t.Config, t.Cluster); err != nil {
		return errors.Join(notReady, fmt.Errorf("the daily check is not set up: %w", err))
	}
	result.Timer = true
	env.PrintNote("the daily check is enabled")
	return notReady
}
