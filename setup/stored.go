package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// NewestConfigured returns the newest manifest with a configuration. It skips damaged manifests, and reports their
// errors to skipped. With signers, it uses only a signed one. Unconfirmed lines come last, because their backups can
// be those of an etcd that was started empty, or of another cluster.
func NewestConfigured(ctx context.Context, repo *repository.Repository, skipped func(error)) (catalog.Manifest, error) {
	h := history.Load(ctx, repo)
	if h.SnapsErr != nil {
		return catalog.Manifest{}, h.SnapsErr
	}
	var damaged error
	guard := repo.Changes().Trust
	var confirmed, unconfirmed []catalog.Snapshot
	for _, snap := range slices.Backward(h.Snaps) {
		if line, _ := h.Line(snap.Line); line.Unconfirmed() { // a line that cannot be read is not known to be unconfirmed
			unconfirmed = append(unconfirmed, snap)
		} else {
			confirmed = append(confirmed, snap)
		}
	}
	for _, snap := range slices.Concat(confirmed, unconfirmed) {
		m, err := repo.Manifest(ctx, snap)
		switch {
		case errors.Is(err, repository.ErrVerify):
			skipped(err)
			damaged = errors.Join(damaged, err)
		case err != nil:
			return catalog.Manifest{}, err
		case guard.Enforces() && !m.Signed:
			damaged = agents.Refusal{What: "no backup with a configuration has the signature of the given key",
				Risk: "whoever can write to the store could have written the others"}.Offering(
				message.After("give the key that has signed the backups"), archive.OfferUnsigned())
		case len(m.Config) > 0:
			return m, nil
		}
	}
	switch {
	case damaged != nil:
		return catalog.Manifest{}, damaged
	case len(h.Snaps) == 0:
		return catalog.Manifest{}, fmt.Errorf("%w: there is no backup of %s", catalog.ErrNothingToRestore,
			repo.Cluster())
	}
	return catalog.Manifest{}, fmt.Errorf("%w: none of %s keeps a configuration", catalog.ErrNothingToRestore,
		catalog.Count(len(h.Snaps), "backup"))
}

// usesStores reports whether a recovered configuration has its backups where the configuration found has them. It asks
// no store, because the recovered one is not trusted. It is false if recovered is nil.
func usesStores(recovered, found *config.Config) bool {
	return recovered != nil && slices.ContainsFunc(recovered.Sorted(), func(cl *config.Cluster) bool {
		return slices.ContainsFunc(cl.Stores, func(name string) bool {
			return recovered.Stores[name] != nil && usesStore(found, recovered.Stores[name], cl.Path)
		})
	})
}

// findMovedDirectory returns the only store of a recovered configuration, if that is a directory which this machine
// lacks, and its backup was found in another directory. So it is with the volume of a container, seen from the host,
// and with a disk at another mount point. Otherwise the result is nil, also if this machine is set up to mount it.
func findMovedDirectory(ctx context.Context, recovered, found *config.Config) *config.Store {
	old := onlyDirectory(recovered)
	if onlyDirectory(found) == nil || !isMissingDirectory(ctx, old) || old.File.IsMountMissing(ctx) {
		return nil
	}
	return old
}

// isMissingDirectory reports whether a store is a directory that this machine lacks. s can be nil.
func isMissingDirectory(ctx context.Context, s *config.Store) bool {
	if s == nil || s.File == nil {
		return false
	}

	dir := string(s.File.Path)
	_, err := disk.CallTimed(ctx, disk.NewTimedDir(dir), func() (fs.FileInfo, error) { return os.Lstat(dir) })
	return errors.Is(err, fs.ErrNotExist)
}

// onlyDirectory returns the store of a configuration that has one directory and no other store, or nil. cfg can be nil.
func onlyDirectory(cfg *config.Config) *config.Store {
	if cfg == nil || len(cfg.Stores) != 1 {
		return nil
	}
	for _, s := range cfg.Stores {
		if s != nil && s.File != nil {
			return s
		}
	}
	return nil
}

// usesStore reports whether a cluster of cfg has its backups at a path in a store. Its own store can be a
// directory above.
func usesStore(cfg *config.Config, st *config.Store, path string) bool {
	return slices.ContainsFunc(cfg.Sorted(), func(cl *config.Cluster) bool {
		return slices.ContainsFunc(cl.Stores, func(name string) bool {
			own, isInside := cfg.Stores[name].PathTo(st, path)
			return isInside && own == cl.Path
		})
	})
}
