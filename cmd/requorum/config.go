package main

import (
	"github.com/spf13/cobra"
)

func newConfigCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "Check or update the configuration, or rebuild it from a bucket"}
	groupCommand(cmd)
	cmd.AddCommand(newConfigCheckCommand(a), newConfigRecoverCommand(a), newConfigAddSignerCommand(a),
		newConfigUpdateCommand(a), newConfigRotateKeyCommand(a))
	return cmd
}
