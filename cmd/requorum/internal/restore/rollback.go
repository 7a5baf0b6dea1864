package restore

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
)

func NewRollbackCommand(env *wiring.Env) *cobra.Command {
	var f wiring.RestoreFlags
	var r cluster.RollbackRequest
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
			c, err := openForRun(env, &wiring.SourceFlags{}, args[0])
			if err != nil {
				return err
			}
			r.RebuildRequest, r.Run = f.RebuildRequest, strings.Join(args[1:], "")
			return RunRollback(cmd.Context(), env.App, c, r, Typed)
		},
	}
	flags := cmd.Flags()
	cli.AddPlan(cmd, &f.Plan, "show what would be done and change nothing")
	flags.BoolVar(&r.DiscardWrites, "discard-writes", false, "give up what clients wrote to the new cluster")
	flags.BoolVar(&r.WithoutHold, "without-hold", false,
		"let etcd start on the old data dirs, although a replica that lacks rows may be promoted")
	flags.StringVar(&f.As, "as", "", "undo the restore that built the cluster `NAME` from the backups of CLUSTER")
	f.Add(cmd)
	return cmd
}

// RunRollback undoes a run, and prints the plan or the result.
func RunRollback(ctx context.Context, a *cli.App, c *cluster.Cluster, r cluster.RollbackRequest, role Role) error {
	t := &terminal{App: a}
	result, err := c.Rollback(ctx, r, t)
	if r.Plan {
		return t.showPlanned(result.Plan, err, role)
	}
	return t.showResult(result.Report, err, role)
}
