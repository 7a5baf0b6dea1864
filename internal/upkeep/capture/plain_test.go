package capture

import (
	"testing"
	"testing/synctest"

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
