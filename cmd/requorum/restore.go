package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/store/trust"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/restore"
)

func newRestoreCommand(env *Env) *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "restore CLUSTER",
		Short: "Rebuild the whole cluster from a backup, and prove it",
		Long: `Shows what it will do and what is lost, and asks. Then it stops etcd, gives every member the restored data,
starts etcd, and checks that etcd and its clients, such as Patroni, work again. The old data dirs are kept
as DIR.before-RUN.

If it could lose data that you have not given up, it refuses (exit code 14), and prints the risk and the
command that continues. --yes does not override that. After an interruption, the same command continues, and
"requorum rollback" undoes it.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				return usage("to restore backup %s: requorum restore %s --at %[1]s", args[1], args[0])
			}
			return env.exactArgs("CLUSTER")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			f.plan = f.plan || f.dryRun
			return runRestore(cmd.Context(), env, args[0], f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.at, "at", "",
		"`WHAT` to restore: an id, exactly this revision, or a moment such as \"2h ago\" "+
			"(default the newest)")
	flags.StringVar(&f.before, "before", "", "the state before the last change of `KEY`")
	flags.StringVar(&f.from, "from", "",
		"`SOURCE`: store, store:NAME, survivor:MEMBER or file:PATH "+
			"(default the freshest of backups and, without a quorum, members' own data)")
	flags.BoolVar(&f.plan, "plan", false, "show what would be done and change nothing")
	flags.BoolVar(&f.dryRun, "dry-run", false, "the same as --plan")
	flags.BoolVar(&f.resume, "resume", false, "continue an unfinished run, and do not begin a new one")
	flags.StringVar(&f.replaceHealthy, "replace-healthy", "",
		"replace the healthy cluster `NAME`; what it wrote since the backup is lost")
	flags.StringVar(&f.as, "as", "",
		"build a cluster of its own with this `NAME`, on other members, from the backups of CLUSTER "+
			"or, with --from survivor:MEMBER, from the disk of one of its members")
	flags.BoolVar(&f.otherCluster, "other-cluster", false, "install data of another cluster")
	flags.BoolVar(&f.setPassword, "set-password", false,
		"give the configured user the configured password, instead of that in the backup")
	addGone(flags, &f.gone)
	f.addEmpty(cmd)
	f.add(cmd)
	return cmd
}

// prepareRestore returns the restore for restore and rollback, and the cluster that it builds: name, or the one of
// --as.
func prepareRestore(ctx context.Context, env *Env, name string, f restoreFlags) (*target, *restore.Restorer, error) {
	env.resumes = true
	if _, err := state.ParseRef(f.at, now()); err != nil { // before any host or store is asked
		return nil, nil, err
	}
	if f.before != "" {
		if f.at != "" {
			return nil, nil, usage("--before finds the revision itself: without --at")
		}
		f.at = restore.BeforeKey + f.before
	}
	t, err := env.target(name)
	if err != nil {
		return nil, nil, err
	}
	if t, err = t.elsewhere(ctx, &f); err != nil {
		return nil, nil, err
	}
	if err := t.spool().Ready(0); err != nil {
		return nil, nil, err
	}
	if err := t.applyGone(ctx, &f); err != nil {
		return nil, nil, err
	}
	t.narrate()
	r, err := t.restorer(ctx, f)
	return t, r, err
}

func runRestore(ctx context.Context, env *Env, name string, f restoreFlags) error {
	ctx, cancel := untilHangup(ctx)
	defer cancel(nil)
	t, r, err := prepareRestore(ctx, env, name, f)
	if err != nil {
		return err
	}
	if f.plan {
		plan, err := r.Plan(ctx)
		return showPlan(t, plan, err)
	}
	report, err := r.Run(t.waitWhileBusy(ctx))
	if report.OK && f.members != "" {
		t.printNote("%s is not configured yet: add it to the configuration, with the members of %s and stores: [%s], "+
			"so that it is backed up from now on", f.as, f.members, strings.Join(t.cluster.Stores, ", "))
	}
	return showRestore(t, report, err)
}

// showPlan prints a plan, if there is one, and returns err.
func showPlan(t *target, plan restore.Plan, err error) error {
	t.reporter.Close()
	if t.json() {
		if err != nil {
			return err
		}
		return t.printJSON(plan)
	}
	if plan.TargetRevision > 0 || plan.Replace != nil { // else planning has ended before it had a source
		t.printPlan(t.out, plan)
	}
	if err == nil && t.brief != nil {
		fmt.Fprint(t.out, safetext.Wrap("Nothing was changed. To do it: "+t.repeat(nil, "plan", "dry-run")+"\n"))
	}
	return err
}

// showRestore prints the report of a run, also if the run failed, and returns err.
func showRestore(t *target, report restore.Report, err error) error {
	t.reporter.Close()
	if report.Run == "" {
		return err
	}
	if report.Backup != "" && t.cluster.CannotSign() {
		defer t.printNote("This machine cannot sign backups yet: %s", trust.AddSigner(t.cluster.Name))
	}
	if t.json() {
		return t.printResult(report, err)
	}
	showReport(t, report)
	return err
}
