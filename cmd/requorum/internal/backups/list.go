package backups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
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
			targets, err := env.Targets(&from, args)
			if err != nil {
				return err
			}
			if ranges {
				return listRanges(cmd.Context(), env.App, targets)
			}
			return runList(cmd.Context(), env.App, targets)
		},
	}
	cmd.Flags().BoolVar(&ranges, "ranges", false, "the revisions that can be restored exactly, and the gaps")
	from.AddStores(cmd)
	return cmd
}

// listed is one backup in the JSON contract of list.
type listed struct {
	ID          string     `json:"id"`
	Cluster     string     `json:"cluster"`
	Line        string     `json:"line"`
	Revision    int64      `json:"revision"`
	Time        time.Time  `json:"time"`
	StoredBytes int64      `json:"stored_bytes"`
	Encrypted   bool       `json:"encrypted"`
	Stores      []string   `json:"stores"`
	VerifiedAt  *time.Time `json:"verified_at"`
	Failed      bool       `json:"failed"`
	Drill       *drilledBy `json:"drill"`    // the newest that came to a verdict about it; null: none
	Current     bool       `json:"current"`  // its line is the one that new backups continue
	Imported    bool       `json:"imported"` // no restore chooses it unless it is named

	Protected bool `json:"protected"` // no retention deletes it
	// No rule of the retention keeps it, and it is deleted from then on; null: not marked.
	DeleteAt *time.Time `json:"delete_at"`

	SavedFor   string    `json:"saved_for,omitempty"` // why a command saved this import
	SavedUntil time.Time `json:"saved_until,omitzero"`

	isOfOldLine bool // set by markOldLines
}

// drilledBy is what a drill found about a backup.
type drilledBy struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	OK   bool      `json:"ok"`
	Why  string    `json:"why,omitempty"` // it failed; in show
}

func drilled(s catalog.Snapshot) *drilledBy {
	if !s.Drilled.Known() {
		return nil
	}
	return &drilledBy{ID: s.Drilled.ID, Time: s.Drilled.Time, OK: !s.Drilled.Failed}
}

// clustersAtOnce is the number of clusters that are listed at the same time.
const clustersAtOnce = 16

// loadAll returns the history of each repository.
func loadAll(ctx context.Context, repos []*repository.Repository) []*history.History {
	all := make([]*history.History, len(repos))
	var group errgroup.Group
	group.SetLimit(clustersAtOnce)
	for i, repo := range repos {
		group.Go(func() error {
			all[i] = history.Load(ctx, repo)
			return nil
		})
	}
	_ = group.Wait() // each history has its own errors
	return all
}

func runList(ctx context.Context, a *cli.App, targets []*wiring.Target) (err error) {
	repos := make([]*repository.Repository, len(targets))
	for i, t := range targets {
		if repos[i], err = t.Repository(ctx); err != nil {
			return err
		}
	}
	histories := loadAll(ctx, repos)

	rows := []listed{}
	var unread error
	early := earlyLines{}
	for i, h := range histories {
		h.Warn(targets[i].Log())
		rows, unread = append(rows, BackupRows(targets[i].Settings.Name, h.Snaps)...), errors.Join(unread, h.SnapsErr)
		if slices.ContainsFunc(h.Snaps, func(s catalog.Snapshot) bool { return s.Line != h.Snaps[0].Line }) {
			maps.Copy(early, history.EarlyLines(h.Lines))
		}
		for _, s := range h.Changes().Trust.Last().Suspect {
			a.PrintNote("warning: backup %s of %s has no valid signature, and counts only if it is named", s.ID,
				s.Time.Format(time.RFC3339))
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
	layout := listLayout{hasClusters: len(targets) > 1, isBrief: a.IsBriefScreen()}
	if err := a.Table(listTable(rows, layout, time.Now())); err != nil {
		return err
	}
	if len(rows) == 0 {
		noteEmptyList(ctx, a, targets)
		return partly
	}
	a.PrintNote("%s", commonFacts(a, rows))
	explainNotes(a, rows, layout)
	if len(targets) == 1 {
		noteDamage(a, histories[0].Snaps)
		noteLines(a, rows)
		if unread == nil {
			noteRanges(ctx, targets[0], histories[0], early)
		}
	}
	return partly
}

// noteEmptyList prints what to do if no backup was found.
func noteEmptyList(ctx context.Context, a *cli.App, targets []*wiring.Target) {
	a.PrintNote("no backups; %s",
		cmp.Or(targets[0].AdviseOtherClusters(ctx), "take one with: "+a.Spell(message.Command{Verb: "backup"})))
}

// BackupRows returns the rows of a cluster's backups.
func BackupRows(cluster string, snaps []catalog.Snapshot) []listed {
	rows := []listed{}
	for _, s := range snaps {
		row := listed{ID: s.ID, Cluster: cluster, Line: s.Line, Revision: s.Revision, Time: s.Time,
			StoredBytes: s.StoredBytes, Encrypted: s.Encrypted,
			Stores: s.Stores, Failed: s.Failed(), Drill: drilled(s),
			Current: s.Current, Imported: s.Imported, Protected: s.Protected,
			SavedFor: s.SavedFor, SavedUntil: s.SavedUntil}
		if !s.DeleteAt.IsZero() {
			row.DeleteAt = &s.DeleteAt
		}
		if !s.VerifiedAt.IsZero() {
			row.VerifiedAt = &s.VerifiedAt
		}
		rows = append(rows, row)
	}
	return rows
}
