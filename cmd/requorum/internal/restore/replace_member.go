package restore

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
)

func NewReplaceMemberCommand(env *wiring.Env) *cobra.Command {
	var f wiring.RestoreFlags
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
			return runReplaceMember(cmd.Context(), env, args[0], args[1], f)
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

func runReplaceMember(ctx context.Context, env *wiring.Env, name, member string, f wiring.RestoreFlags) error {
	t, err := env.Target(name)
	if err != nil {
		return err
	}
	if err := t.RefuseUnknownMember(member, member); err != nil {
		return err
	}
	if f.ReplaceHealthy != "" && f.ReplaceHealthy != member {
		return message.Usage("--replace-healthy %s: the member to replace is %s", f.ReplaceHealthy, member)
	}
	healthy := f.ReplaceHealthy
	f.ReplaceHealthy = "" // of a restore it is the cluster's name
	t.OutliveHangup(t.Spool().Dir, t.Settings.Name)
	ctx, end := cluster.WaitOnce(ctx)
	defer end()
	t.SayAsking()
	t.AskAhead(ctx)
	t.Narrate()
	r, err := t.Restorer(ctx, t.Request(f))
	if err != nil {
		return err
	}
	r.ReplaceHealthy = healthy
	if f.Plan {
		plan, err := r.PlanReplace(ctx, member)
		return showPlan(t, plan, err)
	}
	report, err := r.ReplaceMember(ctx, member)
	return showRestore(t, report, err)
}
