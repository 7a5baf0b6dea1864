package capture

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"filippo.io/age"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Captured changes need the decision of [repository.Repository.ForWriting] too, but cannot wait for a store.

// recheckInterval is how long a decision about encryption lasts without a new backup. The other usual name can get
// one.
const recheckInterval = time.Hour

// An encryptionCheck records the last decision about encryption.
type encryptionCheck struct {
	newest string // the ID of the newest backup
	time   time.Time
}

// chooseRecipients returns the recipients of the changes. If the stores cannot tell, it continues like the last
// process, until followEncryption knows better. Changes without recipients still have to pass refusePlain.
func (c *capture) chooseRecipients(ctx context.Context) []age.Recipient {
	if !c.Repository.FollowsBackups() {
		return c.archive.Recipients
	}
	identities, _ := c.archive.Identities() // the backup reports the error
	if len(identities) != 1 {
		return nil
	}
	writer, err := withListTimeout(ctx, c.Repository.ForWriting)
	if err == nil {
		return writer.Changes().Recipients
	}

	var last checkpoint
	text, _ := os.ReadFile(c.Queue.NoteFile()) // the first process has none
	own, err := archive.ParseRecipients([]string{archive.RecipientOf(identities[0])})
	if err != nil || json.NewDecoder(bytes.NewReader(text)).Decode(&last) != nil || last.Recipients != fmt.Sprint(own) {
		return nil
	}
	return own
}

// followEncryption decides again after a new backup, and restarts the capture if the changes need other recipients.
func (c *capture) followEncryption(ctx context.Context, newest catalog.Snapshot) {
	isCurrent := c.decided.newest == newest.ID && time.Since(c.decided.time) < recheckInterval
	if isCurrent || !c.Repository.FollowsBackups() {
		return
	}
	var verdict *error
	if newest.Encrypted { // also for a store that has missed this backup
		verdict = new(fmt.Errorf("%w: backup %s is encrypted", repository.ErrPlainText, newest.ID))
	}
	for _, d := range c.destinations {
		d.plainVerdict.Store(verdict)
	}

	if identities, _ := c.archive.Identities(); len(identities) == 1 {
		writer, err := withListTimeout(ctx, c.Repository.ForWriting)
		switch {
		case errors.Is(err, repository.ErrPlainText):
		case err != nil:
			return
		case writer.IsEncrypting() != (len(c.archive.Recipients) > 0):
			c.restart()
		}
	}
	c.decided = encryptionCheck{newest: newest.ID, time: time.Now()}
}

// refusePlain is checkPlain for a batch. It remembers the verdict until followEncryption drops it. A directory is asked
// before each batch that it would get, because that is free, and init can add an encrypted backup at any moment.
func (c *capture) refusePlain(ctx context.Context, to *destination, b batch) error {
	if b[0].stream.Encrypted {
		return nil
	}
	if verdict := to.plainVerdict.Load(); verdict != nil {
		return *verdict
	}

	err := checkPlain(ctx, c.Repository, to.Name)
	isBucket := slices.Contains(c.Repository.Options().Buckets, to.Name)
	if err == nil && isBucket || errors.Is(err, repository.ErrPlainText) {
		to.plainVerdict.Store(&err)
	}
	return err
}

// checkPlain returns [repository.ErrPlainText] if a store may not get unencrypted changes, or another error if that is
// unknown. The changes can be those of an earlier process, so the present keys do not count.
func checkPlain(ctx context.Context, repo *repository.Repository, store string) error {
	all := repo.Options()
	all.Recipients, all.Identities = nil, nil

	// A store with plain backups passes by its own listing, so that one that hangs delays no other. It counts as a
	// bucket here, so that it passes neither if it is empty nor if it is unreachable.
	own := all
	own.Stores = slices.DeleteFunc(slices.Clone(all.Stores), func(s repository.Named) bool { return s.Name != store })
	own.Buckets = []string{store}
	if err := checkPlainIn(ctx, own); !errors.Is(err, repository.ErrPlainText) {
		return err
	}
	return checkPlainIn(ctx, all)
}

func checkPlainIn(ctx context.Context, o repository.Options) error {
	ctx, cancel := context.WithTimeout(ctx, uploadTime(0))
	defer cancel()

	repo, err := repository.New(o)
	if err == nil {
		_, err = repo.ForWriting(ctx)
	}
	return err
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
