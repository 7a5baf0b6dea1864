package cli

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
)

func (a *App) addGlobalFlags(root *cobra.Command) {
	flags := root.PersistentFlags()
	flags.StringVarP(&a.ConfigFile, "config", "c", "",
		fmt.Sprintf("configuration `FILE` (default $%s, else %s)", config.FileVariable,
			message.JoinOr(config.SearchPath())))
	flags.StringVarP(&a.Output, "output", "o", "table", "`FORMAT` of the data on stdout: table or json")
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "json"},
		cobra.ShellCompDirectiveNoFileComp))
	flags.StringVarP(&a.Output, "write-out", "w", "table", "")
	flags.Lookup("write-out").Hidden = true
	flags.BoolVarP(&a.Quiet, "quiet", "q", false, "no messages and no progress, only results and errors")
	flags.BoolVarP(&a.Verbose, "verbose", "v", false, "show every step and every check")
}

// AddPlan adds --plan and its other name, --dry-run. Neither switches the other off. It takes the PreRun of cmd.
func AddPlan(cmd *cobra.Command, set *bool, usage string) {
	plan := cmd.Flags().Bool("plan", false, usage)
	dryRun := cmd.Flags().Bool("dry-run", false, "the same as --plan")
	cmd.PreRun = func(*cobra.Command, []string) { *set = *plan || *dryRun }
}

// isPlan reports whether the command has a flag of [AddPlan].
func (a *App) isPlan() bool {
	plan, _ := a.Flags.GetBool("plan") // false for a command without the flag
	dryRun, _ := a.Flags.GetBool("dry-run")
	return plan || dryRun
}

// DurationVar adds a flag that takes the durations of the configuration. Use it instead of pflag's, which has no days.
func DurationVar(flags *pflag.FlagSet, d *time.Duration, name string, value time.Duration, usage string) {
	*d = value
	flags.Var((*durationValue)(d), name, usage)
	if value == 0 {
		flags.Lookup(name).DefValue = "" // the help shows no default
	}
}

type durationValue time.Duration

func (*durationValue) Type() string { return "duration" }

func (v *durationValue) String() string { return time.Duration(*v).String() }

func (v *durationValue) Set(text string) error {
	if strings.HasPrefix(text, "-") {
		return errors.New("it cannot be negative")
	}
	d, err := setting.ParseDuration(strings.TrimPrefix(text, "+"))
	*v = durationValue(d)
	return err
}

// MoreOutputs is the annotation of a command with further values of --output.
const MoreOutputs = "outputs"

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

// RejectRepeats applies singleValue to the flags that choose a state, a range of keys or a destination.
func RejectRepeats(cmd *cobra.Command) {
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
			return message.Usage("%s needs a value, and %s is a flag; if that is the value, write %[1]s=%[2]s",
				line[i], line[i+1])
		}
	}
	return nil
}

// rejectBlank rejects blank arguments and states, so that an unset variable does not mean the default, or "all".
func rejectBlank(cmd *cobra.Command, args []string) error {
	isBlank := func(text string) bool { return strings.TrimSpace(text) == "" }
	for _, name := range stateFlags {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && isBlank(f.Value.String()) {
			return message.Usage("--%s is empty", name)
		}
	}
	// These take a prefix of keys, or the words of another program.
	takesBlank := slices.Contains([]string{"get", "log", "open", cobra.ShellCompRequestCmd}, cmd.Name())
	if i := slices.IndexFunc(args, isBlank); i >= 0 && !takesBlank {
		return message.Usage("argument %d is empty", i+1)
	}
	return nil
}

// flagError adds to an error about a flag which one was probably meant.
func (a *App) flagError(cmd *cobra.Command, err error) error {
	if wantsJSON.MatchString(strings.Join(a.Args, " ")) { // also after the wrong flag, where parsing ended
		a.Output = "json"
	}
	if words := cmd.Flags().Args(); len(words) > 0 && isGroup(cmd) {
		return cmd.Args(cmd, words) // the flag belongs to a command that is mistyped
	}
	if flag, unknown := strings.CutPrefix(err.Error(), "unknown flag: --"); unknown {
		if meant := similarFlag(cmd, flag); meant != "" {
			return message.Usage("%v; did you mean %s?", err, meant)
		}
	}
	return message.Usage("%v; see %s --help", err, cmd.CommandPath())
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
