package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/app/setup"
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
	names, where := setup.StoredPaths(ctx, t.cfg, t.cluster), strings.Join(t.urls, ", ")
	switch {
	case slices.Contains(names, t.cluster.Path):
		return ""
	case len(names) == 0:
		return "there is no backup of any cluster in " + where + ": check the URL"
	}
	return fmt.Sprintf("%s has backups of %s: use this name, or --path", where, strings.Join(names, ", "))
}

// all returns the clusters with backups in the stores of t, each by its path, or else t itself.
func (t *target) all(ctx context.Context) []*target {
	var all []*target
	for _, path := range setup.StoredPaths(ctx, t.cfg, t.cluster) {
		cl := *t.cluster
		cl.Name, cl.Path = path, path
		all = append(all, &target{Env: t.Env, cfg: t.cfg, cluster: &cl, urls: t.urls})
	}
	if all == nil {
		return []*target{t}
	}
	return all
}
