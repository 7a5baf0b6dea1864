package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/monitor/check"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

func newAcknowledgeCommand(a *app) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "acknowledge CLUSTER RUN",
		Short: "End the warning about an incomplete restore, or a suspicious backup",
		Long: `After a restore or rollback that did not prove everything - an agent lost data, may have lost data, or is not
back, a member or a backup is missing - "requorum check" and serve warn until somebody acknowledges the run. A member
that was left out needs no acknowledgement after "requorum replace-member" has rebuilt it.

serve also reports a backup that lost most of its keys, or that shows another cluster, for a day. To end that,
acknowledge the id of the backup.

Who acknowledged what, and when, is stored beside its record, and "requorum runs" shows it. Nothing else changes.`,
		Args: a.exactArgs("CLUSTER", "RUN"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.acknowledge(cmd.Context(), args[0], args[1], dryRun)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "say what would be acknowledged")
	return cmd
}

// acknowledged is the JSON contract of runs acknowledge.
type acknowledged struct {
	Cluster      string                   `json:"cluster"`
	Run          string                   `json:"run"`
	Unproven     string                   `json:"unproven"`     // or suspicious; "" if there was nothing to acknowledge
	Acknowledged *catalog.Acknowledgement `json:"acknowledged"` // null if no one has
}

func (a *app) acknowledge(ctx context.Context, name, id string, dryRun bool) error {
	t, err := a.target(name)
	if err != nil {
		return err
	}
	repo, err := t.repository(ctx)
	if err != nil {
		return err
	}
	run, open, covered, err := check.FindRecord(ctx, repo, id)
	if errors.Is(err, check.ErrNoRecord) {
		return usage("cluster %s has no record of a restore or rollback %s, nor of a suspicious backup: "+
			"requorum runs %[1]s --since \"365d ago\" shows those of a year", repo.Cluster(), id)
	}
	if err != nil {
		return err
	}
	id = run.ID
	result := acknowledged{Cluster: t.cluster.Name, Run: id, Unproven: open, Acknowledged: run.Acknowledged}
	what := run.Kind + " " + id
	if run.Kind == catalog.DoubtRecords {
		what = "backup " + run.Snapshot
	}
	message := fmt.Sprintf("there is nothing to acknowledge: %s proved everything, or was interrupted", what)
	switch {
	case run.Acknowledged != nil:
		message = fmt.Sprintf("%s was acknowledged before, %s", what, acknowledgedBy(*run.Acknowledged))
	case result.Unproven == "":
	case dryRun:
		message = fmt.Sprintf("would acknowledge %s: %s", what, result.Unproven)
	default:
		now := catalog.Acknowledgement{Run: id, Cluster: t.cluster.Name, User: username(), Host: hostname(),
			Time: now().UTC().Truncate(time.Second)}
		for _, r := range covered {
			err = errors.Join(err, repo.Acknowledge(ctx, r, now))
		}
		if errors.Is(err, repository.ErrNoStore) {
			return err
		}
		if err != nil {
			err = fmt.Errorf("%w: %w", backup.ErrPartial, err)
		}
		result.Acknowledged = &now
		message = fmt.Sprintf("acknowledged %s: %s", what, result.Unproven)
	}
	if a.json() {
		return a.printResult(result, err)
	}
	fmt.Fprintln(a.out, message)
	return err
}

// acknowledgedBy returns who acknowledged a run, and when.
func acknowledgedBy(a catalog.Acknowledgement) string {
	return fmt.Sprintf("by %s on %s at %s", a.User, a.Host, a.Time.Format(time.RFC3339))
}
