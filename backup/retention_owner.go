package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// manifestsAtOnce limits the requests of [RetentionOwner.FindConfigured].
const manifestsAtOnce = 8

// A RetentionOwner finds out whether a configuration decides about the backups of one cluster. The zero value is
// ready, and calls can run at once.
type RetentionOwner struct {
	unconfigured sync.Map // the IDs of backups that need not be read again
}

// FindConfigured returns the manifest of a backup that is signed or was taken with a configuration file, or nil. It
// reads all manifests, because later backups by flags must not hide such a backup. It passes over damaged and archived
// ones if another one can be read. An error means that this is unknown.
func (o *RetentionOwner) FindConfigured(ctx context.Context, h *history.History) (*catalog.Manifest, error) {
	var found atomic.Pointer[catalog.Manifest]
	var group errgroup.Group
	group.SetLimit(manifestsAtOnce)
	unread := make([]error, len(h.Snaps))
	for i, b := range slices.Backward(h.Snaps) {
		if _, isKnown := o.unconfigured.Load(b.ID); isKnown || found.Load() != nil {
			continue
		}
		group.Go(func() error {
			m, err := h.Manifest(ctx, b)
			switch {
			case errors.Is(err, repository.ErrVerify), errors.Is(err, storage.ErrArchived):
				unread[i] = err
			case err != nil:
				return err
			case m.IsFromConfiguration():
				found.Store(&m)
			default:
				o.unconfigured.Store(b.ID, true)
			}
			return nil
		})
	}
	err := cmp.Or(h.SnapsErr, group.Wait())

	if m := found.Load(); m != nil {
		return m, nil
	}
	if hasReadAny := slices.Contains(unread, nil); err == nil && !hasReadAny {
		return nil, cmp.Or(unread...)
	}
	return nil, err
}
