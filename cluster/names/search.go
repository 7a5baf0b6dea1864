package names

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster/internal/parallel"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// This file finds the names in a store, for commands that were given none.

// Limits of the search in a store, which can be a large bucket of other programs.
const (
	maxFolders = 2000 // that are listed
	maxEntries = 2000 // of one folder
)

// ErrLargeStore means that the search for clusters has ended at one of its limits.
var ErrLargeStore = errors.New("the store has too many other objects to find all clusters")

// StoredPaths returns the paths of all clusters in the stores of a cluster. With an error, there can be more.
func StoredPaths(ctx context.Context, cfg *config.Config, cl *config.Cluster) (paths []string, unlisted error) {
	var stores []storage.Store
	for _, name := range cl.Stores {
		if s, err := cfg.Stores[name].OpenRetrying(ctx); err != nil {
			unlisted = errors.Join(unlisted, err)
		} else {
			stores = append(stores, s)
		}
	}

	paths, err := pathsIn(ctx, stores...)
	return paths, errors.Join(unlisted, err)
}

// pathsIn is [StoredPaths] for stores that are open.
func pathsIn(ctx context.Context, stores ...storage.Store) (paths []string, unlisted error) {
	for _, s := range stores {
		found, err := listPaths(ctx, s)
		paths, unlisted = append(paths, found...), errors.Join(unlisted, err)
	}

	slices.Sort(paths)
	return slices.Compact(paths), unlisted
}

// listPaths returns the paths of all clusters in a store, and the first error. It lists level by level, and does not
// descend into a cluster.
func listPaths(ctx context.Context, s storage.Store) (paths []string, unlisted error) {
	for level, left := []string{""}, maxFolders; len(level) > 0; left -= len(level) {
		folders, errs := make([][]string, len(level)), make([]error, len(level))
		parallel.Each(len(level), func(i int) { folders[i], errs[i] = listFolders(ctx, s, level[i]) })

		var next []string
		for i, parent := range level {
			if unlisted == nil {
				unlisted = errs[i]
			}
			if parent != "" && isCluster(folders[i]) {
				paths = append(paths, strings.TrimSuffix(parent, "/"))
				continue
			}
			for _, folder := range folders[i] {
				next = append(next, parent+folder)
			}
		}
		if level = next; len(level) > left {
			level, unlisted = level[:left], errors.Join(unlisted, ErrLargeStore)
		}
	}
	return paths, unlisted
}

// isCluster reports whether the folders below a path are those of a cluster, which can have lost its lines.
func isCluster(folders []string) bool {
	has := func(folder string) bool { return slices.Contains(folders, folder) }
	return has(catalog.LinesPrefix) || has(catalog.SnapshotsPrefix) && (has("changes/") || has("drills/"))
}

// listFolders returns the folders in a folder. With an error, there can be more.
func listFolders(ctx context.Context, s storage.Store, parent string) (folders []string, _ error) {
	entries := 0
	for name, err := range storage.ListFolder(ctx, s, parent) {
		if err != nil {
			return folders, err
		}
		if entries++; entries > maxEntries {
			return folders, ErrLargeStore
		}
		if strings.HasSuffix(name, "/") {
			folders = append(folders, name)
		}
	}
	return folders, nil
}
