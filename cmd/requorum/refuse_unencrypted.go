package main

import (
	"context"
	"fmt"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// refuseUnencrypted rejects an unencrypted backup if the newest backup of the cluster is encrypted: the configuration
// lacks the recipients, perhaps because it is an old copy.
func (t *target) refuseUnencrypted(ctx context.Context, repo *repository.Repository, f takeFlags) error {
	if len(t.cluster.Recipients) > 0 || f.unencrypted {
		return nil
	}
	snaps, _ := repo.Marked(ctx) // what cannot be listed is reported by the backup itself
	var newest catalog.Snapshot
	for _, s := range snaps {
		// Times are in whole seconds.
		if !s.Imported && (s.Time.After(newest.Time) || s.Time.Equal(newest.Time) && !s.Encrypted) {
			newest = s
		}
	}
	if !newest.Encrypted {
		return nil
	}
	return agents.Refusal{
		What: fmt.Sprintf("the newest backup of %s, %s, is encrypted, and this configuration has no recipients",
			t.cluster.Name, newest.ID),
		Risk: "stored unencrypted, everything in etcd can be read by whoever reads the store; set recipients, as the " +
			"configuration that took that backup has them",
	}.Offering(advice.After("set recipients in the configuration"),
		advice.Repeat(advice.Switch("--unencrypted")).OnlyIf("whoever reads the store may read all keys"))
}

// refuseUnencryptedFlags rejects an unencrypted backup from flags if the configuration sets recipients for the cluster.
func (a *app) refuseUnencryptedFlags(from *sourceFlags, name string) error {
	if !from.given() || len(from.recipients) > 0 {
		return nil
	}
	cfg := a.configured()
	for _, cl := range cfg.Sorted() {
		if (name == "" || name == cl.Name) && len(cl.Recipients) > 0 {
			return usage("%s encrypts the backups of %s, and does not count beside --endpoints and --store: leave "+
				"these out, or give --recipient too", cfg.File, cl.Name)
		}
	}
	return nil
}
