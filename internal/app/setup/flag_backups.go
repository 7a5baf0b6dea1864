package setup

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// FlagBackups describe the backups that were taken without a configuration.
type FlagBackups struct {
	newest catalog.Manifest

	// MayBeScheduled means that serve has run, or that there are several backups, as from cron. Such a job would go on
	// storing unsigned states, which a configuration with signers refuses.
	MayBeScheduled bool
}

// FindFlagBackups returns the zero value if the newest backup is from a configuration, or cannot be read.
func FindFlagBackups(ctx context.Context, repo *repository.Repository) FlagBackups {
	snaps, err := repo.Snapshots(ctx)
	backups := slices.DeleteFunc(snaps, func(s catalog.Snapshot) bool { return s.Imported })
	if err != nil || len(backups) == 0 {
		return FlagBackups{}
	}

	newest, err := repo.Manifest(ctx, backups[len(backups)-1])
	if err != nil || newest.IsFromConfiguration() {
		return FlagBackups{}
	}

	watches, unlisted := repo.RunsOf(ctx, catalog.WatchRecords, time.Time{})
	return FlagBackups{newest: newest, MayBeScheduled: len(backups) > 1 || len(watches) > 0 || unlisted != nil}
}

// AreOf reports whether the newest backup is of the cluster with a fingerprint.
func (b FlagBackups) AreOf(cluster Fingerprint) bool {
	return cluster != "" && fingerprintIn(b.newest) == cluster
}

// IsFirstTry reports whether there is just one backup, which a person has taken of this cluster, and needs no key.
func (b FlagBackups) IsFirstTry(of *Cluster) bool {
	return b.AreOf(of.fingerprint) && !b.MayBeScheduled && !b.newest.Sealed()
}
