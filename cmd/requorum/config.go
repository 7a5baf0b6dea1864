package main

import (
	"github.com/spf13/cobra"
)

func newConfigCommand(env *Env) *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "Check or update the configuration, or rebuild it from a bucket"}
	groupCommand(cmd)
	cmd.AddCommand(newConfigCheckCommand(env), newConfigRecoverCommand(env), newConfigAddSignerCommand(env),
		newConfigUpdateCommand(env), newConfigRotateKeyCommand(env))
	return cmd
}
