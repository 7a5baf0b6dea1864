package setup

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
)

func NewConfigCommand(env *wiring.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "Check or update the configuration, or rebuild it from a bucket"}
	cli.GroupCommand(cmd)
	cmd.AddCommand(newConfigCheckCommand(env), newConfigRecoverCommand(env), newConfigAddSignerCommand(env),
		newConfigUpdateCommand(env), newConfigRotateKeyCommand(env))
	return cmd
}

// openToEdit returns the cluster that the arguments name or, without any, the only one.
func openToEdit(env *wiring.Env, args []string) (*cluster.Cluster, error) {
	cfg, err := env.Load()
	if err != nil {
		return nil, err
	}
	c, err := env.Open(cfg, strings.Join(args, ""))
	if err == nil {
		env.ConfigFile = cfg.File // for the commands that are printed
	}
	return c, err
}

// askYes reports whether the operator answers a question with yes.
func askYes(ctx context.Context, a *cli.App, question string) (bool, error) {
	answer, err := a.Ask(ctx, question+" [yes/no] ")
	return strings.EqualFold(answer, "yes") || strings.EqualFold(answer, "y"), err
}
