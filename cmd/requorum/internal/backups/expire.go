package backups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

func NewExpireCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{Role: cluster.Writer}
	var r cluster.ExpireRequest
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
			return runExpire(cmd.Context(), env, &from, strings.Join(args, ""), r)
		},
	}
	cli.AddPlan(cmd, &r.DryRun, "show why each backup stays or goes, and delete nothing")
	cmd.Flags().BoolVar(&r.AtOnce, "now", false, "delete what is marked, or would be marked, at once")
	cmd.Flags().BoolVarP(&r.Yes, "yes", "y", false, "do not ask before --now deletes")
	cmd.Flags().BoolVar(&r.AcceptUnusual, "accept-unusual", false,
		"continue although something looks like a mistake; --plan shows what")
	from.AddEndpoints(cmd)
	from.AddKeep(cmd)
	return cmd
}

func runExpire(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name string,
	r cluster.ExpireRequest) error {
	c, err := env.Cluster(from, name)
	if err != nil {
		return err
	}
	report, err := c.Expire(ctx, r, expireTerminal{env, c})
	switch {
	case report == nil:
		return err
	case env.JSON():
		return env.PrintResult(report, err)
	}
	return cmp.Or(showExpiry(env.App, c.Settings.Name, *report), err)
}

// expireTerminal is the [cluster.ExpireOperator] of the command.
type expireTerminal struct {
	env     *wiring.Env
	cluster *cluster.Cluster
}

func (t expireTerminal) ShowNoRetention() {
	if name := t.cluster.Settings.Name; t.cluster.IsByFlags() {
		t.env.PrintRoutine("without --keep, every backup of %s is kept", name)
	} else {
		t.env.PrintRoutine("cluster %s has no retention: every backup is kept", name)
	}
}

func (t expireTerminal) ConfirmDeletion(ctx context.Context, backups int) error {
	name := t.cluster.Settings.Name
	what := fmt.Sprintf("expire --now deletes %s of %s without delay", catalog.Count(backups, "backup"), name)
	if !cli.IsTerminal(t.env.In) {
		return message.NeedsYes("%s and must be confirmed: there is no terminal to ask on, so give --yes; --plan "+
			"shows them", what)
	}
	t.env.PrintNote("%s. This cannot be undone.", what)
	confirmed, err := t.env.AskName(ctx, name)
	if err == nil && !confirmed {
		err = restore.ErrDeclined
	}
	return err
}

// showExpiry prints a table with the verdict about each backup, and then everything else as notes.
func showExpiry(a *cli.App, name string, report backup.ExpiryReport) error {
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
	if err := a.Table([]string{"STORE", "ID", "LINE", "TIME", "REVISION", "ACTION", "WHY"}, rows); err != nil {
		return err
	}
	if len(marked) > 0 {
		a.PrintRoutine("marked for deletion: %s; to keep one: %s", catalog.Count(len(marked), "backup"),
			a.Mention("keep", name, "ID"))
	}
	for _, what := range report.Unusual {
		a.PrintNote("unusual: %s", what)
	}
	verb := "swept"
	if report.DryRun {
		verb = "would sweep"
	}
	for _, s := range report.Swept {
		a.PrintRoutine("%s %s in %s, %s", verb, s.Key, s.Store, catalog.Size(s.Bytes))
	}
	for _, c := range report.Changes {
		done := fmt.Sprintf("%d deleted, %d joined", c.Deleted, c.Joined)
		if report.DryRun {
			done = fmt.Sprintf("%d would be deleted", c.Old)
		}
		a.PrintRoutine("captured changes in %s: %s, %s", c.Store, catalog.Count(c.Objects, "object"),
			history.JoinNotes(done, c.Note))
	}
	for _, r := range report.Records {
		if r.Error != "" {
			a.PrintNote("%s", describeRecords(r, report.DryRun))
		} else {
			a.PrintRoutine("%s", describeRecords(r, report.DryRun))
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
