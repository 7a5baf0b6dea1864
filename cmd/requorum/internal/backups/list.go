package backups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

func NewListCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var ranges bool
	cmd := &cobra.Command{
		Use:        "list [CLUSTER]",
		SuggestFor: []string{"ls", "backups", "snapshots"},
		Short:      "List the backups, and whether they were verified",
		Long: `Lists the backups of one cluster or of all, oldest first. A backup that the retention will delete is
marked as expiring. --ranges lists the revisions to which restore --at can return.`,
		Args: cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			clusters, err := env.Clusters(&from, args)
			if err != nil {
				return err
			}
			if ranges {
				return listRanges(cmd.Context(), env.App, clusters)
			}
			return runList(cmd.Context(), env.App, clusters)
		},
	}
	cmd.Flags().BoolVar(&ranges, "ranges", false, "the revisions that can be restored exactly, and the gaps")
	from.AddStores(cmd)
	return cmd
}

// A listRow is a backup in the output of list.
type listRow struct {
	backup.ListEntry
	isOfOldLine bool // set by markOldLines
}

func runList(ctx context.Context, a *cli.App, clusters []*cluster.Cluster) error {
	listings, err := cluster.ListAll(ctx, clusters)
	if err != nil {
		return err
	}

	rows := []listRow{}
	var unread error
	early := earlyLines{}
	for _, l := range listings {
		for _, entry := range backup.ListEntries(l.Cluster.Settings.Name, l.Backups) {
			rows = append(rows, listRow{ListEntry: entry})
		}
		unread = errors.Join(unread, l.Unread)
		if slices.ContainsFunc(l.Backups, func(s catalog.Snapshot) bool { return s.Line != l.Backups[0].Line }) {
			maps.Copy(early, l.EarlyLines())
		}
	}
	if unread != nil && len(rows) == 0 {
		return unread
	}
	partly := a.WarnUnread(unread)
	if a.JSON() {
		return cmp.Or(a.PrintJSON(rows), partly)
	}

	early.joinBackups(rows)
	markOldLines(rows)
	layout := listLayout{hasClusters: len(clusters) > 1, isBrief: a.IsBriefScreen()}
	if err := a.Table(listTable(rows, layout, time.Now())); err != nil {
		return err
	}
	if len(rows) == 0 {
		noteEmptyList(ctx, a, clusters)
		return partly
	}
	a.PrintNote("%s", commonFacts(a, rows))
	explainNotes(a, rows, layout)
	if len(clusters) == 1 {
		noteDamage(a, listings[0].Backups)
		noteLines(a, rows)
		if unread == nil {
			noteRanges(ctx, a, listings[0], early)
		}
	}
	return partly
}

// noteEmptyList prints what to do if no backup was found.
func noteEmptyList(ctx context.Context, a *cli.App, clusters []*cluster.Cluster) {
	a.PrintNote("no backups; %s",
		cmp.Or(clusters[0].AdviseOtherClusters(ctx), "take one with: "+a.Spell(message.Command{Verb: "backup"})))
}
