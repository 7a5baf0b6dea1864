package capture

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// This file keeps unencrypted changes out of a store with encrypted backups.

// errPlain means that changes were not stored, because they are not encrypted.
var errPlain = errors.New("there are no recipients, so changes would be stored unencrypted")

// FindEncrypted returns the newest backup that is no import, and whether it is encrypted. Then nothing may follow it in
// plain text, until a person takes an unencrypted backup on purpose.
func FindEncrypted(backups []catalog.Snapshot) (newest catalog.Snapshot, isEncrypted bool) {
	for _, b := range backups {
		winsTie := b.Time.Equal(newest.Time) && !b.Encrypted // times are in whole seconds
		if !b.Imported && (b.Time.After(newest.Time) || winsTie) {
			newest = b
		}
	}
	return newest, newest.Encrypted
}

// refusePlain returns errPlain if a store must not get the changes, or another error if that is unknown. It asks the
// store until it has passed once.
func (c *capture) refusePlain(ctx context.Context, to *destination) error {
	if len(c.archive.Recipients) > 0 || to.takesPlain {
		return nil
	}

	// Most stores pass by their own listing, so that one that hangs delays no other.
	hasAny, err := hasEncrypted(ctx, to.Store)
	if err != nil {
		return err
	}
	if hasAny {
		backups, err := briefly(ctx, c.Repository.Marked)
		isOwn := func(e *repository.StoreError) bool { return e.Store == to.Name }
		if slices.ContainsFunc(repository.StoreErrors(err), isOwn) {
			return err
		}
		if newest, isEncrypted := FindEncrypted(backups); isEncrypted {
			return fmt.Errorf("backup %s is encrypted, and %w", newest.ID, errPlain)
		}
	}

	to.takesPlain = true
	return nil
}

// hasEncrypted reports whether a store has a file of an encrypted backup.
func hasEncrypted(ctx context.Context, store changes.Store) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, uploadTime(0))
	defer cancel()

	for o, err := range store.List(ctx, catalog.SnapshotsPrefix, "") {
		if err != nil {
			return false, err
		}
		if strings.HasSuffix(o.Key, ".age") {
			return true, nil
		}
	}
	return false, nil
}

// withhold gives up a batch for a store, so that no later process sends it. The guard then asks for a backup, as after
// any gap.
func (c *capture) withhold(ctx context.Context, to *destination, b batch, why error) {
	c.queue.noteTaken(ctx, to.Name, b)
	c.Log.Error("captured changes are not stored", "store", to.Name, "error", why)

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stream != nil && c.stream.Name == b[0].stream.Name {
		to.taken.Revision = max(to.taken.Revision, b.label().Last)
	}
	to.uploadErr = nil // the store has answered
	c.suspect(why, to)
}
