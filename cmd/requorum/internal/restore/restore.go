// Package restore has the commands that change the members of a cluster, and those about their runs: restore, rollback,
// replace-member, restore-files, defrag and runs.
package restore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/summary"
)

func NewRestoreCommand(env *wiring.Env) *cobra.Command {
	var f wiring.RestoreFlags
	var local hostlessFlags
	cmd := &cobra.Command{
		Use:   "restore [CLUSTER] [ID]",
		Short: "Rebuild the whole cluster from a backup, and prove it",
		Long: `Rebuilds the cluster from a backup. There are two ways.

With the configuration from init, run "requorum restore". It shows what it will do and what is lost, and asks.
Then it stops etcd, restores the data on every member, and starts etcd again with its usual unit or command. It checks
that etcd and its clients, such as Patroni, work again, and takes a new backup. It keeps the old data dirs. To undo
the restore, run "requorum rollback".

With --data-dir, it needs no configuration, root or SSH. You stop and start etcd yourself:
  1. Stop etcd if it runs. Then restore the data:
     requorum restore --store STORE --data-dir DIR [--at '10m ago']
  2. Start etcd.
  3. Run the command that step 1 printed, which verifies the restore.

With several members or with Patroni, there are more steps. Stop etcd on every host, restore the data on one of
them, and follow the printed steps.

ID chooses a backup, and means the same as --at ID.

Both ways refuse a risky restore (exit code 14), such as one over a healthy cluster. The message names the flag that
accepts the risk. After an interruption, repeat the same command.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && (local.isHostless() || env.HasSourceFlags(cmd)) {
				return nil
			}
			return env.ClusterAndOptional(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if key := local.source.Key; isEtcdKey(key) && local.source.Cert == "" {
				local.source.Key = "" // so that the offer does not take it for a certificate's key
				return refuseKey(env, strings.Join(args[:min(1, len(args))], ""), key)
			}
			if len(args) == 2 {
				if err := readArgument(env, args[0], args[1]); err != nil {
					return err
				}
				args = args[:1]
			}
			if err := f.ValidatePoint(); errors.Is(err, dbfile.ErrKeyList) {
				return offerKeys(env, err, "the keys of the file", args...)
			}
			if err := local.validate(cmd); err != nil {
				return err
			}
			if local.isHostless() {
				call := hostlessCall{hostlessFlags: local, env: env, terminal: &terminal{App: env.App},
					name: strings.Join(args, ""), request: f.RestoreRequest}
				return call.run(cmd.Context())
			}
			if err := cli.RequireName(env.App, cmd); err != nil {
				return err
			}
			if strings.HasPrefix(f.From, "file:") && env.LacksStore(&local.source) {
				return cluster.RefuseWithoutDataDir(message.Repeat())
			}
			if err := f.ValidatePoint(); err != nil {
				return err
			}
			c, err := openForRun(env, &local.source, strings.Join(args, ""))
			if err != nil {
				return err
			}
			return RunRestore(cmd.Context(), env.App, c, f.RestoreRequest, Typed)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.At, "at", "",
		"restore to this `POINT`: a backup ID, a revision, or a moment such as \"2h ago\" "+
			"(default: the newest backup with its captured changes)")
	flags.StringVar(&f.Before, "before", "", "go back to just before the last change of `KEY`")
	flags.StringVar(&f.From, "from", "",
		"take the data from this `SOURCE`: \"file:PATH\" (a snapshot, or the copy of a data dir), "+
			"\"survivor:MEMBER\" (a member's data dir), "+
			"\"store:NAME\" (the backups in one store), or just \"store\" (those in any store). "+
			"Without this flag, requorum chooses, and shows its choice")
	cli.AddPlan(cmd, &f.Plan, "show what would be done and change nothing")
	flags.BoolVar(&f.Resume, "resume", false, "continue an unfinished run, and do not begin a new one")
	flags.StringVar(&f.ReplaceHealthy, "replace-healthy", "",
		"restore although the `CLUSTER` with this name is healthy. Writes after the restored point are lost")
	flags.StringVar(&f.As, "as", "",
		"restore into a new, separate cluster with this `NAME`, on other members")
	flags.BoolVar(&f.OtherCluster, "other-cluster", false, "accept a backup of another cluster")
	flags.BoolVar(&f.SetPassword, "set-password", false,
		"in the restored data, give requorum's etcd user its configured password")
	flags.StringArrayVar(&f.Gone, "gone", nil,
		"short for --without `NAME` --fenced NAME. It also gives up the Patroni node on that machine; may be repeated")
	f.AddEmpty(cmd)
	f.Add(cmd)
	local.add(cmd)
	return cmd
}

// readArgument makes the argument after the cluster the value of --at. A key leads to restore-keys.
func readArgument(env *wiring.Env, name, arg string) error {
	if strings.HasPrefix(arg, "/") {
		return refuseKey(env, name, arg)
	}
	if env.Flags.Changed("at") {
		return message.Usage("either %s or --at: both choose the state to restore", arg)
	}
	return cli.MoveToFlag(env.App, arg, "at", arg)
}

// isEtcdKey reports whether the value of --key is probably meant as for restore-keys, because no such file exists.
func isEtcdKey(value string) bool {
	_, err := os.Stat(value)
	return strings.HasPrefix(value, "/") && errors.Is(err, fs.ErrNotExist)
}

// refuseKey returns the error for a key that was given to restore.
func refuseKey(env *wiring.Env, name, key string) error {
	return offerKeys(env, message.Usage("%s is a key, and restore replaces the whole cluster", key), "this key", name, key)
}

// offerKeys adds restore-keys with some arguments to an error, in a form that also runs without a terminal. what names
// the keys. An empty argument is a cluster without a name.
func offerKeys(env *wiring.Env, err error, what string, args ...string) error {
	args = slices.DeleteFunc(args, func(arg string) bool { return arg == "" })
	putBack := message.Run("restore-keys", args...).Noting("puts " + what + " back")
	putBack.Command.IsGlobal = len(args) == 0 // it needs no name either

	// --yes does not apply to a command that cannot name the same state.
	state, answers := []string{"at"}, []string{"plan", "dry-run"}
	from := env.Flags.Lookup("from").Value.String()
	if strings.HasPrefix(from, "file:") {
		state, from = append(state, "from"), ""
	}
	if from == "" && !env.Flags.Changed("before") {
		answers = append(answers, "yes")
	}
	for _, flag := range slices.Concat(state, answers) {
		putBack = putBack.With(cli.FlagsOf("--"+flag, env.Flags.Lookup(flag))...)
	}
	putBack.Command = cli.WithOverrides(env.App, putBack.Command)

	if !slices.ContainsFunc(answers, env.Flags.Changed) && !cli.IsTerminal(env.In) {
		putBack = putBack.With(message.Switch("--plan")).
			Noting("shows the change; with --yes instead, it puts " + what + " back")
	}
	return &message.Error{Err: err, Offer: message.Of(putBack)}
}

// openForRun returns the cluster of a restore or a rollback. The database of an unfinished run stays in the spool.
func openForRun(env *wiring.Env, source *wiring.SourceFlags, name string) (*cluster.Cluster, error) {
	env.Resumes = true
	c, err := env.Cluster(source, name)
	if err != nil {
		return nil, err
	}
	if !c.IsByFlags() { // which is refused
		env.OutliveHangup(c.Spool().Dir, name)
	}
	return c, nil
}

// RunRestore restores a cluster on its hosts, and prints the plan or the result.
func RunRestore(ctx context.Context, a *cli.App, c *cluster.Cluster, r cluster.RestoreRequest, role Role) error {
	if flag, isMissing := c.FindMissingKey(ctx); isMissing { // the refusal offers a restore with --data-dir
		a.SuggestKey(flag)
	}
	t := &terminal{App: a, summary: summary.Writer{Gone: r.Gone}}
	result, err := c.Restore(ctx, r, t)
	if r.Plan {
		return t.showPlanned(result.Plan, err, role)
	}
	return t.showResult(result.Report, err, role)
}

// RunDemoRestore restores the members of the demo without a question, and prints the report.
func RunDemoRestore(ctx context.Context, a *cli.App, c *cluster.Cluster) (restore.Report, error) {
	t := &terminal{App: a, summary: summary.Writer{HasOwnMembers: true}}
	r, err := c.Restorer(ctx, cluster.RestoreRequest{Progress: t.Watch(c)})
	if err != nil {
		return restore.Report{}, err
	}
	report, err := r.Run(ctx, restore.Request{})
	a.Reporter.Close()
	if report.Run != "" {
		t.showReport(c.Settings.Name, report)
	}
	return report, err
}
