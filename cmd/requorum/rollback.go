package main

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/restore"
)

func newRollbackCommand(env *Env) *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "rollback CLUSTER [RUN]",
		Short: "Undo a restore",
		Long: `Undoes the last restore, or RUN. If no restored member has started yet, it renames the old data dirs back.
Otherwise it restores the cluster from the old data dirs, and refuses (exit code 14) if clients have written
since.

If there is nothing to undo, the exit code is 10. To undo a rollback, give its RUN.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return env.missingArgument(cmd, "CLUSTER")
			}
			return maxArgs(2)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return runRollback(cmd.Context(), env, args[0], strings.Join(args[1:], ""), f)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.plan, "dry-run", false, "show what would be done and change nothing")
	flags.BoolVar(&f.plan, "plan", false, "the same as --dry-run")
	flags.BoolVar(&f.discardWrites, "discard-writes", false, "give up what clients wrote to the new cluster")
	flags.BoolVar(&f.withoutHold, "without-hold", false,
		"let etcd start on the old data dirs, although a replica that lacks rows may be promoted")
	flags.StringVar(&f.as, "as", "", "undo the restore that built the cluster `NAME` from the backups of CLUSTER")
	f.add(cmd)
	return cmd
}

func runRollback(ctx context.Context, env *Env, name, run string, f restoreFlags) error {
	ctx, cancel := untilHangup(ctx)
	defer cancel(nil)
	t, r, err := prepareRestore(ctx, env, name, f)
	if err != nil {
		return err
	}
	if f.plan {
		return rollbackDryRun(ctx, t, r, run)
	}
	report, err := r.Rollback(ctx, run)
	return showRestore(t, report, err)
}

// rollbackDryRun plans the rollback, and answers the question with no.
func rollbackDryRun(ctx context.Context, t *target, r *restore.Restorer, run string) error {
	var planned restore.Plan
	r.DryRun = true
	r.Confirm = func(_ context.Context, plan restore.Plan) (bool, error) {
		planned = plan
		return false, nil
	}
	_, err := r.Rollback(ctx, run)
	if errors.Is(err, restore.ErrDeclined) {
		err = nil
	}
	return showPlan(t, planned, err)
}
