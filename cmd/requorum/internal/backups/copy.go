package backups

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/storage/catalog"
)

func NewCopyCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{Role: cluster.Writer}
	var r cluster.CopyRequest
	cmd := &cobra.Command{
		Use:         "copy [CLUSTER] --to STORE",
		Short:       "Copy all backups to another store",
		Annotations: map[string]string{cli.ForCron: "yes"},
		Long: `Copies the backups that STORE lacks, and checks them on the way. It does not decrypt them. A protected
backup is protected in STORE too. After an interruption, the same command continues.

Unencrypted backups need --unencrypted if they are the first in a bucket, or if the newest backup is encrypted.`,
		Args: env.ExactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runCopy(cmd.Context(), env, &from, args[0], r)
		},
	}
	cmd.Flags().StringVar(&r.To, "to", "", "the `STORE`, by its name in the configuration")
	cli.AddPlan(cmd, &r.DryRun, "say what would be copied")
	_ = cmd.RegisterFlagCompletionFunc("to", func(_ *cobra.Command, args []string, _ string) ([]string,
		cobra.ShellCompDirective) {
		cl, err := env.ReadableConfig().Cluster(strings.Join(args, ""))
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return cl.Stores, cobra.ShellCompDirectiveNoFileComp
	})
	from.AddStores(cmd)
	from.AddUnencrypted(cmd)
	return cmd
}

func runCopy(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name string, r cluster.CopyRequest) error {
	c, err := env.Cluster(from, name)
	if err != nil {
		return err
	}
	result, err := c.Copy(ctx, r)
	if result == nil {
		return err
	}

	showCopyDetails(env.App, c, r, result)
	missing, copied := len(result.Missing), len(result.Copied)
	switch {
	case result.Plain > 0 && missing == 0: // the error is the result
	case env.JSON():
		if err := env.PrintJSON(map[string]any{"to": r.To, "copied": result.Copied,
			"missing": missing - copied + result.Plain}); err != nil {
			return err
		}
	case r.DryRun && result.Unknown != nil:
		env.PrintNote("%v", result.Unknown)
	case missing == 0 && result.Unknown == nil:
		fmt.Fprintf(env.Prose(env.Out), "%s lacks no good backup by its listing; %s reads the copies\n", r.To,
			env.Mention("verify"))
	case missing > 0 && !r.DryRun:
		fmt.Fprintf(env.Out, "copied to %s: %d of %s that it lacked\n", r.To, copied, catalog.Count(missing, "good backup"))
	}
	if err != nil && copied > 0 {
		env.PrintError(err)
		return cli.CodeError{Code: exitcode.Partly}
	}
	return err
}

// showCopyDetails prints the lines above the result of copy.
func showCopyDetails(a *cli.App, c *cluster.Cluster, r cluster.CopyRequest, result *cluster.CopyResult) {
	verb := "copied"
	if r.DryRun {
		verb = "would copy"
	}
	if r.DryRun && !a.JSON() {
		for _, s := range result.Missing {
			fmt.Fprintf(a.Out, "would copy %s of %s, %s, from %s\n", s.ID, s.Time.Format(time.RFC3339),
				catalog.Size(s.StoredBytes), strings.Join(s.Stores, ", "))
		}
	}
	if result.Changes > 0 {
		a.PrintNote("%s %s with captured changes", verb, catalog.Count(result.Changes, "object"))
	}
	if result.HasQueuedChanges {
		a.PrintNote("warning: captured changes wait in %s, and are not copied: serve sends them to every store", c.Queue())
	}
	if result.Records > 0 {
		a.PrintNote("%s %s of runs, drills and verifications", verb, catalog.Count(result.Records, "record"))
	}
}
