package capture

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// No plain change reaches a store with encrypted backups, or waits for it. An unencrypted backup ends the refusal.
func TestNoPlainChangesBesideEncryptedBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		key, err := age.GenerateX25519Identity()
		f.must(err)
		plain := f.direct
		f.direct, err = repository.New(repository.Options{Cluster: "dcs", Recipients: []age.Recipient{key.Recipient()},
			Stores: []repository.Named{{Name: "main", Store: f.stores[0].Store}, {Name: "offsite", Store: f.stores[1].Store}}})
		f.must(err)
		f.write(3)
		f.must(f.backup(catalog.SourceLive))
		f.start()
		f.await("the watch", func(Status) bool { return f.tries.Load() > 0 })

		f.seal(2)
		f.stop()
		if len(f.streams("main"))+len(f.streams("offsite")) > 0 || f.queueDir().HasChanges(t.Context()) {
			t.Fatal("plain changes are stored, or wait for that")
		}

		f.direct, f.backups = plain, nil
		f.start()
		f.expect(1)
		f.write(2)
		f.expect(1)
	})
}

// A capture with only an identity follows the backups from plain text to encryption.
func TestChangesFollowEncryptedBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		key, err := age.GenerateX25519Identity()
		f.must(err)
		f.write(3)
		f.must(f.backup(catalog.SourceLive))
		o := f.direct.Options()
		o.Identities = func() ([]age.Identity, error) { return []age.Identity{key}, nil }
		repo, err := repository.New(o)
		f.must(err)

		ctx, restart := context.WithCancel(t.Context())
		defer restart()
		c := &capture{Repository: repo, Queue: f.queueDir(), archive: repo.Changes(), restart: restart}
		if c.followEncryption(ctx, catalog.Snapshot{ID: "plain"}); ctx.Err() != nil || c.chooseRecipients(ctx) != nil {
			t.Fatal("the identity has changed a job with plain backups")
		}

		o.Recipients = []age.Recipient{key.Recipient()}
		f.direct, err = repository.New(o)
		f.must(err)
		time.Sleep(time.Second) // of the simulated clock
		f.must(f.backup(catalog.SourceLive))
		c.followEncryption(ctx, catalog.Snapshot{ID: "encrypted", Encrypted: true})
		if ctx.Err() == nil || len(c.chooseRecipients(t.Context())) != 1 {
			t.Error("the capture continues in plain text")
		}
	})
}
