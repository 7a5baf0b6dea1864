package setup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/config"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// NewestConfigured returns the newest manifest with a configuration. It skips damaged manifests, and reports their
// errors to skipped.
func NewestConfigured(ctx context.Context, repo *repository.Repository, skipped func(error)) (catalog.Manifest, error) {
	snaps, err := repo.Snapshots(ctx)
	if err != nil {
		return catalog.Manifest{}, err
	}
	var damaged error
	for _, snap := range slices.Backward(snaps) {
		m, err := repo.Manifest(ctx, snap)
		switch {
		case errors.Is(err, repository.ErrVerify):
			skipped(err)
			damaged = errors.Join(damaged, err)
		case err != nil:
			return catalog.Manifest{}, err
		case len(m.Config) > 0:
			return m, nil
		}
	}
	switch {
	case damaged != nil:
		return catalog.Manifest{}, damaged
	case len(snaps) == 0:
		return catalog.Manifest{}, fmt.Errorf("%w: there is no backup of %s", catalog.ErrNothingToRestore,
			repo.Cluster())
	}
	return catalog.Manifest{}, fmt.Errorf("%w: none of %s keeps a configuration", catalog.ErrNothingToRestore,
		catalog.Count(len(snaps), "backup"))
}

// storePatience limits how long [HasBackup] waits for all stores.
const storePatience = 30 * time.Second

// HasBackup reports whether any store of a recovered configuration has the backup with an id. Relative paths can lead
// to other directories than before, and a store can be gone. The backup was read with the configuration found, whose
// stores are not asked again.
func HasBackup(ctx context.Context, recovered, found *config.Config, id string, log *slog.Logger) bool {
	ctx, cancel := context.WithTimeout(ctx, storePatience)
	defer cancel()
	for _, cl := range recovered.Sorted() {
		for _, name := range cl.Stores {
			st := recovered.Stores[name]
			if st == nil {
				continue
			}
			if usesStore(found, st, cl.Path) {
				return true
			}
			opened, err := st.OpenRetrying(ctx)
			if err != nil {
				continue
			}
			repo, err := repository.New(repository.Options{Cluster: cl.Name, Path: cl.Path, Log: log,
				Stores: []repository.Named{{Name: name, Store: opened}}})
			if err != nil {
				continue
			}
			snaps, _ := repo.Snapshots(ctx)
			if slices.ContainsFunc(snaps, func(s catalog.Snapshot) bool { return s.ID == id }) {
				return true
			}
		}
	}
	return false
}

// usesStore reports whether a cluster of cfg has its backups at a path in a store.
func usesStore(cfg *config.Config, st *config.Store, path string) bool {
	return slices.ContainsFunc(cfg.Sorted(), func(cl *config.Cluster) bool {
		return cl.Path == path && slices.ContainsFunc(cl.Stores, func(s string) bool { return cfg.Stores[s].Same(st) })
	})
}

// StoredPaths returns the paths of all clusters in the stores of a cluster.
func StoredPaths(ctx context.Context, cfg *config.Config, cl *config.Cluster) []string {
	var names []string
	for _, name := range cl.Stores {
		if s, err := cfg.Stores[name].OpenRetrying(ctx); err == nil {
			names = append(names, pathsIn(ctx, s)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// pathsIn returns the paths of all clusters in a store. It finds them by their lines, which come early in a listing.
func pathsIn(ctx context.Context, s storage.Store) []string {
	var names []string
	after := ""
	for range 1000 {
		path, found, skipped := "", false, 0
		for o := range s.List(ctx, "", after) { // an error ends the listing
			path, _, found = strings.Cut(o.Key, "/lines/")
			if skipped++; found || skipped > 1000 {
				break
			}
		}
		if !found {
			break
		}
		names, after = append(names, path), path+"0" // beyond what else it has: 0 follows /
	}
	return names
}
