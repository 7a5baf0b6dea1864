package restore

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
)

func NewReplaceMemberCommand(env *wiring.Env) *cobra.Command {
	var f cluster.ReplaceRequest
	cmd := &cobra.Command{
		Use:   "replace-member [CLUSTER] NAME",
		Short: "Replace one lost member while the others keep serving",
		Long: `For a cluster that has its quorum. It removes the lost member, adds it again as a learner with an empty data
dir, and promotes it when it has caught up. The old data dir is kept as DIR.before-RUN. You need not change
the member's --initial-cluster flags.

It refuses (exit code 14) to replace a healthy member. After an interruption, the same command continues,
and "requorum rollback" abandons the replacement.`,
		Args: env.ExactArgs("CLUSTER", "NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := env.Configured(args[0])
			if err != nil {
				return err
			}
			f.Member = args[1]
			env.OutliveHangup(c.Spool().Dir, c.Settings.Name)
			return RunReplaceMember(cmd.Context(), env.App, c, f, Typed)
		},
	}
	flags := cmd.Flags()
	cli.AddPlan(cmd, &f.Plan, "show what would be done and change nothing")
	flags.BoolVarP(&f.Yes, "yes", "y", false, "skip the confirmation; all safety checks still apply")
	flags.BoolVar(&f.Resume, "resume", false, "continue an unfinished run, and do not begin a new one")
	flags.StringVar(&f.TakeOver, "take-over", "", "continue the run with the ID `RUN`, whose process has died")
	flags.StringVar(&f.ReplaceHealthy, "replace-healthy", "", "replace the member `NAME` although it serves, or is ahead")
	flags.StringArrayVar(&f.Fenced, "fenced", nil,
		"take the place of the member `NAME`, which is powered off and no longer configured")
	flags.BoolVar(&f.OtherCluster, "other-cluster", false,
		"replace the member although its disk has data of another cluster")
	return cmd
}

// RunReplaceMember replaces a member, and prints the plan or the result.
func RunReplaceMember(ctx context.Context, a *cli.App, c *cluster.Cluster, r cluster.ReplaceRequest, role Role) error {
	t := &terminal{App: a}
	result, err := c.ReplaceMember(ctx, r, t)
	if r.Plan {
		return t.showPlanned(result.Plan, err, role)
	}
	return t.showResult(result.Report, err, role)
}
