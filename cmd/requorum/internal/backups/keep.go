package backups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

func NewKeepCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{IsWriter: true}
	var release bool
	cmd := &cobra.Command{
		Use:   "keep [CLUSTER] ID",
		Short: "Protect a backup from the retention",
		Long: `Protects a backup from deletion until you release it. ID is anything that "requorum show" takes. The backup is
kept in addition to those that the retention keeps. Imported backups are protected anyway.

If many keys disappear, requorum protects the last backup that has them. If you meant to delete the keys, release it.`,
		Args: env.ExactArgs("CLUSTER", "ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runKeep(cmd.Context(), env, &from, args[0], args[1], release)
		},
	}
	cmd.Flags().BoolVar(&release, "release", false, "end the protection: the retention decides about the backup again")
	from.AddStores(cmd)
	return cmd
}

// kept is the JSON contract of keep.
type kept struct {
	Cluster   string `json:"cluster"`
	ID        string `json:"id"`
	Protected bool   `json:"protected"`
}

func runKeep(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name, ref string, release bool) error {
	t, err := env.TargetOr(from, name)
	if err != nil {
		return err
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return err
	}
	_, point, err := t.FindPointIn(ctx, repo, history.Request{At: ref, Whole: true, Damaged: true})
	if release && errors.Is(err, catalog.ErrNothingToRestore) {
		if history.Load(ctx, repo).Marks.Protected(ref) { // its backup is gone
			point, err = history.Point{Source: &history.Source{Backup: catalog.Snapshot{ID: ref}}}, nil
		}
	}
	if err != nil {
		return err
	}
	snap := point.Backup
	message := describeProtected(t, snap.ID)
	if snap.Failed() && !release {
		env.PrintNote("warning: backup %s is damaged, and may not be restorable", snap.ID)
	}
	if release {
		err = backup.Release(ctx, repo, snap, describeAction("released"))
		message = fmt.Sprintf("backup %s is released: the retention decides about it again", snap.ID)
	} else {
		err = backup.Keep(ctx, repo, snap, describeAction("protected"))
	}
	if err == nil {
		err = reportEmptyStores(ctx, t)
	}
	if err != nil && !errors.Is(err, backup.ErrPartial) {
		return err
	}
	if env.JSON() {
		return env.PrintResult(kept{t.Settings.Name, snap.ID, !release}, err)
	}
	fmt.Fprintln(env.Prose(env.Out), message)
	return err
}

// reportEmptyStores returns an error after a decision was stored, if a store that is not mounted may lack it.
func reportEmptyStores(ctx context.Context, t *wiring.Target) error {
	repo, err := t.Repository(ctx)
	if err != nil {
		return err
	}
	h := history.Load(ctx, repo) // storing has reported the stores that do not answer
	if empty := history.HoldingsOf(repo.Stores(), h.Snaps, h.SnapsErr).Emptied(); len(empty) > 0 {
		return fmt.Errorf("%w: store %s is empty: if it is not mounted, repeat this when it is; if it is new: "+
			"%s", backup.ErrPartial, empty[0], t.Mention("copy", t.Settings.Name, "--to", empty[0]))
	}
	return nil
}

func describeProtected(t *wiring.Target, id string) string {
	return fmt.Sprintf("backup %s is protected: no retention deletes it; to release it: %s",
		id, t.Mention("keep", "--release", t.Settings.Name, id))
}

// describeAction returns who did something, and when and where. It is stored as the reason of a mark.
func describeAction(what string) string {
	return fmt.Sprintf("%s by %s on %s at %s", what, cluster.DescribeUser(), cluster.Hostname(),
		cli.Now().UTC().Format(time.RFC3339))
}
