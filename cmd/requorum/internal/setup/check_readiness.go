package setup

import (
	"context"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/history/readiness"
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
	cfg, err := config.LoadTolerant(path, os.LookupEnv) // env.Load would sweep the spool of the service
	if err != nil {
		return err
	}
	if err := setup.RefuseChangeable(cfg); err != nil {
		return err
	}
	spool, err := setup.PrivateSpool(cfg)
	if err != nil {
		return err
	}
	defer os.Remove(spool) // if it is not empty, the next check sweeps it
	env.Sweep(ctx, spool)
	cfg.SpoolDir = config.Path(spool)
	renewFetchedFiles(ctx, env, cfg)
	if slices.ContainsFunc(checkReadiness(ctx, env, cfg, nil), (*readiness.Result).HasFailed) {
		return cli.CodeError{Code: cli.ExitPartly}
	}
	return context.Cause(ctx)
}

// renewFetchedFiles renews the service's copies of files on other machines, on which it cannot log in. A failure is
// only a warning, because readiness reports those machines, and stored keys that do not fit.
func renewFetchedFiles(ctx context.Context, env *wiring.Env, cfg *config.Config) {
	for _, cl := range cfg.Sorted() {
		if !cl.HasRemoteFiles() {
			continue
		}
		t := &wiring.Target{Env: env, Config: cfg, Cluster: cl}
		if err := t.StoredFiles().Renew(ctx); err != nil {
			env.PrintNote("warning: %v", err)
		}
	}
}
