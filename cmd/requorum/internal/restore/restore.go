// Package restore has the commands that change the members of a cluster, and those about their runs: restore, rollback,
// replace-member, restore-files, defrag and runs.
package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
)

func NewRestoreCommand(env *wiring.Env) *cobra.Command {
	f := wiring.RestoreFlags{ChecksLaterWrites: true}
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
			if len(args) == 2 {
				if err := readArgument(env, args[0], args[1]); err != nil {
					return err
				}
				args = args[:1]
			}
			if err := local.validate(cmd); err != nil {
				return err
			}
			if local.isHostless() {
				call := hostlessCall{hostlessFlags: local, env: env, cluster: strings.Join(args, ""), flags: f}
				return call.run(cmd.Context())
			}
			if err := cli.RequireName(env.App, cmd); err != nil {
				return err
			}
			if strings.HasPrefix(f.From, "file:") && env.LacksStore(&local.source) {
				return cluster.RefuseWithoutDataDir(message.Repeat())
			}
			f.Source = local.source
			return runRestore(cmd.Context(), env, strings.Join(args, ""), f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.At, "at", "",
		"restore to this `POINT`: a backup ID, a revision, or a moment such as \"2h ago\" "+
			"(default: the newest backup, and the writes saved since)")
	flags.StringVar(&f.Before, "before", "", "go back to just before the last change of `KEY`")
	flags.StringVar(&f.From, "from", "",
		"take the data from this `SOURCE`: \"file:PATH\" (a snapshot), \"survivor:MEMBER\" (a member's data dir), "+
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
		putBack := message.Run("restore-keys", append(strings.Fields(name), arg)...).With(cli.FlagsOf("--at",
			env.Flags.Lookup("at"))...)
		putBack.Command = cli.WithOverrides(env.App, putBack.Command)
		return &message.Error{Err: message.Usage("%s is a key, and restore replaces the whole cluster", arg),
			Offer: message.Of(putBack.Noting("puts this key back"))}
	}
	if env.Flags.Changed("at") {
		return message.Usage("either %s or --at: both choose the state to restore", arg)
	}
	return cli.MoveToFlag(env.App, arg, "at", arg)
}

// readPoint checks --at before any host or store is asked, and turns --before into it.
func readPoint(f *wiring.RestoreFlags) error {
	if _, err := history.ParseRef(f.At, cli.Now()); err != nil {
		return err
	}
	if f.Before == "" {
		return nil
	}

	if f.At != "" {
		return message.Usage("--before finds the revision itself: without --at")
	}
	f.At = restore.BeforeKey + f.Before
	return nil
}

// prepareRestore returns the restore for restore and rollback, and the cluster that it builds: name, or the one of
// --as.
func prepareRestore(ctx context.Context, env *wiring.Env, name string,
	f wiring.RestoreFlags) (*wiring.Target, *restore.Restorer, error) {
	env.Resumes = true
	if err := readPoint(&f); err != nil {
		return nil, nil, err
	}
	t, err := env.TargetOr(&f.Source, name)
	if err != nil {
		return nil, nil, err
	}
	if t.IsByFlags() {
		wiring.SuggestMissingKey(ctx, t)
		return nil, nil, t.RefuseWithoutHosts()
	}
	t.OutliveHangup(t.Spool().Dir, name)
	if t.Cluster, err = t.Elsewhere(ctx, &f.RestoreRequest); err != nil {
		return nil, nil, err
	}
	if err := t.Spool().Ready(0); err != nil {
		return nil, nil, err
	}
	t.SayAsking()
	t.AskAhead(ctx)
	if err := t.ApplyGone(ctx, &f.RestoreRequest); err != nil {
		return nil, nil, err
	}
	t.Narrate()
	t.Summary.Gone = f.Gone
	r, err := t.Restorer(ctx, t.Request(f))
	return t, r, err
}

func runRestore(ctx context.Context, env *wiring.Env, name string, f wiring.RestoreFlags) error {
	ctx, end := cluster.WaitOnce(ctx)
	defer end()
	t, r, err := prepareRestore(ctx, env, name, f)
	if err != nil {
		return err
	}

	if f.Plan {
		plan, err := r.Plan(ctx)
		return showPlan(t, plan, err)
	}

	report, err := r.Run(t.WaitWhileBusy(ctx))
	if report.OK && f.Members != "" {
		t.PrintNote("%s is not configured yet: add it to the configuration, with the members of %s and stores: [%s], "+
			"so that it is backed up from now on", f.As, f.Members, strings.Join(t.Settings.Stores, ", "))
	}
	return showRestore(t, report, err)
}

// showPlan prints a plan, if there is one, and returns err.
func showPlan(t *wiring.Target, plan restore.Plan, err error) error {
	t.Reporter.Close()
	if t.JSON() {
		if err != nil {
			return err
		}
		return t.PrintJSON(plan)
	}
	if plan.TargetRevision > 0 || plan.Replace != nil { // else planning has ended before it had a source
		t.PrintPlan(t.Out, plan)
	}
	if err == nil && !t.IsRemedy {
		fmt.Fprintln(t.Prose(t.Out), "Nothing was changed. To do it:", t.Repeat(nil, "plan", "dry-run"))
	}
	return err
}

// showRestore prints the report of a run, also if the run failed, and returns err.
func showRestore(t *wiring.Target, report restore.Report, err error) error {
	t.Reporter.Close()
	if report.Run == "" {
		return err
	}
	if report.Backup != "" && t.Settings.CannotSign() {
		defer t.PrintNote("This machine cannot sign backups yet: %s", archive.AddSigner(t.Settings.Name))
	}
	if t.JSON() {
		return t.PrintResult(report, err)
	}
	showDetail(t, t.Settings.Name, report)
	if errors.Is(err, restore.ErrPartly) && repairTellsResult(t, report) {
		t.Summary.Findings(report)
		return cli.CodeError{Code: exitcode.Partly}
	}
	_, isUnfinished := errors.AsType[*restore.Stopped](err)
	switch isStep := t.IsRebuilding && !isUnfinished; {
	case isStep && err == nil:
		t.Summary.Findings(report)
		return nil
	case isStep && errors.Is(err, restore.ErrAgents):
		t.Summary.Findings(report)
		return cli.CodeError{Code: exitcode.Agents}
	}
	if t.IsRemedy && err == nil {
		t.Summary.ReportStep(report, t.Settings.Name)
		return nil
	}
	t.Summary.Report(report, t.Settings.Name)
	return err
}

// repairTellsResult reports whether a repair goes on to say all that the result would: that machines are gone, and how
// to replace them. It does not know the steps for a control plane.
func repairTellsResult(t *wiring.Target, report restore.Report) bool {
	hasControlPlane := func(m config.Member) bool { return m.ServiceProperties().HasControlPlane }
	return t.IsRemedy && len(report.Gone) > 0 && slices.Equal(report.PartlyKinds, []string{"left_out"}) &&
		!slices.ContainsFunc(t.Settings.Members, hasControlPlane)
}
