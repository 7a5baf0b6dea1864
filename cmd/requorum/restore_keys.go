package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/deletion"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/recovery/restorekeys"
	"github.com/requorum/requorum/internal/store/trust"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/upkeep/safetycopy"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

type restoreKeysFlags struct {
	restorekeys.Request
	from             sourceFlags
	prefixes, keys   []string
	at, undo         string
	all, dryRun, yes bool
	again            []string // the given flags that an undo needs, too
}

func newRestoreKeysCommand(env *Env) *cobra.Command {
	var f restoreKeysFlags
	var isPrefix bool
	cmd := &cobra.Command{
		Use:   "restore-keys CLUSTER [KEY]",
		Short: "Put deleted keys back into the running cluster",
		Long: `Compares keys of a past state with the running cluster, shows what it would write, asks, and writes. It
creates missing keys; --overwrite also resets changed ones. A key that somebody changes meanwhile stays as
it is. After an interruption, the same command continues. Keys with a lease stay as they are, and so do
Patroni's own keys except config. So does a key that may have changed between the last known state and the
one of --at (exit code 3). The keys are saved first, for 30 days. The last line is the command that undoes
the writes.`,
		Example: `  requorum restore-keys dcs /app/ --prefix --at "2h ago"`,
		Args: func(cmd *cobra.Command, args []string) error {
			if isPrefix || len(args) > 1 && len(f.prefixes)+len(f.keys) == 0 && f.undo == "" {
				return env.exactArgs("CLUSTER", "KEY")(cmd, args)
			}
			return env.exactArgs("CLUSTER")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if isPrefix {
				f.prefixes = append(f.prefixes, args[1])
			} else {
				f.keys = append(f.keys, args[1:]...)
			}
			for _, name := range []string{"identity-file", "spool-dir", "allow-tmpfs-spool", "yes"} {
				if flag := cmd.Flag(name); flag.Changed {
					f.again = append(f.again, strings.TrimSuffix("--"+name+"="+flag.Value.String(), "=true"))
				}
			}
			return runRestoreKeys(cmd.Context(), env, f, args[0])
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.prefixes, "prefix", nil, "all keys that begin with KEY, or with `PREFIX`; may be repeated")
	addKeyIsPrefix(cmd, &isPrefix)
	flags.StringArrayVar(&f.keys, "key", nil, "one `KEY`; may be repeated")
	flags.BoolVar(&f.all, "all-keys", false, "every key of the cluster")
	addAt(cmd, &f.at)
	flags.BoolVar(&f.Overwrite, "overwrite", false, "also reset keys that have another value by now")
	flags.BoolVar(&f.Exact, "exact", false, "also delete keys that did not exist at that time, and reset changed ones")
	flags.StringVar(&f.undo, "undo", "", "undo the run that saved its keys under this `ID`")
	flags.BoolVar(&f.OtherCluster, "other-cluster", false, "write the keys although they are another cluster's")
	flags.BoolVar(&f.IgnoreQuota, "ignore-quota", false, "write the keys although etcd can reach its quota")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would be written")
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask")
	f.from.addIdentity(cmd)
	f.from.addSpool(cmd)
	return cmd
}

func runRestoreKeys(ctx context.Context, env *Env, f restoreKeysFlags, name string) error {
	switch {
	case slices.Contains(f.prefixes, ""): // such as an unset variable of a script
		return usage("--prefix is empty: for every key of the cluster, give --all-keys")
	case f.all && len(f.prefixes)+len(f.keys) > 0:
		return usage("either --all-keys, or --prefix and --key")
	case f.undo != "" && f.at != "":
		return usage("either --undo or --at")
	case !f.all && f.undo == "" && len(f.prefixes)+len(f.keys) == 0:
		return usage("KEY is missing: which keys to put back; with --prefix, all that begin with it")
	case slices.Contains(f.keys, ""):
		return usage("--key is empty")
	case !f.yes && !f.dryRun && !isTerminal(env.in):
		return needsYes("there is no terminal to ask on, so give --yes; --dry-run shows what would be written")
	}
	t, err := env.targetOr(&f.from, name)
	if err != nil {
		return err
	}
	if t.cluster.CannotSign() { // so the saved keys have no signature
		f.again = append(f.again, trust.Flag)
	}
	client, err := t.dial()
	if err != nil {
		return err
	}
	defer client.Close()
	places := safetycopy.Places{Take: backup.TakeOptions{Cluster: t.cluster.Name, Spool: t.spool(), Command: t.command(),
		Version: t.build.Version, Host: hostname(), User: username()}}
	if places.Stores, err = t.repositoryOptions(ctx); err != nil {
		return err
	}
	repo, err := places.Containing(ctx, f.undo)
	if err != nil {
		return err
	}
	at := cmp.Or(f.undo, f.at) // by default without the captured changes, which have the mistake too
	finder, point, err := t.findPointIn(ctx, repo, state.Request{At: at, Whole: at == "", Writes: true})
	if err != nil {
		return err
	}
	if at == "" {
		t.printNote("%s", point)
	}
	defer finder.Close()
	r := f.Request
	r.Cluster, r.Point, r.Ranges = t.cluster.Name, point, restorekeys.Ranges(f.prefixes, f.keys)
	r.Undo, r.Quota, r.Kubernetes = f.undo != "", int64(t.cluster.Thresholds.Quota), t.cluster.KubernetesPrefixes()
	r.Scopes = t.cluster.Scopes()
	steps, unseen, err := restorekeys.Plan(ctx, finder, client, r)
	if err != nil {
		return err
	}
	writes := slices.DeleteFunc(slices.Clone(steps), func(s restorekeys.Step) bool { return s.Skip != "" })
	if err := showSteps(t.app, f, steps, len(writes)); err != nil {
		return err
	}
	if at == "" {
		offerBetterState(ctx, t, finder, repo, r)
	}
	if err := confirmWrites(ctx, t, f, len(writes)); err != nil {
		return err
	}
	var done restorekeys.Outcome
	if len(writes) > 0 && !f.dryRun {
		done, err = restorekeys.Apply(ctx, finder, client, places, writes)
	}
	if err != nil && done.Saved != "" {
		env.printNote("to continue, repeat the command%s", r.Repeat(f.at, finder.Now))
	}
	doubts := unseen || slices.ContainsFunc(steps, func(s restorekeys.Step) bool { return s.Uncertain })
	if doubts && !r.Undo {
		env.printNote("the state that was asked for is not known for some keys: requorum log %s shows its revision; "+
			"for the earlier state, give --at %s", t.cluster.Name, point.Ref())
	}
	if err == nil && !f.dryRun && (doubts || done.Left > 0) {
		err = codeError{code: exitPartly}
	}
	return printOutcome(t, f, point, steps, done, err)
}

// printOutcome ends the output with the command that undoes the writes, also after the error err, which it returns.
func printOutcome(t *target, f restoreKeysFlags, point state.Point, steps []restorekeys.Step, done restorekeys.Outcome,
	err error) error {
	head := pointJSON(point)
	if done.Saved != "" {
		undo := restorekeys.UndoCommand(t.command(), t.cluster.Name, done.Saved, f.again)
		head["saved"], head["undo"] = done.Saved, undo
		if err != nil && !errors.Is(err, errReported) {
			err = fmt.Errorf("%w\nto undo what was written:\n%s", err, undo)
		} else if !t.json() {
			t.printNote("to undo this:")
			fmt.Fprintln(t.out, undo)
		}
	}
	if t.json() {
		return errors.Join(err, stepsJSON(t.app, head, steps, done.Results))
	}
	return err
}

// showSteps shows the steps, unless only a program reads them.
func showSteps(a *app, f restoreKeysFlags, steps []restorekeys.Step, writes int) error {
	switch asks := writes > 0 && !f.dryRun && !f.yes; {
	case !a.json():
		return restorekeys.Show(a.out, steps)
	case asks: // stdout gets the same as JSON at the end
		return restorekeys.Show(a.err, steps)
	}
	return nil
}

// offerBetterState offers the command with the state just before the deletion, if the newest backup is another state.
func offerBetterState(ctx context.Context, t *target, finder *state.Finder, repo *repository.Repository,
	r restorekeys.Request) {
	ref, mass, err := r.FindDeletion(ctx, finder, repo)
	if err != nil {
		t.printNote("warning: %s", deletion.DescribeUnknown(err))
	}
	better := advice.Repeat(advice.At(ref)).Noting("puts the keys back as they were just before the deletion")
	switch p := r.Point; {
	case ref == "" && finder.Captured(ctx, p.Revision).Ref(p.Backup) != p.ID:
		t.printNote("warning: later values were captured, and need --at; to find their revision: requorum log %s "+
			"--since %s", t.cluster.Name, p.ID)
	case ref == "", ref == p.ID:
	case mass != nil:
		t.printNote("warning: %s; backup %s is not the state just before that", mass, p.ID)
		printInstead(t.app, better, mass.Acknowledge(decide.Request{Cluster: t.cluster.Name}))
	default:
		t.printNote("warning: changes were captured between backup %s and the last deletion of these keys", p.ID)
		printInstead(t.app, better)
	}
}

// printInstead prints commands that are better than the present one, which continues.
func printInstead(a *app, choices ...advice.Choice) {
	for i, c := range choices {
		choices[i].Command.Line = a.spell(c.Command)
	}
	if !a.quiet {
		fmt.Fprint(a.err, advice.Of(choices...).List("  try"))
	}
}

// confirmWrites asks if keys will be written, and returns an error unless the answer is yes.
func confirmWrites(ctx context.Context, t *target, f restoreKeysFlags, writes int) error {
	switch {
	case writes == 0:
		t.printNote("nothing to write; requorum log %s shows when keys were changed, for --at", t.cluster.Name)
	case f.dryRun:
		t.printNote("would write %s", catalog.Count(writes, "key"))
	case !f.yes:
		t.printNote("This writes %s into the running cluster %s.", catalog.Count(writes, "key"), t.cluster.Name)
		if confirmed, err := t.askName(ctx); err != nil || !confirmed {
			return errors.Join(err, errors.New("not confirmed: nothing was written"))
		}
	}
	return nil
}

func stepsJSON(a *app, head any, steps []restorekeys.Step, done map[string]restorekeys.Result) error {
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
