package setup

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/setup"
)

// NewCheckReadinessCommand returns the hidden command of requorum-readiness.service.
func NewCheckReadinessCommand(env *wiring.Env) *cobra.Command {
	return &cobra.Command{
		Use:    "check-readiness",
		Short:  "Store whether a restore would work, with a configuration that no other user can change",
		Hidden: true,
		Args:   env.ExactArgs(),
		RunE:   func(cmd *cobra.Command, _ []string) error { return runCheckReadiness(cmd.Context(), env) },
	}
}

func runCheckReadiness(ctx context.Context, env *wiring.Env) error {
	path, err := config.Find(env.ConfigFile)
	if err != nil {
		return err
	}

	err = setup.RunDailyCheck(ctx, env.Session, path, readinessTerminal{Env: env, showsAll: true})
	switch {
	case errors.Is(err, setup.ErrTimerIsKeptOut):
		return cli.CodeError{Code: setup.TimerIsKeptOut}
	case errors.Is(err, setup.ErrTimerFindsProblems):
		return cli.CodeError{Code: setup.TimerFindsProblems}
	}
	return err
}
