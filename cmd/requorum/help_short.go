package main

import (
	"fmt"

	"github.com/spf13/cobra"
)

const shortHelp = `If etcd is down, run: requorum repair

Backs up etcd, and restores it to any point in time. If you run Patroni or
Kubernetes, it also checks that they work after a restore.

Usage:
  requorum COMMAND [CLUSTER] [flags]

In an outage:
  repair        Find the cause, and apply the remedy that loses least
  restore       Rebuild the whole cluster from a backup; --at chooses a time
  rollback      Undo a restore
  restore-keys  Put deleted or changed keys back (Kubernetes: kube undelete)

Every day:
  check         Show the status of etcd, its clients and the backups
  backup        Take a backup now
  list          List the backups
  show          Show one backup or snapshot file (its keys: get)
  drill         Rehearse a restore in a sandbox, a temporary cluster

To begin:
  demo          Watch a backup, a disaster and a restore on this machine
  init          Write the configuration, and take the first backup
  serve         Back up hourly, and capture changes (the times: schedules)

Without a configuration, give --store DIR or --store s3://BUCKET:
  requorum backup --store DIR --endpoints HOST:2379
  requorum restore --store DIR --data-dir /var/lib/etcd
  requorum restore-keys KEY --store DIR --endpoints HOST:2379

CLUSTER is your cluster's name; "requorum list" shows it.
Add --plan to change nothing, -v for every step, or -o json for scripts.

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
