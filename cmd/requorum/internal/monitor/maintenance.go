package monitor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/service"
	"github.com/requorum/requorum/storage/catalog"
)

func NewMaintenanceCommand(env *wiring.Env) *cobra.Command {
	var length string
	var end bool
	cmd := &cobra.Command{
		Use:   "maintenance [CLUSTER]",
		Short: "Announce that members will be stopped one after the other",
		Long: `During announced maintenance, check and serve report no stopped member as long as the cluster serves without
it, and changes of the leader do not count. A lost quorum is reported all the same. The announcement is stored
beside the backups, where check and every replica of serve read it. A new announcement replaces the one before.`,
		Args: env.ExactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			lasts, err := setting.ParseDuration(length)
			switch {
			case end && cmd.Flags().Changed("for"):
				return message.Usage("--for and --end exclude each other")
			case end:
				lasts = 0
			case err != nil:
				return message.Usage("--for: %v", err)
			case lasts <= 0 || lasts > check.LongestMaintenance:
				return message.Usage("--for %s: maintenance lasts up to %s", length, catalog.Age(check.LongestMaintenance))
			}
			return announceMaintenance(cmd.Context(), env, args[0], lasts)
		},
	}
	cmd.Flags().StringVar(&length, "for", "1h", "`DURATION` from now, such as 90m")
	cmd.Flags().BoolVar(&end, "end", false, "end it now")
	return cmd
}

func announceMaintenance(ctx context.Context, env *wiring.Env, name string, lasts time.Duration) error {
	c, err := env.Configured(name)
	if err != nil {
		return err
	}
	announced, err := service.AnnounceMaintenance(ctx, c, lasts)
	switch {
	case err != nil && !errors.Is(err, backup.ErrPartial):
		return err
	case env.JSON():
		return env.PrintResult(announced, err)
	case announced.Until == nil:
		fmt.Fprintf(env.Out, "maintenance of %s has ended\n", announced.Cluster)
	default:
		fmt.Fprintf(env.Out, "maintenance of %s until %s\n", announced.Cluster, announced.Until.Format(time.RFC3339))
	}
	return err
}
