package wiring

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/storage/catalog"
)

// AddOtherClusters adds to an error about missing backups which other clusters have backups in the stores.
func (t *Target) AddOtherClusters(ctx context.Context, err error) error {
	if errors.Is(err, catalog.ErrNothingToRestore) {
		if others := t.AdviseOtherClusters(ctx); others != "" {
			return fmt.Errorf("%w; %s", err, others)
		}
	}
	return err
}

// AdviseOtherClusters returns which clusters have backups in the stores that flags name. It returns "" if this cluster
// has backups there, or if a configuration names the stores.
func (t *Target) AdviseOtherClusters(ctx context.Context) string {
	if t.urls == nil {
		return ""
	}
	names, where := setup.StoredPaths(ctx, t.Config, t.Cluster), strings.Join(t.urls, ", ")
	switch {
	case slices.Contains(names, t.Cluster.Path):
		return ""
	case len(names) == 0:
		return "there is no backup of any cluster in " + where + ": check the URL"
	}
	return fmt.Sprintf("%s has backups of %s: use this name, or --path", where, strings.Join(names, ", "))
}

// All returns the clusters with backups in the stores of t, each by its path, or else t itself.
func (t *Target) All(ctx context.Context) []*Target {
	var all []*Target
	for _, path := range setup.StoredPaths(ctx, t.Config, t.Cluster) {
		cl := *t.Cluster
		cl.Name, cl.Path = path, path
		all = append(all, &Target{Env: t.Env, Config: t.Config, Cluster: &cl, urls: t.urls})
	}
	if all == nil {
		return []*Target{t}
	}
	return all
}
