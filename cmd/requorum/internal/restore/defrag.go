package restore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair/defrag"
	"github.com/requorum/requorum/storage/catalog"
)

func NewDefragCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{Role: cluster.Writer}
	var r defrag.Request
	cmd := &cobra.Command{
		Use:        "defrag [CLUSTER]",
		SuggestFor: []string{"compact", "defragment"},
		Short:      "Free space in the databases, and end a NOSPACE alarm",
		Long: `Checks disk space and the version of etcd, takes a backup, and defragments one member at a time. The
leader hands over first. With fewer than three healthy members, clients pause, so it asks.

--compact first removes the history that the backup has, but never that of an open mass deletion. After an
interruption, repeat the command.`,
		Args: cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := env.Cluster(&from, strings.Join(args, ""))
			if err != nil {
				return err
			}
			return RunDefrag(cmd.Context(), env.App, t, r)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&r.Compact, "compact", false, "first compact the history, and end a NOSPACE alarm afterwards")
	cli.AddPlan(cmd, &r.Plan, "show what would be done and change nothing")
	flags.BoolVarP(&r.Yes, "yes", "y", false, "do not ask before a pause; overrides no refusal")
	flags.BoolVar(&r.AcceptRisk, "accept-risk", false, "accept a known defect of etcd, or --compact with an empty store")
	from.AddCluster(cmd)
	return cmd
}

// RunDefrag defragments the members, and prints the result.
func RunDefrag(ctx context.Context, a *cli.App, c *cluster.Cluster, r defrag.Request) error {
	report, err := defrag.Run(ctx, c, r, defragTerminal{a, r.Plan})
	hasResult := err == nil || errors.Is(err, defrag.ErrPartly)
	switch {
	case hasResult && a.JSON():
		return a.PrintResult(report, err)
	case err == nil && report.Backup != "":
		fmt.Fprintf(a.Out, "%s is defragmented: %s freed on %s.\n", report.Cluster, catalog.Size(report.Freed()),
			catalog.Count(len(report.Members), "member"))
	}
	return err
}

// defragTerminal is the [defrag.Operator] of the command.
type defragTerminal struct {
	*cli.App
	isPlanResult bool // only the plan is asked for
}

func (t defragTerminal) ShowPlan(plan defrag.Report) (err error) {
	if !t.isPlanResult {
		t.PrintNote("%s", plan.DescribePlan())
	} else if !t.JSON() {
		_, err = fmt.Fprint(t.Prose(t.Out), plan.DescribePlan())
	}
	return err
}

func (t defragTerminal) ConfirmPause(ctx context.Context, plan defrag.Report) error {
	fmt.Fprint(t.Prose(t.Err), plan.DescribePlan())
	if !cli.IsTerminal(t.In) {
		return message.Usage("there is no terminal to ask on: give --yes to accept the pause")
	}
	if confirmed, err := t.AskName(ctx, plan.Cluster); err != nil || !confirmed {
		return errors.Join(err, errors.New("not confirmed: nothing was changed"))
	}
	return nil
}
