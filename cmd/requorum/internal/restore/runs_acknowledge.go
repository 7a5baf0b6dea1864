package restore

import (
	"fmt"
	"time"

	"github.com/requorum/requorum/check/runs"
	"github.com/requorum/requorum/cluster"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/storage/catalog"
)

func newAcknowledgeCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{Role: cluster.Writer}
	var r runs.AcknowledgeRequest
	cmd := &cobra.Command{
		Use:   "acknowledge [CLUSTER] RUN",
		Short: "End the warning about an incomplete restore, a suspicious backup or a mass deletion",
		Long: `After a restore or rollback that did not prove everything - a client lost data, may have lost data, or is not
back, a member or a backup is missing - "requorum check" and serve warn until somebody acknowledges the run. A member
that was left out needs no acknowledgement after "requorum replace-member" has rebuilt it.

serve also reports a backup that lost most of its keys, or that shows another cluster, for a day. To end that,
acknowledge the id of the backup.

For a day after a mass deletion, restore and export offer the state before it. If it was intended,
acknowledge deletion@REVISION as they print it. That covers all mass deletions up to this revision. If you have
removed most members on purpose, acknowledge members@REVISION as check prints it.

To give up stored writes that a restore did not see, acknowledge writes@BACKUP as check prints it. Retention can then
delete their backups. With signers, deletion@, members@ and writes@ need the signing key.

Who acknowledged what, and when, is stored beside its record, and "requorum runs" shows it.`,
		Args: env.ExactArgs("CLUSTER", "RUN"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := env.Cluster(&from, args[0])
			if err != nil {
				return err
			}
			r.ID = args[1]
			result, err := runs.Acknowledge(cmd.Context(), c, r)
			if result == nil {
				return err
			}
			if env.JSON() {
				return env.PrintResult(result, err)
			}
			fmt.Fprintln(env.Out, describeAcknowledged(result))
			return err
		},
	}
	cli.AddPlan(cmd, &r.Plan, "say what would be acknowledged")
	from.AddCluster(cmd)
	return cmd
}

// describeAcknowledged returns the result in one line.
func describeAcknowledged(a *runs.Acknowledged) string {
	verb := "acknowledged"
	if a.Acknowledged == nil {
		verb = "would acknowledge"
	}

	switch {
	case a.Subject == "":
		return verb + " " + a.Unproven
	case a.IsEarlier:
		return fmt.Sprintf("%s was acknowledged before, %s", a.Subject, acknowledgedBy(*a.Acknowledged))
	case a.Unproven == "":
		return fmt.Sprintf("there is nothing to acknowledge: %s proved everything, or was interrupted", a.Subject)
	}
	return fmt.Sprintf("%s %s: %s", verb, a.Subject, a.Unproven)
}

// acknowledgedBy returns who acknowledged a run, and when.
func acknowledgedBy(a catalog.Acknowledgement) string {
	return fmt.Sprintf("by %s on %s at %s", a.User, a.Host, a.Time.Format(time.RFC3339))
}
