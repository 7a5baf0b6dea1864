package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/backups"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/drill"
	"github.com/requorum/requorum/cmd/requorum/internal/keys"
	"github.com/requorum/requorum/cmd/requorum/internal/monitor"
	"github.com/requorum/requorum/cmd/requorum/internal/repair"
	"github.com/requorum/requorum/cmd/requorum/internal/restore"
	"github.com/requorum/requorum/cmd/requorum/internal/setup"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
)

// newRoot returns the command requorum with all its commands.
func newRoot(env *wiring.Env) *cobra.Command {
	root := &cobra.Command{
		Use:           "requorum",
		Short:         "etcd backup and restore with proof",
		Long:          rootHelp,
		Version:       env.Build.Version,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	env.Attach(root)
	cli.GroupCommand(root)
	formatHelp(env.App, root)
	addCommands(env, root)
	implyCluster(env.App, root)
	acceptFiles(env.App, root)
	addCompletion(env.App, root)
	addShortHelp(root)
	root.SetGlobalNormalizationFunc(cli.OwnFlagName)
	env.AddAllowUnsigned(root)
	return root
}

// implyCluster makes CLUSTER optional for the commands that work on one cluster. Those that can work on all, such as
// backup and list, give a missing name a meaning themselves.
func implyCluster(a *cli.App, root *cobra.Command) {
	for _, name := range []string{"lines", "show", "verify", "keep", "copy", "export", "import", "get", "log", "diff",
		"open", "kube get", "kube log", "kube diff", "kube undelete", "runs acknowledge", "runs prune", "maintenance",
		"drill", "drills export", "drills verify", "restore-keys", "restore-files", "restore", "rollback",
		"replace-member", "lines accept", "lines withdraw", "config add-signer", "config recover"} {
		cmd, _, _ := root.Find(strings.Fields(name))
		a.ImplyCluster(cmd)
	}
}

// acceptFiles lets the commands with --from take a snapshot file as an argument.
func acceptFiles(a *cli.App, root *cobra.Command) {
	for name, place := range map[string]cli.FilePlace{"show": cli.FirstArgument, "diff": cli.FirstArgument,
		"restore": cli.FirstArgument, "get": cli.BesideKey, "restore-keys": cli.BesideKey} {
		cmd, _, _ := root.Find([]string{name})
		cli.AcceptFile(a, cmd, place)
	}
}

// addCommands adds all commands, in the groups of the help text.
func addCommands(env *wiring.Env, root *cobra.Command) {
	for _, g := range []struct {
		id, title string
		commands  []*cobra.Command
	}{
		{"restore", "Restore:", []*cobra.Command{
			repair.NewRepairCommand(env), restore.NewRestoreCommand(env), restore.NewRollbackCommand(env),
			restore.NewReplaceMemberCommand(env), restore.NewDefragCommand(env), restore.NewRestoreFilesCommand(env),
			restore.NewRunsCommand(env)}},
		{"backups", "Backups:", []*cobra.Command{
			backups.NewBackupCommand(env), backups.NewListCommand(env), backups.NewLinesCommand(env),
			backups.NewShowCommand(env), backups.NewVerifyCommand(env), backups.NewExpireCommand(env),
			backups.NewKeepCommand(env), backups.NewCopyCommand(env), backups.NewExportCommand(env),
			backups.NewImportCommand(env)}},
		{"keys", "Keys:", []*cobra.Command{
			keys.NewGetCommand(env), keys.NewLogCommand(env), keys.NewDiffCommand(env), keys.NewOpenCommand(env),
			keys.NewRestoreKeysCommand(env), keys.NewKubeCommand(env)}},
		{"watch", "Monitor and rehearse:", []*cobra.Command{
			monitor.NewServeCommand(env), monitor.NewCheckCommand(env), monitor.NewMaintenanceCommand(env),
			monitor.NewNotifyCommand(env), drill.NewDrillCommand(env), drill.NewDrillsCommand(env),
			monitor.NewSchedulesCommand(env)}},
		{"setup", "Set up:", []*cobra.Command{
			setup.NewInitCommand(env), setup.NewConfigCommand(env), setup.NewKeygenCommand(env),
			setup.NewDemoCommand(env), newVersionCommand(env.App)}},
	} {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, c := range g.commands {
			c.GroupID = g.id
			cli.RejectRepeats(c)
			root.AddCommand(c)
		}
	}
	root.AddCommand(newMemberCommand(env.App), newHostAgentCommand(env.App), newManCommand(env.App),
		newRenewCopiesCommand(env.App), newResolveContainersCommand(env.App), setup.NewCheckReadinessCommand(env)) // hidden
	root.SetHelpCommandGroupID("setup")
	root.SetCompletionCommandGroupID("setup")
}
