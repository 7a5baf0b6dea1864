package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/recovery/restorekeys"
	"github.com/requorum/requorum/internal/store/trust"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/upkeep/safetycopy"
	"github.com/requorum/requorum/storage/catalog"
)

// RestoreKeysFlags are the flags of restore-keys.
type RestoreKeysFlags struct {
	restorekeys.Request
	from             wiring.SourceFlags
	Prefixes, keys   []string
	At, undo         string
	all, dryRun, Yes bool
	again            []advice.Flag // the given flags that an undo needs, too
}

// resets reports whether keys that exist get their past values, too.
func (f RestoreKeysFlags) resets() bool { return f.Overwrite || f.Exact }

func NewRestoreKeysCommand(env *wiring.Env) *cobra.Command {
	var f RestoreKeysFlags
	var isPrefix bool
	cmd := &cobra.Command{
		Use:        "restore-keys CLUSTER [KEY]",
		SuggestFor: []string{"undelete"},
		Short:      "Put deleted keys back into the running cluster",
		Long: `Compares keys of a past state with the running cluster, shows what it would write, asks, and writes. It
creates missing keys; --overwrite also resets changed ones. A key that somebody changes meanwhile stays as
it is. After an interruption, the same command continues. Keys with a lease stay as they are, and so do
Patroni's own keys except config. So does a key that may have changed between the last known state and the
one of --at (exit code 3). The keys are saved first, for 30 days. The last line is the command that undoes
the writes. Without --at, --overwrite and --exact, a missing KEY gets its last stored value.`,
		Example: `  requorum restore-keys dcs /app/ --prefix --at "2h ago"`,
		Args: func(cmd *cobra.Command, args []string) error {
			flagsNameKeys := len(f.Prefixes)+len(f.keys) > 0 || f.undo != ""
			if len(args) == 1 && !flagsNameKeys && !f.all && isNoCluster(env.App, cmd, args[0]) {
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
				f.keys = append(f.keys, args[1:]...)
			}
			for _, name := range []string{"identity-file", "spool-dir", "allow-tmpfs-spool", "yes"} {
				f.again = append(f.again, cli.FlagsOf("--"+name, cmd.Flag(name))...)
			}
			return RunRestoreKeys(cmd.Context(), env, f, args[0])
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.Prefixes, "prefix", nil, "all keys that begin with KEY, or with `PREFIX`; may be repeated")
	cli.AddKeyIsPrefix(cmd, &isPrefix)
	flags.StringArrayVar(&f.keys, "key", nil, "one `KEY`; may be repeated")
	flags.BoolVar(&f.all, "all-keys", false, "every key of the cluster")
	wiring.AddAt(cmd, &f.At)
	flags.BoolVar(&f.Overwrite, "overwrite", false, "also reset keys that have another value by now")
	flags.BoolVar(&f.Exact, "exact", false, "also delete keys that did not exist at that time, and reset changed ones")
	flags.StringVar(&f.undo, "undo", "", "undo the run that saved its keys under this `ID`")
	flags.BoolVar(&f.OtherCluster, "other-cluster", false, "write the keys although they are another cluster's")
	flags.BoolVar(&f.IgnoreQuota, "ignore-quota", false, "write the keys although etcd can reach its quota")
	cli.AddPlan(cmd, &f.dryRun, "only show what would be written")
	flags.BoolVarP(&f.Yes, "yes", "y", false, "do not ask")
	f.from.AddCluster(cmd)
	return cmd
}

// isNoCluster reports whether there are clusters, and an argument is not the name of one.
func isNoCluster(a *cli.App, cmd *cobra.Command, arg string) bool {
	names, _ := a.ClusterNames(cmd) // the command reports a store that fails
	return len(names) > 0 && !slices.Contains(names, arg)
}

// RunRestoreKeys puts keys back into the running cluster name.
func RunRestoreKeys(ctx context.Context, env *wiring.Env, f RestoreKeysFlags, name string) error {
	switch {
	case slices.Contains(f.Prefixes, ""): // such as an unset variable of a script
		return cli.Usage("--prefix is empty: for every key of the cluster, give --all-keys")
	case f.all && len(f.Prefixes)+len(f.keys) > 0:
		return cli.Usage("either --all-keys, or --prefix and --key")
	case f.undo != "" && f.At != "":
		return cli.Usage("either --undo or --at")
	case !f.all && f.undo == "" && len(f.Prefixes)+len(f.keys) == 0:
		return cli.Usage("KEY is missing: which keys to put back; with --prefix, all that begin with it")
	case slices.Contains(f.keys, ""):
		return cli.Usage("--key is empty")
	case !f.Yes && !f.dryRun && !cli.IsTerminal(env.In):
		return cli.NeedsYes("there is no terminal to ask on, so give --yes; --dry-run shows what would be written")
	}
	t, err := env.TargetOr(&f.from, name)
	if err != nil {
		return err
	}
	if t.Cluster.CannotSign() { // so the saved keys have no signature
		f.again = append(f.again, advice.Switch(trust.Flag))
	}
	client, err := t.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	places := safetycopy.Places{Take: backup.TakeOptions{Cluster: t.Cluster.Name, Spool: t.Spool(), Command: t.Command(),
		Version: t.Build.Version, Host: wiring.Hostname(), User: wiring.Username()}}
	if places.Stores, err = t.RepositoryOptions(ctx); err != nil {
		return err
	}
	repo, err := places.Containing(ctx, f.undo)
	if err != nil {
		return err
	}
	at := cmp.Or(f.undo, f.At) // by default without the captured changes, which have the mistake too
	finder, point, err := t.FindPointIn(ctx, repo, state.Request{At: at, Whole: at == "", Writes: true})
	if err != nil {
		return err
	}
	defer finder.Close()
	r := f.Request
	r.Cluster, r.Point, r.Ranges = t.Cluster.Name, point, restorekeys.Ranges(f.Prefixes, f.keys)
	r.Undo, r.Quota, r.Kubernetes = f.undo != "", int64(t.Cluster.Thresholds.Quota), t.Cluster.KubernetesPrefixes()
	r.Scopes = t.Cluster.Scopes()
	if at == "" && !f.resets() {
		if err := r.UseLastValues(ctx, finder, client, f.keys); err != nil {
			return err
		}
	}
	if at == "" {
		noteDefaultStates(t, r)
	}

	steps, unseen, err := restorekeys.Plan(ctx, finder, client, r)
	if err != nil {
		return err
	}
	writes := slices.DeleteFunc(slices.Clone(steps), func(s restorekeys.Step) bool { return s.Skip != "" })
	if err := showSteps(t.App, f, steps, len(writes)); err != nil {
		return err
	}
	if at == "" && len(r.Ranges) > 0 {
		correct := func(ref string) advice.Choice { return offerCorrection(f, len(writes), ref) }
		offerBetterState(ctx, t, finder, repo, r, correct)
	}
	if err := confirmWrites(ctx, t, f, len(writes)); err != nil {
		return err
	}
	var done restorekeys.Outcome
	if len(writes) > 0 && !f.dryRun {
		done, err = restorekeys.Apply(ctx, finder, client, places, writes)
	}
	if err != nil && done.Saved != "" {
		env.PrintNote("to continue, repeat the command%s", r.Repeat(f.At, finder.Now))
	}
	doubts := unseen || slices.ContainsFunc(steps, func(s restorekeys.Step) bool { return s.Uncertain })
	if doubts && !r.Undo {
		env.PrintNote("the state that was asked for is not known for some keys: %s shows its revision; "+
			"for the earlier state, give --at %s", spellLog(t), point.Ref())
	}
	if err == nil && !f.dryRun && (doubts || done.Left > 0) {
		err = cli.CodeError{Code: cli.ExitPartly}
	}
	return printOutcome(t, f, r.MainPoint(), steps, done, err)
}

// printOutcome ends the output with the command that undoes the writes, also after the error err, which it returns.
func printOutcome(t *wiring.Target, f RestoreKeysFlags, point state.Point, steps []restorekeys.Step,
	done restorekeys.Outcome, err error) error {
	head := wiring.PointJSON(point)
	if done.Saved != "" {
		undo := t.Spell(advice.Command{Program: t.Command(), Verb: "restore-keys", Args: []string{t.Cluster.Name},
			Flags: append(advice.Each("--undo", done.Saved), f.again...)})
		head["saved"], head["undo"] = done.Saved, undo
		if err != nil && !errors.Is(err, cli.ErrReported) {
			err = fmt.Errorf("%w\nto undo what was written:\n%s", err, undo)
		} else if !t.JSON() {
			t.PrintNote("to undo this:")
			fmt.Fprintln(t.Out, undo)
		}
	}
	if t.JSON() {
		return errors.Join(err, stepsJSON(t.App, head, steps, done.Results))
	}
	return err
}

// showSteps shows the steps, unless only a program reads them.
func showSteps(a *cli.App, f RestoreKeysFlags, steps []restorekeys.Step, writes int) error {
	switch asks := writes > 0 && !f.dryRun && !f.Yes; {
	case !a.JSON() && a.IsRemedy && !a.IsDetailed(): // the cause has named the deleted keys
		isCreated := func(s restorekeys.Step) bool { return s.Skip == "" && s.Action() == "create" }
		return restorekeys.Show(a.Out, slices.DeleteFunc(slices.Clone(steps), isCreated))
	case !a.JSON():
		return restorekeys.Show(a.Out, steps)
	case asks: // stdout gets the same as JSON at the end
		return restorekeys.Show(a.Err, steps)
	}
	return nil
}

// confirmWrites asks if keys will be written, and returns an error unless the answer is yes.
func confirmWrites(ctx context.Context, t *wiring.Target, f RestoreKeysFlags, writes int) error {
	switch {
	case writes == 0:
		t.PrintNote("nothing to write; %s shows when keys were changed, for --at", spellLog(t))
	case f.dryRun:
		t.PrintNote("would write %s", catalog.Count(writes, "key"))
	case !f.Yes:
		t.PrintNote("This writes %s into the running cluster %s.", catalog.Count(writes, "key"), t.Cluster.Name)
		if confirmed, err := t.AskName(ctx); err != nil || !confirmed {
			return errors.Join(err, errors.New("not confirmed: nothing was written"))
		}
	}
	return nil
}

func stepsJSON(a *cli.App, head any, steps []restorekeys.Step, done map[string]restorekeys.Result) error {
	return streamJSON(a, head, "keys", func(add func(any) error) error {
		for _, s := range steps {
			out := struct {
				Action    string `json:"action"` // create, overwrite, delete or leave
				Why       string `json:"why,omitempty"`
				Result    string `json:"result,omitempty"` // see restorekeys.Result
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
