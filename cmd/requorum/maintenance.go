package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/app/serve"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

func newMaintenanceCommand(env *Env) *cobra.Command {
	var length string
	var end bool
	cmd := &cobra.Command{
		Use:   "maintenance CLUSTER",
		Short: "Announce that members will be stopped one after the other",
		Long: `serve reports a member that has been stopped for five minutes. During announced maintenance it does not,
as long as the cluster serves without that member; a lost quorum is reported all the same. The announcement is
stored beside the backups, where every replica of serve reads it. A new announcement replaces the one before.`,
		Args: env.exactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			lasts, err := state.ParseDuration(length)
			switch {
			case end && cmd.Flags().Changed("for"):
				return usage("--for and --end exclude each other")
			case end:
				lasts = 0
			case err != nil:
				return usage("--for: %v", err)
			case lasts <= 0 || lasts > serve.LongestMaintenance:
				return usage("--for %s: maintenance lasts up to %s", length, catalog.Age(serve.LongestMaintenance))
			}
			return announceMaintenance(cmd.Context(), env, args[0], lasts)
		},
	}
	cmd.Flags().StringVar(&length, "for", "1h", "`DURATION` from now, such as 90m")
	cmd.Flags().BoolVar(&end, "end", false, "end it now")
	return cmd
}

// announcement is the JSON contract of maintenance.
type announcement struct {
	Cluster string     `json:"cluster"`
	Until   *time.Time `json:"until"` // null if maintenance has ended
}

func announceMaintenance(ctx context.Context, env *Env, name string, lasts time.Duration) error {
	t, err := env.target(name)
	if err != nil {
		return err
	}
	repo, err := t.repository(ctx)
	if err != nil {
		return err
	}
	began := now().UTC().Truncate(time.Second)
	until := began.Add(lasts)
	err = repo.Record(ctx, catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: catalog.MaintenanceRecords,
		Outcome: "announced", Cluster: t.cluster.Name, Host: hostname(), User: username(), Version: t.build.Version,
		Started: began,
		Ended:   until})
	switch {
	case errors.Is(err, repository.ErrNoStore):
		return err
	case err != nil:
		err = fmt.Errorf("%w: %w", backup.ErrPartial, err)
	}
	result := announcement{Cluster: t.cluster.Name, Until: &until}
	message := "maintenance of " + t.cluster.Name + " until " + until.Format(time.RFC3339)
	if lasts == 0 {
		result.Until, message = nil, "maintenance of "+t.cluster.Name+" has ended"
	}
	if env.json() {
		return env.printResult(result, err)
	}
	fmt.Fprintln(env.out, message)
	return err
}
