package main

import (
	"github.com/spf13/cobra"
)

// newRoot returns the command requorum with all its commands. The code of a command is in the file of its name: that of
// "requorum runs prune" is in runs_prune.go.
func newRoot(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:           "requorum",
		Short:         "etcd backup and restore with proof",
		Long:          rootHelp,
		Version:       a.build.Version,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	a.attach(root)
	groupCommand(root)
	formatHelp(root)
	a.addCommands(root)
	a.addCompletion(root)
	root.SetGlobalNormalizationFunc(ownFlagName)
	a.addAllowUnsigned(root)
	return root
}

// addCommands adds all commands, in the groups of the help text.
func (a *app) addCommands(root *cobra.Command) {
	for _, g := range []struct {
		id, title string
		commands  []*cobra.Command
	}{
		{"try", "Try it:", []*cobra.Command{newDemoCommand(a)}},
		{"backups", "Backups:", []*cobra.Command{newBackupCommand(a), newListCommand(a), newLinesCommand(a),
			newShowCommand(a), newVerifyCommand(a), newExpireCommand(a), newKeepCommand(a), newCopyCommand(a),
			newExportCommand(a), newImportCommand(a)}},
		{"keys", "Keys:", []*cobra.Command{newGetCommand(a), newLogCommand(a), newDiffCommand(a),
			newOpenCommand(a), newRestoreKeysCommand(a), newKubeCommand(a)}},
		{"restore", "Restore:", []*cobra.Command{newRepairCommand(a, run), newRestoreCommand(a), newRollbackCommand(a),
			newReplaceMemberCommand(a), newDefragCommand(a), newRestoreFilesCommand(a), newRunsCommand(a)}},
		{"watch", "Monitor and rehearse:", []*cobra.Command{newServeCommand(a), newCheckCommand(a), newMaintenanceCommand(a),
			newNotifyCommand(a), newDrillCommand(a), newDrillsCommand(a), newSchedulesCommand(a)}},
		{"setup", "Set up:", []*cobra.Command{newInitCommand(a), newConfigCommand(a), newKeygenCommand(a),
			newVersionCommand(a)}},
	} {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, c := range g.commands {
			c.GroupID = g.id
			rejectRepeats(c)
			root.AddCommand(c)
		}
	}
	root.AddCommand(newMemberCommand(a), newHostAgentCommand(a), newManCommand(a), newRenewCopiesCommand(a)) // hidden
	root.SetHelpCommandGroupID("setup")
	root.SetCompletionCommandGroupID("setup")
}
