package main

import (
	"github.com/spf13/cobra"
)

// newRoot returns the command requorum with all its commands. The code of a command is in the file of its name: that of
// "requorum runs prune" is in runs_prune.go.
func newRoot(env *Env) *cobra.Command {
	root := &cobra.Command{
		Use:           "requorum",
		Short:         "etcd backup and restore with proof",
		Long:          rootHelp,
		Version:       env.build.Version,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	env.attach(root)
	groupCommand(root)
	formatHelp(root)
	addCommands(env, root)
	addCompletion(env.app, root)
	root.SetGlobalNormalizationFunc(ownFlagName)
	env.addAllowUnsigned(root)
	return root
}

// addCommands adds all commands, in the groups of the help text.
func addCommands(env *Env, root *cobra.Command) {
	for _, g := range []struct {
		id, title string
		commands  []*cobra.Command
	}{
		{"try", "Try it:", []*cobra.Command{newDemoCommand(env)}},
		{"backups", "Backups:", []*cobra.Command{newBackupCommand(env), newListCommand(env), newLinesCommand(env),
			newShowCommand(env), newVerifyCommand(env), newExpireCommand(env), newKeepCommand(env), newCopyCommand(env),
			newExportCommand(env), newImportCommand(env)}},
		{"keys", "Keys:", []*cobra.Command{newGetCommand(env), newLogCommand(env), newDiffCommand(env),
			newOpenCommand(env), newRestoreKeysCommand(env), newKubeCommand(env)}},
		{"restore", "Restore:", []*cobra.Command{newRepairCommand(env, run), newRestoreCommand(env), newRollbackCommand(env),
			newReplaceMemberCommand(env), newDefragCommand(env), newRestoreFilesCommand(env), newRunsCommand(env)}},
		{"watch", "Monitor and rehearse:", []*cobra.Command{newServeCommand(env), newCheckCommand(env),
			newMaintenanceCommand(env),
			newNotifyCommand(env), newDrillCommand(env), newDrillsCommand(env), newSchedulesCommand(env)}},
		{"setup", "Set up:", []*cobra.Command{newInitCommand(env), newConfigCommand(env), newKeygenCommand(env.app),
			newVersionCommand(env.app)}},
	} {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, c := range g.commands {
			c.GroupID = g.id
			rejectRepeats(c)
			root.AddCommand(c)
		}
	}
	root.AddCommand(newMemberCommand(env.app), newHostAgentCommand(env.app), newManCommand(env.app),
		newRenewCopiesCommand(env.app)) // hidden
	root.SetHelpCommandGroupID("setup")
	root.SetCompletionCommandGroupID("setup")
}
