package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// expireFlags are the options of expire.
type expireFlags struct {
	dryRun, atOnce, yes, acceptUnusual bool
}

func NewExpireCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{IsWriter: true}
	var f expireFlags
	cmd := &cobra.Command{
		Use:         "expire [CLUSTER]",
		SuggestFor:  []string{"prune", "forget", "gc"},
		Short:       "Delete old backups, by the retention rules",
		Annotations: map[string]string{cli.ForCron: "yes"},
		Long: `Marks the backups that the cluster's retention does not keep, and deletes those that were marked
retention.delete_after ago, in each store by itself. "requorum list" shows the date, and "requorum keep"
keeps a backup. It also removes incomplete uploads. If a store cannot be listed, it deletes nothing.

It changes nothing and exits with 14 if something looks like a mistake: a clock or the date of a backup is off by
more than 10 minutes; most backups, and at least three, failed their verification; the last backup before a loss of
more than half of the keys would be given up; or the retention gives up most backups, and at least five, unless that
is only because many were taken since the last expire.

It also removes the records of runs after 90 days. These stay: records of restores and drills, the newest of
each kind and result, and all since the newest backup.

With --store, --keep is the retention. If the store has backups from a configuration file, or signed ones, use
that file instead.`,
		Args: cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runExpire(cmd.Context(), env, &from, strings.Join(args, ""), f)
		},
	}
	cli.AddPlan(cmd, &f.dryRun, "show why each backup stays or goes, and delete nothing")
	cmd.Flags().BoolVar(&f.atOnce, "now", false, "delete what is marked, or would be marked, at once")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask before --now deletes")
	cmd.Flags().BoolVar(&f.acceptUnusual, "accept-unusual", false,
		"continue although something looks like a mistake; --plan shows what")
	from.AddEndpoints(cmd)
	from.AddKeep(cmd)
	return cmd
}

func runExpire(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name string, f expireFlags) error {
	t, err := env.TargetOr(from, name)
	if err != nil {
		return err
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return err
	}
	if err := t.RefuseConfigured(ctx, repo, new(backup.RetentionOwner)); err != nil {
		return err
	}
	if others := t.AdviseOtherClusters(ctx); others != "" {
		return message.Usage("there is no backup of %s; %s", t.Settings.Name, others)
	}

	o := ExpireOptions(t, repo)
	o.Log, o.AcceptUnusual = env.Log(), f.acceptUnusual
	policy, configured := t.Settings.Policy()
	switch {
	case !configured && t.IsByFlags():
		env.PrintRoutine("without --keep, every backup of %s is kept", t.Settings.Name)
	case !configured:
		env.PrintRoutine("cluster %s has no retention: every backup is kept", t.Settings.Name)
	}
	if f.atOnce {
		o.DeleteAfter = 0
		if err := confirmDeletion(ctx, t, policy, o, f); err != nil {
			return err
		}
	}
	result, err := backup.Expire(ctx, policy, f.dryRun, o)
	if errors.Is(err, backup.ErrUnusual) {
		return refuseUnusual(t, err)
	}
	report := backup.NewExpiryReport(result, f.dryRun)
	if env.JSON() {
		return env.PrintResult(report, err)
	}
	if printErr := showExpiry(t, report); printErr != nil {
		return printErr
	}
	return err
}

// showExpiry prints a table with the verdict about each backup, and then everything else as notes.
func showExpiry(t *wiring.Target, report backup.ExpiryReport) error {
	var rows [][]string
	marked := map[string]bool{}
	for _, b := range report.Backups {
		verdict, why := describeVerdict(b), b.Reasons
		if verdict == verdictMarked {
			marked[b.ID] = true
			why = append(slices.Clone(why), "deleted from "+b.DeleteAt.Format(time.RFC3339)+" on")
		}
		rows = append(rows, []string{b.Store, b.ID, b.Line, b.Time.Format(time.RFC3339),
			fmt.Sprint(b.Revision), verdict,
			strings.Join(why, "; ")})
	}
	if err := t.Table([]string{"STORE", "ID", "LINE", "TIME", "REVISION", "ACTION", "WHY"}, rows); err != nil {
		return err
	}
	if len(marked) > 0 {
		t.PrintRoutine("marked for deletion: %s; to keep one: %s", catalog.Count(len(marked), "backup"),
			t.Mention("keep", t.Settings.Name, "ID"))
	}
	for _, what := range report.Unusual {
		t.PrintNote("unusual: %s", what)
	}
	verb := "swept"
	if report.DryRun {
		verb = "would sweep"
	}
	for _, s := range report.Swept {
		t.PrintRoutine("%s %s in %s, %s", verb, s.Key, s.Store, catalog.Size(s.Bytes))
	}
	for _, c := range report.Changes {
		done := fmt.Sprintf("%d deleted, %d joined", c.Deleted, c.Joined)
		if report.DryRun {
			done = fmt.Sprintf("%d would be deleted", c.Old)
		}
		t.PrintRoutine("captured changes in %s: %s, %s", c.Store, catalog.Count(c.Objects, "object"),
			history.JoinNotes(done, c.Note))
	}
	for _, r := range report.Records {
		if r.Error != "" {
			t.PrintNote("%s", describeRecords(r, report.DryRun))
		} else {
			t.PrintRoutine("%s", describeRecords(r, report.DryRun))
		}
	}
	return nil
}

const verdictMarked = "marked"

// describeVerdict returns the verdict about a backup as the table shows it.
func describeVerdict(e backup.ExpiryBackup) string {
	switch {
	case e.Deleted:
		return "deleted"
	case e.Locked:
		return "LOCKED"
	case e.Error != "":
		return "FAILED"
	case !e.DeleteAt.IsZero():
		return verdictMarked
	case !e.Keep:
		return "delete"
	}
	return "keep"
}

// describeRecords returns which records were removed, or would be.
func describeRecords(r backup.ExpiryRecords, dryRun bool) string {
	where := fmt.Sprintf("of kind %s in %s, from %s to %s", r.Kind, r.Store, r.Oldest.Format(time.DateOnly),
		r.Newest.Format(time.DateOnly))
	switch {
	case dryRun:
		return fmt.Sprintf("would remove %s %s", catalog.Count(r.Count, "record"), where)
	case r.Error != "":
		return fmt.Sprintf("removed %d of %s %s: %s", r.Removed, catalog.Count(r.Count, "record"), where, r.Error)
	}
	return fmt.Sprintf("removed %s %s", catalog.Count(r.Removed, "record"), where)
}

// ExpireOptions returns the options that expire and serve have in common.
func ExpireOptions(t *wiring.Target, repo *repository.Repository) backup.ExpireOptions {
	o := backup.ExpireOptions{
		Repository: repo, ClusterID: t.Configured().RunningID, OtherCluster: otherCluster(t), Cautious: true,
		Spool:      t.Spool(),
		ChangesFor: t.Settings.ChangesFor(), Version: t.Build.Version, Host: cluster.Hostname(), User: cluster.DescribeUser(),
	}
	if t.Settings.Retention != nil {
		o.DeleteAfter = time.Duration(t.Settings.Retention.DeleteAfter)
	}
	return o
}

func refuseUnusual(t *wiring.Target, err error) error {
	return agents.Refusal{
		What: err.Error(),
		Risk: "backups that are needed may be deleted; " + t.Mention("expire", t.Settings.Name, "--plan") + " shows which",
	}.Offering(message.Repeat(message.Switch("--accept-unusual")).Losing("the backups that --plan shows"))
}

// confirmDeletion asks before backups are deleted without delay. If no backup would be deleted, it does not ask.
func confirmDeletion(ctx context.Context, t *wiring.Target, policy catalog.Policy, o backup.ExpireOptions,
	f expireFlags) error {
	if f.dryRun || f.yes {
		return nil
	}
	plan, err := backup.Expire(ctx, policy, true, o)
	if err != nil {
		return err
	}
	if len(plan.Unusual) > 0 && !f.acceptUnusual {
		return refuseUnusual(t, &backup.UnusualError{Findings: plan.Unusual})
	}
	leaving := backup.NewExpiryReport(plan, true).Leaving()
	if leaving == 0 {
		return nil
	}
	what := fmt.Sprintf("expire --now deletes %s of %s without delay", catalog.Count(leaving, "backup"),
		t.Settings.Name)
	if !cli.IsTerminal(t.In) {
		return message.NeedsYes("%s and must be confirmed: there is no terminal to ask on, so give --yes; --plan "+
			"shows them", what)
	}
	t.PrintNote("%s. This cannot be undone.", what)
	confirmed, err := t.AskName(ctx)
	if err == nil && !confirmed {
		err = restore.ErrDeclined
	}
	return err
}

// otherCluster returns a function that finds out whether the configured cluster may be another one than that of the
// newest backup. The function returns the reason with advice, or "".
func otherCluster(t *wiring.Target) func(context.Context, *history.History) string {
	return func(ctx context.Context, h *history.History) string {
		findings := t.Configured().CompareRunning(ctx, h)
		if len(findings) == 0 {
			return ""
		}
		return findings[0].What + "; " + findings[0].Advice(t.Settings.Name)
	}
}
