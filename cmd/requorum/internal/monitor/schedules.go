package monitor

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/service"
)

func NewSchedulesCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var count int
	cmd := &cobra.Command{
		Use:   "schedules [CLUSTER]",
		Short: "Last and next runs",
		Long: `Shows when serve runs what: the last run by the records in the stores, and the next ones as serve plans
them, including the jitter. A missed run is shown as due now, because serve starts it at once.

With --store, it shows the schedules of "requorum serve --store". If that has --schedule, give the same here.`,
		Args: cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runSchedules(cmd.Context(), env, from, args, count)
		},
	}
	cmd.Flags().IntVar(&count, "next", 1, "how many next runs to show")
	addSchedule(cmd, &from)
	from.AddStores(cmd)
	return cmd
}

func runSchedules(ctx context.Context, env *wiring.Env, from wiring.SourceFlags, args []string, count int) error {
	setDefaultSchedule(&from)
	clusters, err := env.Clusters(&from, args)
	if err != nil {
		return err
	}
	now := time.Now()
	listed, err := service.ListSchedules(ctx, clusters, now, count)
	if err != nil {
		return err
	}

	all, partly := listed.Schedules, env.WarnUnread(listed.Unread)
	if env.JSON() {
		return errors.Join(env.PrintJSON(all), partly)
	}
	var rows [][]string
	for _, s := range all {
		last := cmp.Or(s.Outcome, "never")
		if s.Last != nil {
			last = s.Last.Format(time.RFC3339) + " " + s.Outcome
		}
		var next []string
		for _, n := range s.Next {
			if cli.IsScreen(env.App) && !n.After(now) {
				next = append(next, "due now")
			} else {
				next = append(next, n.Format(time.RFC3339))
			}
		}
		rows = append(rows, []string{s.Cluster, s.Kind, s.Schedule, last, strings.Join(next, " ")})
	}
	if len(rows) == 0 {
		env.PrintNote("no schedules are configured")
	}
	return errors.Join(env.Table([]string{"CLUSTER", "WHAT", "SCHEDULE", "LAST", "NEXT"}, rows), partly)
}

// addSchedule adds the flag for the times of backups.
func addSchedule(cmd *cobra.Command, from *wiring.SourceFlags) {
	cmd.Flags().StringArrayVar(&from.Schedules, "schedule", nil,
		"with --store: `WHEN` to back up, in UTC, as in a crontab: '*/15 * * * *'; may be repeated "+
			"(default "+string(config.DefaultSnapshot)+")")
}

// setDefaultSchedule gives a cluster by flags its schedule, unless --schedule has.
func setDefaultSchedule(from *wiring.SourceFlags) {
	if from.Given() && len(from.Schedules) == 0 {
		from.Schedules = []string{string(config.DefaultSnapshot)}
	}
}
