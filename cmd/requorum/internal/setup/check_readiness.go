package setup

import (
	"context"
	"iter"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/restore/ssh"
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
	cfg, err := config.LoadTolerant(path, os.LookupEnv) // env.Load would sweep the spool of the service
	if err != nil {
		return err
	}
	if err := setup.RefuseChangeable(cfg); err != nil {
		return err
	}

	spool, err := setup.OpenPrivateSpool(cfg)
	if err != nil {
		return err
	}
	defer spool.Close()
	defer env.Session.Close() // which can have files in the spool
	env.ShowKnownPaths(spool.KnownPaths())
	env.Sweep(ctx, spool.Path())
	cfg.SpoolDir = config.Path(spool.Path())

	var hosts []*ssh.Host
	for m, host := range remoteMembers(env, cfg) {
		if err := setup.RefuseChangeableOn(ctx, host, m); err != nil {
			return err
		}
		hosts = append(hosts, host)
	}
	renewFetchedFiles(ctx, env, cfg)

	hasFailed := slices.ContainsFunc(checkReadiness(ctx, env, cfg, nil, depthReadiness), (*diagnosis.Readiness).HasFailed)
	switch {
	case !hasFailed:
		return context.Cause(ctx)
	case setup.IsKeptOut(ctx, hosts):
		return cli.CodeError{Code: setup.TimerIsKeptOut}
	}
	return cli.CodeError{Code: setup.TimerFindsProblems}
}

// remoteMembers returns the members on other machines with their hosts.
func remoteMembers(env *wiring.Env, cfg *config.Config) iter.Seq2[config.Member, *ssh.Host] {
	return func(yield func(config.Member, *ssh.Host) bool) {
		for _, cl := range cfg.Sorted() {
			t := env.Bridge(env.Of(cfg, cl))
			placed, _ := t.MemberHosts() // readiness reports the error
			for i, m := range placed {
				host, isRemote := m.On.(*ssh.Host)
				if isRemote && !yield(cl.Members[i], host) {
					return
				}
			}
		}
	}
}

// renewFetchedFiles renews the service's copies of files on other machines, on which it cannot log in. A failure is
// only a warning, because readiness reports those machines, and stored keys that do not fit.
func renewFetchedFiles(ctx context.Context, env *wiring.Env, cfg *config.Config) {
	for _, cl := range cfg.Sorted() {
		if !cl.HasRemoteFiles() {
			continue
		}
		t := env.Bridge(env.Of(cfg, cl))
		if err := t.StoredFiles().Renew(ctx); err != nil {
			env.PrintNote("warning: %v", err)
		}
	}
}
