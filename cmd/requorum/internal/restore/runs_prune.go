package restore

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// pruneFlags allow what may be removed.
type pruneFlags struct{ dryRun, discardWrites, unproven bool }

func newPruneCommand(env *wiring.Env) *cobra.Command {
	var f pruneFlags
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
			return runPrune(cmd.Context(), env, args[0], strings.Join(args[1:], ""), f)
		},
	}
	flags := cmd.Flags()
	cli.AddPlan(cmd, &f.dryRun, "say what would be saved and removed")
	flags.BoolVar(&f.discardWrites, "discard-writes", false, "do not save data dirs with writes that no backup has")
	flags.BoolVar(&f.unproven, "unproven", false, "also remove the data dirs of runs that did not end well")
	return cmd
}

func runPrune(ctx context.Context, env *wiring.Env, name, run string, f pruneFlags) error {
	t, err := env.Target(name)
	if err != nil {
		return err
	}
	r, err := t.Restorer(ctx, t.Request(wiring.RestoreFlags{DiscardWrites: f.discardWrites}))
	if err != nil {
		return err
	}
	o, err := t.ImportOptions(ctx)
	if err != nil {
		return err
	}
	for _, m := range t.Settings.Members { // the replay of a raft log leaves other members in the database
		o.Saved.Members = append(o.Saved.Members, catalog.Member{Name: m.Name, PeerURLs: []string{string(m.PeerURL)},
			ClientURLs: []string{string(m.ClientURL)}})
	}
	r.PruneUnproven, r.Save = f.unproven, backup.StoreSafetyCopyWith(o)
	r.Unproven = func(ctx context.Context, run string) (string, error) { return unprovenBy(ctx, t, run) }
	kept, err := r.Prune(ctx, run, f.dryRun)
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
		case f.dryRun:
			verb = "would remove"
		}
		fmt.Fprintf(env.Prose(env.Out), "%s: %s %s\n", k.Member, verb, k.Dir)
		switch {
		case k.Saved != "":
			fmt.Fprintf(env.Prose(env.Out), "  saved as backup %s\n", k.Saved)
		case k.Unsaved != "" && !k.Refused && !f.discardWrites:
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

// unprovenBy returns what a restore or rollback did not prove and no one has acknowledged.
func unprovenBy(ctx context.Context, t *wiring.Target, run string) (string, error) {
	repo, err := t.Repository(ctx)
	if err != nil {
		return "", err
	}
	return check.Unacknowledged(ctx, repo, run), nil
}
