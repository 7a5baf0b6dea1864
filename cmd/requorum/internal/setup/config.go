package setup

import (
	"github.com/spf13/cobra"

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
