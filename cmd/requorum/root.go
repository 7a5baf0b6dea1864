package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/internal/app/config"
)

// newRoot returns the command requorum with all its commands. The code of a command is in the file of its name: that of
// "requorum runs prune" is in runs_prune.go.
func newRoot(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:           "requorum",
		Short:         "etcd backup and restore with proof",
		Long:          rootHelp,
		Version:       thisVersion().Version,
		SilenceErrors: true,
		SilenceUsage:  true,
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			outputs := strings.Fields("table json " + cmd.Annotations[moreOutputs])
			if !slices.Contains(outputs, a.output) && a.output != "simple" { // etcdctl calls its default simple
				return usage("-o %s: the output is %s", a.output, joinOr(outputs))
			}
			if err := cmp.Or(rejectMissingValue(cmd, markBarePrefix(cmd.Root(), a.args)), rejectBlank(cmd, args)); err != nil {
				return err
			}
			a.flags, a.named = cmd.Flags(), namedCluster(cmd)
			a.startReporter()
			return a.rejectClusterAsPrefix(cmd, args)
		},
	}
	a.addGlobalFlags(root)
	groupCommand(root)
	root.SetFlagErrorFunc(a.flagError)
	formatHelp(root)
	a.addCommands(root)
	a.addCompletion(root)
	root.SetGlobalNormalizationFunc(ownFlagName)
	a.addAllowUnsigned(root)
	return root
}

// namedCluster returns the cluster that a command line names, or "".
func namedCluster(cmd *cobra.Command) string {
	if !strings.Contains(cmd.Use, "CLUSTER") {
		return ""
	}
	as, _ := cmd.Flags().GetString("as")
	return cmp.Or(as, cmd.Flags().Arg(0))
}

// stateFlags choose the state that a command reads or installs.
var stateFlags = []string{"at", "before", "from", "since", "until", "undo", "lost-at", "as"}

// A singleValue rejects a second, different value of its flag, because the first one would be ignored.
type singleValue struct {
	pflag.Value
	flag *pflag.Flag
}

func (v singleValue) Set(text string) error {
	if first := v.String(); v.flag.Changed && first != text && first != "latest" { // latest is only the default
		return fmt.Errorf("it takes one value, and %q was given before", first)
	}
	return v.Value.Set(text)
}

// rejectRepeats applies singleValue to the flags that choose a state, a range of keys or a destination.
func rejectRepeats(cmd *cobra.Command) {
	for _, name := range append([]string{"prefix", "to", "file"}, stateFlags...) {
		if f := cmd.Flags().Lookup(name); f != nil && f.Value.Type() == "string" {
			f.Value = singleValue{f.Value, f}
		}
	}
}

// rejectMissingValue rejects a flag that has taken the next flag for its value. Otherwise an unset variable could
// swallow --plan or --dry-run.
func rejectMissingValue(cmd *cobra.Command, line []string) error {
	for i := 0; i+1 < len(line) && line[i] != "--"; i++ {
		name, isLong := strings.CutPrefix(line[i], "--")
		if f := cmd.Flag(name); isLong && f != nil && f.Changed && f.NoOptDefVal == "" && isFlag(cmd, line[i+1]) {
			return usage("%s needs a value, and %s is a flag; if that is the value, write %[1]s=%[2]s", line[i], line[i+1])
		}
	}
	return nil
}

// rejectBlank rejects blank arguments and states, so that an unset variable does not mean the default, or "all".
func rejectBlank(cmd *cobra.Command, args []string) error {
	isBlank := func(text string) bool { return strings.TrimSpace(text) == "" }
	for _, name := range stateFlags {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && isBlank(f.Value.String()) {
			return usage("--%s is empty", name)
		}
	}
	// These take a prefix of keys, or the words of another program.
	takesBlank := slices.Contains([]string{"get", "log", "open", cobra.ShellCompRequestCmd}, cmd.Name())
	if i := slices.IndexFunc(args, isBlank); i >= 0 && !takesBlank {
		return usage("argument %d is empty", i+1)
	}
	return nil
}

func (a *app) addGlobalFlags(root *cobra.Command) {
	flags := root.PersistentFlags()
	flags.StringVarP(&a.configFile, "config", "c", "",
		fmt.Sprintf("configuration `FILE` (default the first of %s)", joinOr(config.SearchPath())))
	flags.StringVarP(&a.output, "output", "o", "table", "`FORMAT` of the data on stdout: table or json")
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "json"},
		cobra.ShellCompDirectiveNoFileComp))
	flags.StringVarP(&a.output, "write-out", "w", "table", "")
	flags.Lookup("write-out").Hidden = true
	flags.BoolVarP(&a.quiet, "quiet", "q", false, "no messages and no progress, only results and errors")
	flags.BoolVarP(&a.verbose, "verbose", "v", false, "show every step and every check")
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
		{"restore", "Restore:", []*cobra.Command{newRepairCommand(a), newRestoreCommand(a), newRollbackCommand(a),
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

// flagError adds to an error about a flag which one was probably meant.
func (a *app) flagError(cmd *cobra.Command, err error) error {
	if wantsJSON.MatchString(strings.Join(a.args, " ")) { // also after the wrong flag, where parsing ended
		a.output = "json"
	}
	if flag, unknown := strings.CutPrefix(err.Error(), "unknown flag: --"); unknown {
		if meant := similarFlag(cmd, flag); meant != "" {
			return usage("%v; did you mean %s?", err, meant)
		}
	}
	return usage("%v; see %s --help", err, cmd.CommandPath())
}

// similarFlag returns the flag of cmd that was probably meant by name, or "".
func similarFlag(cmd *cobra.Command, name string) (meant string) {
	switch {
	case name == "json":
		return "-o json"
	case name == "cluster" && strings.Contains(cmd.Use, "CLUSTER"):
		return cmd.CommandPath() + " CLUSTER"
	}
	plain := strings.NewReplacer("-", "", "_", "")
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && strings.EqualFold(plain.Replace(f.Name), plain.Replace(name)) {
			meant = "--" + f.Name
		}
	})
	return meant
}

var wantsJSON = regexp.MustCompile(`(^| )(-o|--output|-w|--write-out)[ =]?json( |$)`)

// groupCommand makes a command with subcommands print its help, and reject unknown subcommands with a suggestion.
func groupCommand(cmd *cobra.Command) {
	cmd.DisableFlagsInUseLine = true
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		advice := "see " + cmd.CommandPath() + " --help"
		var meant []string
		for _, c := range cmd.Commands() {
			if slices.Contains(c.SuggestFor, strings.ToLower(args[0])) {
				meant = append(meant, c.Name())
			}
		}
		if len(meant) == 0 { // a word with the same meaning counts more than one with similar letters
			meant = cmd.SuggestionsFor(args[0])
		}
		if len(meant) > 0 {
			advice = "did you mean " + joinOr(meant) + "?"
		}
		return usage("unknown command %q for %s; %s", args[0], cmd.CommandPath(), advice)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.SuggestionsMinimumDistance = 2
}

// usageError is a mistake on the command line. Its exit code is 2.
type usageError struct{ text string }

func (e usageError) Error() string { return e.text }

func usage(format string, args ...any) error { return usageError{fmt.Sprintf(format, args...)} }

// exactArgs is like cobra.ExactArgs, but its error names the missing argument.
func (a *app) exactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < len(names):
			return a.missingArgument(cmd, names[len(args)])
		case len(args) > len(names):
			return usage("too many arguments: %q; %s", args[len(names):], cmd.UseLine())
		}
		return nil
	}
}

// missingArgument returns the error about a missing argument. For a CLUSTER, it names those in the configuration.
func (a *app) missingArgument(cmd *cobra.Command, argument string) error {
	text := argument + " is missing: " + cmd.UseLine()
	if argument == "CLUSTER" {
		if names := slices.Sorted(maps.Keys(a.configured().Clusters)); len(names) > 0 {
			text += "; CLUSTER is " + joinOr(names)
		}
	}
	return usage("%s", text)
}

// maxArgs is like cobra.MaximumNArgs, but its error shows the usage.
func maxArgs(n int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > n {
			return usage("too many arguments: %q; %s", args[n:], cmd.UseLine())
		}
		return nil
	}
}

func joinOr(items []string) string {
	if len(items) < 2 {
		return strings.Join(items, "")
	}
	s := items[0]
	for _, item := range items[1 : len(items)-1] {
		s += ", " + item
	}
	return s + " or " + items[len(items)-1]
}
