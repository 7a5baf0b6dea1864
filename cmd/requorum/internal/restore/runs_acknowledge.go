package restore

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

func newAcknowledgeCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{IsWriter: true}
	var dryRun bool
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
			return runAcknowledge(cmd.Context(), env, &from, args[0], args[1], dryRun)
		},
	}
	cli.AddPlan(cmd, &dryRun, "say what would be acknowledged")
	from.AddCluster(cmd)
	return cmd
}

// acknowledged is the JSON contract of runs acknowledge.
type acknowledged struct {
	Cluster      string                   `json:"cluster"`
	Run          string                   `json:"run"`
	Unproven     string                   `json:"unproven"`     // or suspicious; "" if there was nothing to acknowledge
	Acknowledged *catalog.Acknowledgement `json:"acknowledged"` // null if no one has
}

func runAcknowledge(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags,
	name, id string, dryRun bool) error {
	t, err := env.TargetOr(from, name)
	if err != nil {
		return err
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return err
	}
	for _, intent := range []decide.Intent{decide.DeletionIntent, decide.MembersIntent} {
		if strings.HasPrefix(id, string(intent)+"@") {
			return acknowledgeIntent(ctx, t, repo, intent, id, dryRun)
		}
	}
	if strings.HasPrefix(id, history.MissedIDPrefix) {
		return acknowledgeMissed(ctx, t, repo, id, dryRun)
	}
	run, open, covered, err := check.FindRecord(ctx, repo, id)
	if errors.Is(err, check.ErrNoRecord) {
		return message.Usage("cluster %s has no record of a restore or rollback %s, nor of a suspicious backup: "+
			"%s shows those of a year", repo.Cluster(), id, message.Mention(ctx, "runs", repo.Cluster(), "--since", "365d ago"))
	}
	if err != nil {
		return err
	}
	id = run.ID
	result := acknowledged{Cluster: t.Settings.Name, Run: id, Unproven: open, Acknowledged: run.Acknowledged}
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
		now := newAcknowledgement(t, id)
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
	if env.JSON() {
		return env.PrintResult(result, err)
	}
	fmt.Fprintln(env.Out, message)
	return err
}

// acknowledgeIntent acknowledges the changes up to the revision in an id.
func acknowledgeIntent(ctx context.Context, t *wiring.Target, repo *repository.Repository, intent decide.Intent,
	id string, dryRun bool) error {
	revision, err := strconv.ParseInt(strings.TrimPrefix(id, string(intent)+"@"), 10, 64)
	if err != nil || revision < 1 {
		return message.Usage("%s: expected %s@REVISION", id, intent)
	}
	f, err := t.FinderIn(ctx, repo)
	if err != nil {
		return err
	}
	defer f.Close()
	backups := catalog.NewTimeline(f.Lines, f.Snaps)
	if len(backups) == 0 {
		return message.Usage("cluster %s has no backup, so there is nothing to acknowledge", t.Settings.Name)
	}
	last := backups[len(backups)-1]
	if revision > f.Captured(ctx, last.Revision).Reach(last).Revision {
		// A typing error would hide the next deletion. If etcd is stopped, a disk can have the revision.
		if live, err := f.Live(ctx); err == nil && live.Last < revision {
			return message.Usage("%s: the running cluster is only at revision %d", id, live.Last)
		}
	}

	by := newAcknowledgement(t, catalog.NewID(catalog.KindRun))
	record, err := intent.Record(repo.Changes().Trust, last.Line, revision, by)
	if err != nil {
		return explainUnsigned(id, err)
	}

	result := acknowledged{Cluster: t.Settings.Name, Run: id, Unproven: intent.Describe(revision)}
	if !dryRun {
		result.Acknowledged = &by
		err = repo.Record(ctx, record)
	}
	return printAcknowledged(t, result, err)
}

func explainUnsigned(id string, err error) error {
	return fmt.Errorf("%s is not acknowledged: %w; repeat the command where backups are signed", id, err)
}

// findMissed returns the settlement that gives up what an id names, and its description.
func findMissed(ctx context.Context, t *wiring.Target, repo *repository.Repository, id string) (
	s history.Settlement, what string, err error) {
	open, err := check.TargetOf(t.Cluster).ListMissed(ctx, repo)
	for _, w := range open {
		if w.ID() == id {
			what = "the loss of the writes up to backup " + w.Ref()
			return history.Settlement{Line: w.Backup.Line, Revision: w.Revision}, what, nil
		}
	}

	lines := history.Load(ctx, repo).Lines // ListMissed has reported what cannot be read
	for _, e := range history.FindEmptyStores(ctx, repo, lines) {
		if e.ID() == id {
			return e.Settlement(), "that the stores have no further backups from before restore " + e.By.Run, nil
		}
	}

	if err != nil {
		return s, "", err
	}
	return s, "", message.Usage("%s is unknown, or already settled: %s shows what is open", id,
		message.Mention(ctx, "check", t.Settings.Name))
}

// acknowledgeMissed gives up the stored writes with an id, which a restore did not see.
func acknowledgeMissed(ctx context.Context, t *wiring.Target, repo *repository.Repository, id string,
	dryRun bool) error {
	settlement, what, err := findMissed(ctx, t, repo, id)
	if err != nil {
		return err
	}

	by := newAcknowledgement(t, "")
	record, err := history.NewSettlementRecord(repo.Changes().Trust, settlement, by)
	if err != nil {
		return explainUnsigned(id, err)
	}

	result := acknowledged{Cluster: t.Settings.Name, Run: id, Unproven: what}
	if !dryRun {
		by.Run, result.Acknowledged = record.ID, &by
		err = repo.Record(ctx, record)
	}
	return printAcknowledged(t, result, err)
}

// printAcknowledged prints an acknowledgement that has its own record. err is the result of writing the record.
func printAcknowledged(t *wiring.Target, result acknowledged, err error) error {
	verb := "acknowledged"
	if result.Acknowledged == nil {
		verb = "would acknowledge"
	}

	if errors.Is(err, repository.ErrNoStore) {
		return err
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", backup.ErrPartial, err)
	}
	if t.JSON() {
		return t.PrintResult(result, err)
	}
	fmt.Fprintln(t.Out, verb, result.Unproven)
	return err
}

func newAcknowledgement(t *wiring.Target, run string) catalog.Acknowledgement {
	return catalog.Acknowledgement{Run: run, Cluster: t.Settings.Name, User: cluster.DescribeUser(), Host: cluster.Hostname(),
		Time: cli.Now().UTC().Truncate(time.Second)}
}

// acknowledgedBy returns who acknowledged a run, and when.
func acknowledgedBy(a catalog.Acknowledgement) string {
	return fmt.Sprintf("by %s on %s at %s", a.User, a.Host, a.Time.Format(time.RFC3339))
}
