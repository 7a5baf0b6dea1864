package restore

import (
	"context"
	"fmt"
	"strings"

	"github.com/requorum/requorum/check/runs"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/restore"
)

func newPruneCommand(env *wiring.Env) *cobra.Command {
	var f runs.PruneRequest
	cmd := &cobra.Command{
		Use:        "prune [CLUSTER] [RUN]",
		SuggestFor: []string{"prune"},
		Short:      "Remove the old data dirs that restores have kept",
		Long: `Removes DIR.before-RUN of a run (default all) on every member. After this there is no rollback of the run.

A data dir with keys, users or roles that no backup has is first saved as a backup, which is kept for 30 days and is
never "latest". If that fails, it refuses (exit code 14). It also refuses to remove the data dirs of a run that did not
end well, until "requorum runs acknowledge" confirms that run.`,
		Args: env.ClusterAndOptional,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.Run = strings.Join(args[1:], "")
			return runPrune(cmd.Context(), env, args[0], f)
		},
	}
	flags := cmd.Flags()
	cli.AddPlan(cmd, &f.Plan, "say what would be saved and removed")
	flags.BoolVar(&f.DiscardWrites, "discard-writes", false, "do not save data dirs with writes that no backup has")
	flags.BoolVar(&f.Unproven, "unproven", false, "also remove the data dirs of runs that did not end well")
	return cmd
}

func runPrune(ctx context.Context, env *wiring.Env, name string, f runs.PruneRequest) error {
	c, err := env.Configured(name)
	if err != nil {
		return err
	}
	kept, err := runs.Prune(ctx, c, f)
	if env.JSON() && (err == nil || len(kept) > 0) {
		if kept == nil {
			kept = []restore.Kept{}
		}
		return env.PrintResult(kept, err)
	}
	for _, k := range kept {
		verb := "removed"
		switch {
		case k.Refused:
			verb = "would keep"
		case f.Plan:
			verb = "would remove"
		}
		fmt.Fprintf(env.Prose(env.Out), "%s: %s %s\n", k.Member, verb, k.Dir)
		switch {
		case k.Saved != "":
			fmt.Fprintf(env.Prose(env.Out), "  saved as backup %s\n", k.Saved)
		case k.Unsaved != "" && !k.Refused && !f.DiscardWrites:
			fmt.Fprintf(env.Prose(env.Out), "  would save it first, because no backup has: %s\n", k.Unsaved)
		case k.Unsaved != "":
			fmt.Fprintf(env.Prose(env.Out), "  no backup has: %s\n", k.Unsaved)
		}
	}
	if len(kept) == 0 && err == nil {
		env.PrintNote("there are no old data dirs")
	}
	return err
}
