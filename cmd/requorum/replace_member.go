package main

import (
	"context"

	"github.com/spf13/cobra"
)

func newReplaceMemberCommand(env *Env) *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "replace-member CLUSTER NAME",
		Short: "Replace one lost member while the others keep serving",
		Long: `For a cluster that has its quorum. It removes the lost member, adds it again as a learner with an empty data
dir, and promotes it when it has caught up. The old data dir is kept as DIR.before-RUN. You need not change
the member's --initial-cluster flags.

It refuses (exit code 14) to replace a healthy member. After an interruption, the same command continues.`,
		Args: env.exactArgs("CLUSTER", "NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.plan = f.plan || f.dryRun
			return runReplaceMember(cmd.Context(), env, args[0], args[1], f)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.plan, "plan", false, "show what would be done and change nothing")
	flags.BoolVar(&f.dryRun, "dry-run", false, "the same as --plan")
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask for the name of the cluster; overrides no refusal")
	flags.BoolVar(&f.resume, "resume", false, "continue an unfinished run, and do not begin a new one")
	flags.StringVar(&f.takeOver, "take-over", "", "continue in place of `RUN`, whose process is dead")
	flags.StringVar(&f.replaceHealthy, "replace-healthy", "", "replace the member `NAME` although it serves, or is ahead")
	flags.BoolVar(&f.otherCluster, "other-cluster", false,
		"replace the member although its disk has data of another cluster")
	return cmd
}

func runReplaceMember(ctx context.Context, env *Env, name, member string, f restoreFlags) error {
	t, err := env.target(name)
	if err != nil {
		return err
	}
	if err := t.refuseUnknownMember(member, member); err != nil {
		return err
	}
	if f.replaceHealthy != "" && f.replaceHealthy != member {
		return usage("--replace-healthy %s: the member to replace is %s", f.replaceHealthy, member)
	}
	healthy := f.replaceHealthy
	f.replaceHealthy = "" // of a restore it is the cluster's name
	t.narrate()
	r, err := t.restorer(ctx, f)
	if err != nil {
		return err
	}
	r.ReplaceHealthy = healthy
	if f.plan {
		plan, err := r.PlanReplace(ctx, member)
		return showPlan(t, plan, err)
	}
	report, err := r.ReplaceMember(ctx, member)
	return showRestore(t, report, err)
}
