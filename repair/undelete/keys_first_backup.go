package undelete

import (
	"context"
	"errors"
	"fmt"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// offerFirstBackup returns err, unless it means that a cluster that serves has no backup yet. A backup has all
// revisions that etcd has not compacted, so one that is taken after a deletion can undo it.
func (r *keysRun) offerFirstBackup(ctx context.Context, err error) error {
	if !errors.Is(err, catalog.ErrNothingToRestore) || r.Undo != "" || r.FromFile || r.HasNoStore || r.IsRedirected {
		return err
	}
	if h := history.Load(ctx, r.repo); len(h.Snaps) > 0 || h.Unlisted() != nil {
		return err
	}
	if _, others := r.cluster.OfferOtherClusters(ctx); len(others) > 0 { // the name or the URL is probably wrong
		return err
	}
	if _, _, failure := r.client.CurrentMembers(ctx); failure != nil {
		return err
	}

	backup := message.Run("backup", r.cluster.Settings.Name).Noting("saves the revisions that etcd has not compacted")
	backup.Then = new(message.Repeat())
	choices := []message.Choice{backup}
	if _, refusal := r.repo.ForWriting(ctx); errors.Is(refusal, repository.ErrPlainText) {
		choices[0] = backup.With(message.Switch("--unencrypted")).OnlyIf("whoever reads the store may read all keys")
	}
	if r.cluster.IsByFlags() {
		choices = append(choices, message.After("correct --store").OnlyIf("the cluster has backups elsewhere"))
	}
	return &message.Error{Offer: message.Of(choices...),
		Err: fmt.Errorf("%w: the cluster has no backup yet, but etcd may still have the earlier values",
			catalog.ErrNothingToRestore)}
}
