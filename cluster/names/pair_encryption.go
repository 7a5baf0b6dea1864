package names

import (
	"cmp"
	"context"
	"os"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// FindEncrypted returns a function for [repository.Options.FindEncrypted] that looks at the other name of the pair.
// dial is called only if that name is stored, and this one has no readable backup.
//
// What cannot be listed or read does not stop a backup, because credentials often cover only their own cluster.
func FindEncrypted(dial func() (*etcd.Client, error)) repository.EncryptedFinder {
	return func(ctx context.Context, own *repository.Repository, stores []repository.Named,
		newest catalog.Snapshot) *catalog.Manifest {
		ctx, cancel := context.WithTimeout(ctx, searchTimeout)
		defer cancel()

		partner, isOfPair := Place{Stores: stores, Path: cmp.Or(own.Options().Path, own.Cluster())}.partner()
		if !isOfPair {
			return nil
		}
		if isStored, _ := partner.isStored(ctx); !isStored {
			return nil
		}
		origin, err := findOrigin(ctx, own, newest, dial)
		if err != nil {
			return nil
		}

		states, _ := partner.readStatesOf(ctx, origin, time.Time{})
		for _, s := range states {
			if s.lastWritten.Encrypted && s.Backup.Sealed() && repository.IsWrittenAfter(s.lastWritten, newest) {
				return &s.Backup
			}
		}
		return nil
	}
}

// findOrigin returns the newest backup of a cluster, or else the cluster id and the host that its first one will have.
func findOrigin(ctx context.Context, repo *repository.Repository, newest catalog.Snapshot,
	dial func() (*etcd.Client, error)) (catalog.Manifest, error) {
	if newest.ID != "" && !newest.Imported {
		if m, err := repo.Manifest(ctx, newest); err == nil {
			return m, nil
		}
	}

	client, err := dial()
	if err != nil {
		return catalog.Manifest{}, err
	}
	defer client.Close()
	id, _, err := client.CurrentMembers(ctx)
	host, _ := os.Hostname() // without it, no backup is known to be from this machine
	return catalog.Manifest{ClusterID: etcd.HexID(id), Host: host, Time: time.Now()}, err
}
