package restore

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/restore"
)

func NewRollbackCommand(env *wiring.Env) *cobra.Command {
	var f wiring.RestoreFlags
	cmd := &cobra.Command{
		Use:   "rollback [CLUSTER] [RUN]",
		Short: "Undo a restore",
		Long: `Undoes the last restore, or RUN. If no restored member has started yet, it renames the old data dirs back.
Otherwise it restores the cluster from the old data dirs, and refuses (exit code 14) if clients have written
since. Of an unfinished replace-member, it removes the learner.

If there is nothing to undo, the exit code is 10. To undo a rollback, give its RUN.

It needs a configuration. To undo restore --data-dir, stop etcd, and put the old data dir back.`,
		Args: env.ClusterAndOptional,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.RequireName(env.App, cmd); err != nil {
				return err
			}
			return runRollback(cmd.Context(), env, args[0], strings.Join(args[1:], ""), f)
		},
	}
	flags := cmd.Flags()
	cli.AddPlan(cmd, &f.Plan, "show what would be done and change nothing")
	flags.BoolVar(&f.DiscardWrites, "discard-writes", false, "give up what clients wrote to the new cluster")
	flags.BoolVar(&f.WithoutHold, "without-hold", false,
		"let etcd start on the old data dirs, although a replica that lacks rows may be promoted")
	flags.StringVar(&f.As, "as", "", "undo the restore that built the cluster `NAME` from the backups of CLUSTER")
	f.Add(cmd)
	return cmd
}

func runRollback(ctx context.Context, env *wiring.Env, name, run string, f wiring.RestoreFlags) error {
	ctx, end := cluster.WaitOnce(ctx)
	defer end()
	t, r, err := prepareRestore(ctx, env, name, f)
	if err != nil {
		return err
	}
	if f.Plan {
		return rollbackDryRun(ctx, t, r, run)
	}
	report, err := r.Rollback(ctx, run)
	return showRestore(t, report, err)
}

// rollbackDryRun plans the rollback, and answers the question with no.
func rollbackDryRun(ctx context.Context, t *wiring.Target, r *restore.Restorer, run string) error {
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
