package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// addOtherClusters adds to an error about missing backups which other clusters have backups in the stores.
func (t *target) addOtherClusters(ctx context.Context, err error) error {
	if errors.Is(err, catalog.ErrNothingToRestore) {
		if others := t.adviseOtherClusters(ctx); others != "" {
			return fmt.Errorf("%w; %s", err, others)
		}
	}
	return err
}

// adviseOtherClusters returns which clusters have backups in the stores that flags name. It returns "" if this cluster
// has backups there, or if a configuration names the stores.
func (t *target) adviseOtherClusters(ctx context.Context) string {
	if t.urls == nil {
		return ""
	}
	names, where := t.storedPaths(ctx), strings.Join(t.urls, ", ")
	switch {
	case slices.Contains(names, t.cluster.Path):
		return ""
	case len(names) == 0:
		return "there is no backup of any cluster in " + where + ": check the URL"
	}
	return fmt.Sprintf("%s has backups of %s: use this name, or --path", where, strings.Join(names, ", "))
}

// storedPaths returns the paths of all clusters in the stores of this cluster.
func (t *target) storedPaths(ctx context.Context) []string {
	var names []string
	for _, name := range t.cluster.Stores {
		if s, err := t.cfg.Stores[name].OpenRetrying(ctx); err == nil {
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
		key := ""
		for o, err := range s.List(ctx, "", after) {
			if err == nil {
				key = o.Key
			}
			break
		}
		if key == "" {
			break
		}
		after = key
		if path, _, found := strings.Cut(key, "/lines/"); found {
			names = append(names, path)
			after = path + "0" // beyond what else it has: 0 follows /
		}
	}
	return names
}
