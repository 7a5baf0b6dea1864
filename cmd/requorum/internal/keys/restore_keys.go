package keys

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair/undelete"
	"github.com/requorum/requorum/storage/catalog"
)

// RestoreKeysFlags are the flags of restore-keys.
type RestoreKeysFlags struct {
	undelete.KeysRequest
	from  wiring.SourceFlags
	again []message.Flag // the given flags that an undo needs, too
}

func NewRestoreKeysCommand(env *wiring.Env) *cobra.Command {
	f := RestoreKeysFlags{from: wiring.SourceFlags{Role: cluster.Restorer, MayRedirect: true}}
	var isPrefix bool
	cmd := &cobra.Command{
		Use:        "restore-keys [CLUSTER] [KEY]",
		SuggestFor: []string{"undelete"},
		Short:      "Put deleted or overwritten keys back into the running cluster",
		Long: `Puts keys back into the running cluster.

To put back one key, just name it. After you confirm, it gets the value that it had before it was deleted or
overwritten. For an older value, add --at.

To put back many keys, give --prefix. The deleted ones come back as they were just before the deletion. After several
deletions, choose one with --at. To reset the changed keys, too, add --at and --overwrite.

A deleted key with a lease returns with that lease, if etcd still has it. Locks and Patroni's keys (except "config")
are skipped.

Before it writes, it saves a safety copy, which is kept for 30 days. The output ends with the command that undoes
the writes. After an interruption, repeat the same command.

With --from, it needs no store. The safety copy then stays on this machine, in --spool-dir. For the JSON of
"etcdctl get -w json" or "requorum get -o json", KEY is optional: all keys of the file are put back.

Exit code 0 means that the named keys have the values asked for. The code is 3 if some have not, or may not have,
and 10 if no past value is known.`,
		Example: `  requorum restore-keys /app/db_host
  requorum restore-keys /app/db_host --store /mnt/backups
  requorum restore-keys /app/ --prefix
  requorum restore-keys --prefix /app/ --at "2h ago"
  requorum restore-keys --from file:keys.json

  # In a script, add --overwrite and --yes instead of answering the question:
  requorum restore-keys /app/db_host --at "2h ago" --overwrite --yes`,
		Args: func(cmd *cobra.Command, args []string) error {
			flagsNameKeys := len(f.Prefixes)+len(f.Keys) > 0 || f.Undo != ""
			if len(args) == 1 && !flagsNameKeys && !f.All && isNoCluster(env.App, cmd, args[0]) {
				return env.MissingArgument(cmd, "CLUSTER")
			}
			if isPrefix || (len(args) > 1 && !flagsNameKeys) {
				return env.ExactArgs("CLUSTER", "KEY")(cmd, args)
			}
			return env.ExactArgs("CLUSTER")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if isPrefix {
				f.Prefixes = append(f.Prefixes, args[1])
			} else {
				f.Keys = append(f.Keys, args[1:]...)
			}
			f.again = undoFlags(cmd.Flags())
			return RunRestoreKeys(cmd.Context(), env, f, args[0])
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.Prefixes, "prefix", nil,
		"all keys that begin with `PREFIX`; may be repeated")
	cli.AddKeyIsPrefix(cmd, &isPrefix)
	flags.StringArrayVar(&f.Keys, "key", nil, "an etcd `KEY` to put back; may be repeated")
	flags.BoolVar(&f.All, "all-keys", false, "every key of the cluster")
	wiring.AddAt(cmd, &f.At)
	flags.Lookup("at").Usage = "take the values from this `POINT`: a revision, a moment such as \"2h ago\", or a " +
		"backup ID"
	flags.BoolVar(&f.Overwrite, "overwrite", false,
		"also put back the changed keys, not only the deleted ones; needs --at")
	flags.BoolVar(&f.Exact, "exact", false,
		"like --overwrite, and also delete keys that did not exist at that time")
	flags.StringVar(&f.Undo, "undo", "", "undo the restore-keys run that printed this `ID`")
	flags.BoolVar(&f.OtherCluster, "other-cluster", false, "accept keys from a backup of another cluster")
	flags.BoolVar(&f.IgnoreQuota, "ignore-quota", false, "write the keys even if they could fill etcd's quota")
	cli.AddPlan(cmd, &f.DryRun, "only show what would be written")
	flags.BoolVarP(&f.Yes, "yes", "y", false, "do not ask")
	f.from.AddFile(cmd)
	f.from.AddCluster(cmd)
	return cmd
}

// isNoCluster reports whether an argument is known not to be the name of a cluster. An implied name can be empty.
func isNoCluster(a *cli.App, cmd *cobra.Command, arg string) bool {
	if arg == "" {
		return false
	}

	names, _ := a.ClusterNames(cmd) // the command reports a store that fails
	return (len(names) > 0 || cmd.Flags().Changed("from")) && !slices.Contains(names, arg)
}

// undoFlags returns those of the given flags that the undo of restore-keys needs, too.
func undoFlags(given *pflag.FlagSet) (again []message.Flag) {
	for _, name := range []string{"identity-file", "spool-dir", "allow-tmpfs-spool", "yes"} {
		again = append(again, cli.FlagsOf("--"+name, given.Lookup(name))...)
	}
	return again
}

// RunRestoreKeys puts keys back into the running cluster name.
func RunRestoreKeys(ctx context.Context, env *wiring.Env, f RestoreKeysFlags, name string) error {
	f.FromFile, f.FromKeyList, f.CanAsk = f.from.HasFile(), f.from.HasKeyList(), cli.IsTerminal(env.In)
	if err := f.Validate(); err != nil {
		return err
	}

	f.HasNoStore = (f.FromFile || f.Undo != "") && env.LacksStore(&f.from)
	c, err := f.findCluster(ctx, env, name)
	if err != nil {
		return err
	}
	if err := f.from.UseFile(c); err != nil {
		return err
	}
	if f.IsRedirected = f.from.Redirects(); f.IsRedirected {
		f.again = append(f.again, message.Flag{Name: "--endpoints", Value: strings.Join(f.from.Endpoints, ",")})
	}
	return keysTerminal{Env: env, cluster: c, request: f.KeysRequest, undoFlags: f.again}.run(ctx)
}

// findCluster returns the cluster that gets the keys.
func (f *RestoreKeysFlags) findCluster(ctx context.Context, env *wiring.Env, name string) (*cluster.Cluster, error) {
	if !f.HasNoStore {
		return env.Cluster(&f.from, name)
	}

	f.from.MayRedirect = false // there are no configured endpoints
	c, err := wiring.ClusterOrStoreless(env, &f.from, name)
	if err != nil {
		return nil, err
	}
	env.UseFlags(c.Settings.Name) // the undo must reach the same etcd
	env.Sweep(ctx, c.Spool().Dir)
	return c, nil
}

// RunKeysRemedy is restore-keys as a remedy of a repair, which lists only a few of the keys.
func RunKeysRemedy(ctx context.Context, env *wiring.Env, c *cluster.Cluster, r undelete.KeysRequest) error {
	t := keysTerminal{Env: env, cluster: c, request: r, undoFlags: undoFlags(env.Flags), isBrief: !env.IsDetailed()}
	return t.run(ctx)
}

// run runs [undelete.RestoreKeys], and prints its result.
func (t keysTerminal) run(ctx context.Context) error {
	result, err := undelete.RestoreKeys(ctx, t.cluster, t.request, t)
	if result == nil {
		return err
	}

	if isInterrupted := err != nil && result.Saved != ""; isInterrupted {
		t.PrintNote("to continue, repeat the command%s", describeRepetition(result))
	}
	if result.HasUncertainKeys && t.request.At != "" {
		t.PrintNote("the state that was asked for is not known for some keys: %s shows its revision; "+
			"for the earlier state, give --at %s", t.spellLog(), result.Point.Ref())
	}
	if err == nil && result.ExitCode != exitcode.OK {
		err = cli.CodeError{Code: result.ExitCode}
	}
	return t.printResult(result, err)
}

// keysTerminal is the [undelete.KeysOperator] of the command.
type keysTerminal struct {
	*wiring.Env
	cluster   *cluster.Cluster
	request   undelete.KeysRequest
	undoFlags []message.Flag // for the command that undoes the writes
	isBrief   bool
}

func (t keysTerminal) Confirm(ctx context.Context, p *undelete.KeysProposal) (bool, error) {
	name, where := t.cluster.Settings.Name, ""
	if t.cluster.IsByFlags() || t.request.IsRedirected { // the cluster's name does not show which etcd the flags reach
		where = " at " + strings.Join(p.Endpoints, ", ")
	}
	t.PrintNote("This changes %s in the running cluster %q%s.", catalog.Count(len(p.Writes()), "key"), name, where)

	shown, show := t.offerValues(p)
	return t.AskNameOrShow(ctx, name, shown, show)
}

// describeRepetition returns the words for what a repeated command needs to write the same values.
func describeRepetition(result *undelete.KeysResult) (words string) {
	if result.RepeatAt != "" {
		words = " with --at " + result.RepeatAt
	}
	if result.RepeatOverwrites {
		words += " --overwrite"
	}
	return words
}

// spellUndo returns the command that puts the keys of a safety copy back. A script may run it in another directory, and
// a variable may be set for one command, so it names the configuration in these cases.
func (t keysTerminal) spellUndo(saved string) string {
	undo := message.Run("restore-keys", t.cluster.Settings.Name).With(message.Each("--undo", saved)...).
		With(t.undoFlags...).Command
	if t.cluster.Settings.CannotSign() { // so the saved keys have no signature
		undo = undo.With(message.Switch(archive.UnsignedFlag))
	}
	isForScript := t.JSON() || !cli.IsScreen(t.App)
	if isForScript || os.Getenv(config.FileVariable) != "" {
		undo.Program = t.cluster.Command()
	}
	return t.Spell(undo)
}

// printResult ends the output with the command that undoes the writes, also after the error err, which it returns.
func (t keysTerminal) printResult(result *undelete.KeysResult, err error) error {
	head := wiring.PointJSON(result.Point)
	if result.Saved != "" {
		undo := t.spellUndo(result.Saved)
		head["saved"], head["undo"] = result.Saved, undo
		if err != nil && !errors.Is(err, cli.ErrReported) {
			err = fmt.Errorf("%w\nto undo what was written:\n%s", err, undo)
		} else if !t.JSON() {
			t.PrintNote("to undo this:")
			fmt.Fprintln(t.Out, undo)
		}
	}
	if t.JSON() {
		return errors.Join(err, stepsJSON(t.App, head, result.Steps, result.Results))
	}
	return err
}

func stepsJSON(a *cli.App, head any, steps []undelete.KeyStep, done map[string]undelete.KeyResult) error {
	return streamJSON(a, head, "keys", func(add func(any) error) error {
		for _, s := range steps {
			out := struct {
				Action    string `json:"action"` // create, overwrite, delete or leave
				Why       string `json:"why,omitempty"`
				Result    string `json:"result,omitempty"` // see undelete.KeyResult
				Key       string `json:"key,omitempty"`
				KeyBase64 []byte `json:"key_base64,omitempty"`
			}{Action: s.Action(), Why: s.Skip, Result: string(done[s.Key()])}
			if s.Skip != "" {
				out.Action = "leave"
			}
			out.Key, out.KeyBase64 = textOrBinary([]byte(s.Key()))
			if err := add(out); err != nil {
				return err
			}
		}
		return nil
	})
}
