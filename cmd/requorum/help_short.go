package main

import (
	"fmt"

	"github.com/spf13/cobra"
)

const shortHelp = `etcd is down? requorum repair

requorum backs up etcd, restores it to any point in time, and checks that its clients work again.

Usage:
  requorum COMMAND [CLUSTER] [flags]

In an outage:
  repair        Find the cause, and apply the remedy that loses least; asks first
  restore       Rebuild the whole cluster from a backup; --at chooses a time
  rollback      Undo a restore
  restore-keys  Put deleted keys back (for Kubernetes: kube undelete)

Every day:
  status        Check etcd, its clients and the backups (the same as check)
  backup        Take a backup now
  list          List the backups
  show          Show one backup; --sizes shows what fills etcd
  drill         Rehearse a restore in a temporary cluster

To begin:
  demo          Watch a backup, a disaster and a restore on this machine
  init          Write the configuration, and take the first backup

With one cluster, its name is optional, except for commands such as restore and rollback.
Without a configuration, name the backups with --store DIR or --store s3://BUCKET.
Add --plan to see what a command would change, -v for every step, or -o json for scripts.

More:
  requorum help COMMAND   the flags of one command
  requorum help all       all commands, global flags and exit codes
`

// addShortHelp makes shortHelp the help of the root command, and moves the list of all commands to "help all".
func addShortHelp(root *cobra.Command) {
	showWhole := root.HelpFunc()
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"})
	help.Use, help.Short, help.Long = "help [COMMAND|all]", "Explain one command, or list all", ""
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd == root && help.Flags().Arg(0) != "all" {
			fmt.Fprint(cmd.OutOrStdout(), shortHelp)
			return
		}
		showWhole(cmd, args)
	})
	alsoComplete(help, "all")
	alsoComplete(root, "status") // cobra completes no aliases
}
