package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// A KeepRequest configures [Cluster.Keep].
type KeepRequest struct {
	Backup  string // its ID, "latest", a revision or a moment
	Release bool   // end the protection
}

// Keep protects a backup from the retention, or releases it, and returns its ID. With [backup.ErrPartial], some stores
// have the decision. With any other error, the ID is empty.
func (c *Cluster) Keep(ctx context.Context, r KeepRequest) (id string, _ error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return "", err
	}
	_, point, err := c.FindPointIn(ctx, repo, history.Request{At: r.Backup, Whole: true, Damaged: true})
	if r.Release && errors.Is(err, catalog.ErrNothingToRestore) {
		if history.Load(ctx, repo).Marks.Protected(r.Backup) { // its backup is gone
			point, err = history.Point{Source: &history.Source{Backup: catalog.Snapshot{ID: r.Backup}}}, nil
		}
	}
	if err != nil {
		return "", err
	}

	snap := point.Backup
	if snap.Failed() && !r.Release {
		c.Note("warning: backup %s is damaged, and may not be restorable", snap.ID)
	}
	if r.Release {
		err = backup.Release(ctx, repo, snap, describeAction("released"))
	} else {
		err = backup.Keep(ctx, repo, snap, describeAction("protected"))
	}
	if err == nil {
		err = c.ReportEmptyStores(ctx)
	}
	if err != nil && !errors.Is(err, backup.ErrPartial) {
		return "", err
	}
	return snap.ID, err
}

// ReportEmptyStores returns an error after a decision was stored, if a store that is not mounted may lack it.
func (c *Cluster) ReportEmptyStores(ctx context.Context) error {
	repo, err := c.Repository(ctx)
	if err != nil {
		return err
	}
	h := history.Load(ctx, repo) // storing has reported the stores that do not answer
	if empty := history.HoldingsOf(repo.Stores(), h.Snaps, h.SnapsErr).Emptied(); len(empty) > 0 {
		return fmt.Errorf("%w: store %s is empty: if it is not mounted, repeat this when it is; if it is new: "+
			"%s", backup.ErrPartial, empty[0], message.Mention(ctx, "copy", c.Settings.Name, "--to", empty[0]))
	}
	return nil
}

// describeAction returns who did something, and when and where. It is stored as the reason of a mark.
func describeAction(what string) string {
	return fmt.Sprintf("%s by %s on %s at %s", what, DescribeUser(), Hostname(),
		time.Now().UTC().Format(time.RFC3339))
}
