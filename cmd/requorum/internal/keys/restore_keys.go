package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair/undelete"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// RestoreKeysFlags are the flags of restore-keys.
type RestoreKeysFlags struct {
	request          undelete.KeysRequest // only its switches
	from             wiring.SourceFlags
	Prefixes, keys   []string
	At, undo         string
	all, dryRun, Yes bool
	hasTerminal      bool
	again            []message.Flag // the given flags that an undo needs, too
}

func NewRestoreKeysCommand(env *wiring.Env) *cobra.Command {
	f := RestoreKeysFlags{from: wiring.SourceFlags{Restores: true, MayRedirect: true}}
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

With --from, it needs no store. The safety copy then stays on this machine, in --spool-dir.

Exit code 0 means that the named keys have the values asked for. The code is 3 if some have not, or may not have,
and 10 if no past value is known.`,
		Example: `  requorum restore-keys /app/db_host
  requorum restore-keys /app/db_host --store /mnt/backups
  requorum restore-keys /app/ --prefix
  requorum restore-keys --prefix /app/ --at "2h ago"

  # In a script, add --overwrite and --yes instead of answering the question:
  requorum restore-keys /app/db_host --at "2h ago" --overwrite --yes`,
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
	flags.StringArrayVar(&f.Prefixes, "prefix", nil,
		"all keys that begin with `PREFIX`; may be repeated")
	cli.AddKeyIsPrefix(cmd, &isPrefix)
	flags.StringArrayVar(&f.keys, "key", nil, "an etcd `KEY` to put back; may be repeated")
	flags.BoolVar(&f.all, "all-keys", false, "every key of the cluster")
	wiring.AddAt(cmd, &f.At)
	flags.Lookup("at").Usage = "take the values from this `POINT`: a revision, a moment such as \"2h ago\", or a " +
		"backup ID"
	flags.BoolVar(&f.request.Overwrite, "overwrite", false,
		"also put back the changed keys, not only the deleted ones; needs --at")
	flags.BoolVar(&f.request.Exact, "exact", false,
		"like --overwrite, and also delete keys that did not exist at that time")
	flags.StringVar(&f.undo, "undo", "", "undo the restore-keys run that printed this `ID`")
	flags.BoolVar(&f.request.OtherCluster, "other-cluster", false, "accept keys from a backup of another cluster")
	flags.BoolVar(&f.request.IgnoreQuota, "ignore-quota", false, "write the keys even if they could fill etcd's quota")
	cli.AddPlan(cmd, &f.dryRun, "only show what would be written")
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

// Mistakes in the flags of restore-keys.
var (
	errEmptyPrefix  = message.Usage("--prefix is empty: for every key of the cluster, give --all-keys")
	errEmptyKey     = message.Usage("--key is empty")
	errAllAndSome   = message.Usage("either --all-keys, or --prefix and --key")
	errUndoAndAt    = message.Usage("either --undo or --at")
	errResetNeedsAt = message.Usage("--overwrite and --exact need --at: the state to which existing keys are reset")
	errUndoAndFile  = message.Usage("either --undo or --from")
	errNoSelection  = message.Usage("KEY is missing: which keys to put back; with --prefix, all that begin with it")
)

// RunRestoreKeys puts keys back into the running cluster name.
func RunRestoreKeys(ctx context.Context, env *wiring.Env, f RestoreKeysFlags, name string) error {
	if err := f.validate(); err != nil {
		return err
	}
	f.hasTerminal = cli.IsTerminal(env.In)
	if f.mayAsk() && !f.hasTerminal {
		return message.NeedsYes("there is no terminal to ask on, so give --yes; --plan shows what would be written")
	}

	isStoreless := (f.from.HasFile() || f.undo != "") && env.LacksStore(&f.from)
	t, err := f.findTarget(ctx, env, name, isStoreless)
	if err != nil {
		return err
	}
	if err := f.from.UseFile(t); err != nil {
		return err
	}
	if f.from.Redirects() {
		f.again = append(f.again, message.Flag{Name: "--endpoints", Value: strings.Join(f.from.Endpoints, ",")})
	}
	if t.Settings.CannotSign() { // so the saved keys have no signature
		f.again = append(f.again, message.Switch(archive.UnsignedFlag))
	}

	run := &keysRun{target: t, flags: f, places: backup.SafetyCopyPlaces{HasNoStore: isStoreless}}
	run.client, err = t.Dial()
	if err != nil {
		return err
	}
	defer run.client.Close()

	point, err := run.openPast(ctx)
	if err != nil {
		return err
	}
	defer run.finder.Close()

	plan, err := undelete.NewKeysPlan(ctx, run.finder, run.client, run.newRequest(ctx, point))
	if err != nil {
		return err
	}

	decision := decideWrites(f, plan)
	if err := run.show(ctx, plan, decision); err != nil {
		return err
	}
	if err := run.confirmWrites(ctx, decision); err != nil {
		return err
	}
	return run.carryOut(ctx, plan, decision)
}

// findTarget returns the cluster that gets the keys.
func (f *RestoreKeysFlags) findTarget(ctx context.Context, env *wiring.Env, name string,
	isStoreless bool) (*wiring.Target, error) {
	if !isStoreless {
		return env.TargetOr(&f.from, name)
	}

	f.from.MayRedirect = false // there are no configured endpoints
	t, err := wiring.TargetOrStoreless(env, &f.from, name)
	if err != nil {
		return nil, err
	}
	env.UseFlags(t.Settings.Name) // the undo must reach the same etcd
	env.Sweep(ctx, t.Spool().Dir)
	return t, nil
}

// A keysRun is one call of restore-keys, with its connections.
type keysRun struct {
	target *wiring.Target
	flags  RestoreKeysFlags
	client *etcd.Client

	places backup.SafetyCopyPlaces // where the present keys are saved
	repo   *repository.Repository  // with the past state
	finder *history.Finder
}

// openPast opens the stores, and returns the state that the flags name, or else the newest stored one. After a
// success, the caller closes r.finder.
func (r *keysRun) openPast(ctx context.Context) (point history.Point, err error) {
	t := r.target
	r.places.Take = backup.TakeOptions{Cluster: t.Settings.Name, Spool: t.Spool(), Command: t.Command(),
		Version: t.Build.Version, Host: cluster.Hostname(), User: cluster.DescribeUser()}
	r.places.Stores, err = t.RepositoryOptions(ctx)
	if err != nil {
		return point, err
	}

	r.repo, err = r.places.Containing(ctx, r.flags.undo)
	if err != nil {
		return point, err
	}

	if id := r.flags.undo; id != "" && r.places.HasNoStore {
		if _, isSaved := history.Load(ctx, r.repo).Backup(id); !isSaved {
			return point, message.Usage("%s has no safety copy %s: give the -c, --store or --spool-dir of the run that saved it",
				t.Spool().Dir, id)
		}
	}

	wanted := history.Request{At: cmp.Or(r.flags.undo, r.flags.At), Writes: true, Undoes: r.flags.undo != ""}
	if r.flags.namesState() {
		r.finder, point, err = t.FindPointIn(ctx, r.repo, wanted)
		return point, err
	}

	if r.finder, err = t.FinderIn(ctx, r.repo); err != nil {
		return point, err
	}
	if point, err = t.Resolve(ctx, r.finder, wanted); err != nil {
		r.finder.Close()
	} else if point.Note != "" {
		t.PrintNote("%s", point.Note)
	}
	return point, err
}

// newRequest returns what the flags and the configuration ask for.
func (r *keysRun) newRequest(ctx context.Context, point history.Point) undelete.KeysRequest {
	f, configured := r.flags, r.target.Settings

	request := f.request
	request.Point, request.Undo, request.Searches = point, f.undo != "", !f.namesState()
	request.Keys, request.Prefixes = f.keys, f.Prefixes
	if len(f.keys)+len(f.Prefixes) == 0 {
		request.Prefixes = []string{""}
	}
	if request.Searches && len(request.Prefixes) > 0 {
		request.Acknowledged = decide.DeletionIntent.Read(ctx, r.repo, point.Line, time.Time{})
	}

	request.Overwrite = request.Overwrite || f.asksToOverwrite()
	request.HasDefaultEndpoint, request.IsRedirected = r.target.HasDefaultEndpoint, f.from.Redirects()
	request.Cluster, request.Quota = configured.Name, int64(configured.Thresholds.Quota)
	request.Kubernetes, request.Scopes = configured.KubernetesPrefixes(), configured.Scopes()
	return request
}

// carryOut saves and writes the keys if the decision is to write, and prints the result in any case.
func (r *keysRun) carryOut(ctx context.Context, plan undelete.KeysPlan, d writeDecision) (err error) {
	t := r.target

	var done undelete.KeysOutcome
	if d.changesCluster() {
		done, err = undelete.ApplyKeys(ctx, r.finder, r.client, r.places, d.writes)
	}

	mayBeMissed := r.flags.At != "" && t.File == nil && r.finder.Unlisted() == nil
	if err == nil && d.changesCluster() && mayBeMissed {
		check.TargetOf(t.Cluster).SettleMissed(ctx, r.repo)
	}

	if isInterrupted := err != nil && done.Saved != ""; isInterrupted {
		t.PrintNote("to continue, repeat the command%s", r.describeRepetition(plan))
	}
	if plan.HasDoubts && r.flags.At != "" {
		t.PrintNote("the state that was asked for is not known for some keys: %s shows its revision; "+
			"for the earlier state, give --at %s", r.spellLog(), plan.Point.Ref())
	}

	if code := chooseExitCode(r.flags, plan, done); err == nil && code != exitcode.OK {
		err = cli.CodeError{Code: code}
	}
	return printOutcome(t, r.flags, plan.Point, plan.Steps, done, err)
}

// describeRepetition returns the words for what a repeated command needs to write the same values.
func (r *keysRun) describeRepetition(plan undelete.KeysPlan) string {
	switch {
	case len(plan.Named) == 1 && plan.Named[0].Exists() && r.flags.asksToOverwrite():
		return " with --at " + plan.Point.Ref() + " --overwrite"
	case r.flags.undo != "", len(plan.Named) > 0:
		return ""
	case plan.Point.Exact():
		return " with --at " + plan.Point.Ref()
	}
	ref, _ := history.ParseRef(r.flags.At, r.finder.Now) // it was resolved; the point would also select the uncertain keys
	return " with --at " + ref.String()
}

// spellUndo returns the command that puts the keys of a safety copy back. A script may run it in another directory, and
// a variable may be set for one command, so it names the configuration in these cases.
func spellUndo(t *wiring.Target, f RestoreKeysFlags, saved string) string {
	undo := message.Run("restore-keys", t.Settings.Name).With(message.Each("--undo", saved)...).With(f.again...).Command
	isForScript := t.JSON() || !cli.IsScreen(t.App)
	if isForScript || os.Getenv(config.FileVariable) != "" {
		undo.Program = t.Command()
	}
	return t.Spell(undo)
}

// printOutcome ends the output with the command that undoes the writes, also after the error err, which it returns.
func printOutcome(t *wiring.Target, f RestoreKeysFlags, point history.Point, steps []undelete.KeyStep,
	done undelete.KeysOutcome, err error) error {
	head := wiring.PointJSON(point)
	if done.Saved != "" {
		undo := spellUndo(t, f, done.Saved)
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

// confirmWrites announces the decision. If it needs a confirmation, confirmWrites returns an error unless it gets one.
func (r *keysRun) confirmWrites(ctx context.Context, d writeDecision) error {
	t, keys := r.target, catalog.Count(len(d.writes), "key")

	switch d.action {
	case showOnly:
		t.PrintNote("would write %s", keys)
	case writeIfConfirmed:
		where := ""
		if t.IsByFlags() || r.flags.from.Redirects() { // the cluster's name does not show which etcd the flags reach
			where = " at " + strings.Join(r.client.Endpoints(), ", ")
		}
		t.PrintNote("This changes %s in the running cluster %q%s.", keys, t.Settings.Name, where)

		shown, show := r.offerValues(d)
		confirmed, err := wiring.AskNameOrShow(ctx, t, shown, show)
		if err != nil || !confirmed {
			return errors.Join(err, errors.New("not confirmed: nothing was written"))
		}
	}
	return nil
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
