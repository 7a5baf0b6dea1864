package wiring

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/internal/recovery/summary"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage"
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
// may have backups there, or if a configuration names the stores.
func (t *Target) AdviseOtherClusters(ctx context.Context) string {
	if !t.IsByFlags() {
		return ""
	}
	names, unlisted := setup.StoredPaths(ctx, t.Config, t.Cluster)
	where := strings.Join(t.urls, ", ")
	switch {
	case unlisted != nil, slices.Contains(names, t.Cluster.Path):
		return ""
	case len(names) == 0:
		return "there is no backup of any cluster in " + where + ": " + adviseOtherURLs(ctx, t.urls)
	}
	return fmt.Sprintf("%s has backups of %s: use this name, or --path", where, strings.Join(names, ", "))
}

// adviseOtherURLs returns where else in the buckets of these URLs there are backups, if the credentials may list them.
func adviseOtherURLs(ctx context.Context, stores []string) string {
	var found []string
	for _, store := range stores {
		u, err := url.Parse(store)
		if err != nil || u.Scheme == "file" || strings.Trim(u.Path, "/") == "" {
			continue
		}

		u.Path, u.RawPath = "", ""
		paths, _ := findPaths(ctx, []string{u.String()}) // this is only a hint
		for _, cluster := range paths {
			u.Path = strings.TrimSuffix(path.Dir("/"+cluster), "/")
			found = append(found, path.Base(cluster)+" is in "+safetext.Command("--store", u.String()))
		}
	}

	if len(found) == 0 {
		return "check the URL"
	}
	return strings.Join(found[:min(len(found), fewClusters)], "; ")
}

// fewClusters is how many clusters a hint names.
const fewClusters = 5

// storedTargets returns the clusters with backups in the stores, each by its path, or else the cluster default.
func (env *Env) storedTargets(ctx context.Context, f *SourceFlags) ([]*Target, error) {
	t, err := env.TargetOr(f, config.DefaultCluster)
	if err != nil {
		return nil, err
	}
	paths, _ := setup.StoredPaths(ctx, t.Config, t.Cluster) // the command reports a store that fails
	if len(paths) == 0 {
		return []*Target{t}, nil
	}

	var all []*Target
	for _, path := range paths {
		cl := *t.Cluster
		cl.Name, cl.Path = path, path
		all = append(all, &Target{Env: env, Config: t.Config, Cluster: &cl, urls: t.urls})
	}
	return all, nil
}

// adoptOnlyCluster returns the cluster that a reader means without a name: default if the stores have that cluster or
// are empty, else their only one. If its path cannot be a name, it also sets --path.
func (env *Env) adoptOnlyCluster(ctx context.Context, f *SourceFlags) (name string, _ error) {
	paths, err := findPaths(ctx, f.Stores)
	switch {
	case err != nil:
		return "", err
	case len(paths) == 0, slices.Contains(paths, config.DefaultCluster) && !f.Restores:
		return "", nil
	case len(paths) > 1 && f.Restores:
		return "", env.askWhichToRestore(ctx, f)
	case len(paths) > 1:
		return "", cli.Usage("CLUSTER is missing: %s has backups of %s: use one of these names, or --path",
			strings.Join(f.Stores, ", "), strings.Join(paths, ", "))
	case config.IsName(paths[0]):
		return paths[0], nil
	}

	f.Path = paths[0]
	if last := path.Base(f.Path); config.IsName(last) {
		name = last
	}
	return name, env.Flags.Set("path", f.Path) // for suggested commands
}

// askWhichToRestore returns the error for a restore without a name, if the stores have several clusters. Two of them
// can be the same etcd, so it shows how far the backups of each reach.
func (env *Env) askWhichToRestore(ctx context.Context, f *SourceFlags) error {
	all, err := env.storedTargets(ctx, f)
	if err != nil {
		return err
	}

	var rows []string
	for _, t := range all {
		rows = append(rows, t.Cluster.Name+": "+describeLastBackup(ctx, t))
	}
	return cli.Usage("CLUSTER is missing: write one of these names after the command. If several are of your etcd, "+
		"take the one with the newest backup:\n  %s", strings.Join(rows, "\n  "))
}

func describeLastBackup(ctx context.Context, t *Target) string {
	var backups []catalog.Snapshot
	if repo, err := t.Repository(ctx); err == nil {
		backups, _ = repo.Marked(ctx) // the restore reports a store that fails
	}

	last, isKnown := health.Stored{Snapshots: backups}.Newest()
	if !isKnown {
		return "last backup not known"
	}
	return fmt.Sprintf("last backup of %s, at revision %d", summary.Moment(last.Time, cli.Now()), last.Revision)
}

// listStored is [cli.App.ListStored].
func listStored(cmd *cobra.Command) ([]string, error) {
	if cmd.Flags().Changed("path") {
		return []string{config.DefaultCluster}, nil
	}
	stores, _ := cmd.Flags().GetStringArray("store") // without any, the next error says so
	return findPaths(cmd.Context(), stores)
}

// findPaths returns the paths of the clusters in the stores that answer. Credentials that may list only the path of
// their own cluster find nothing, and are no error.
func findPaths(ctx context.Context, stores []string) ([]string, error) {
	f := SourceFlags{Stores: slices.Clone(stores)}
	if err := f.CompleteURLs(); err != nil {
		return nil, err
	}
	cfg, err := config.FromFlags(config.Flags{Stores: f.Stores})
	if err != nil {
		return nil, err
	}

	paths, err := setup.StoredPaths(ctx, cfg, cfg.Clusters[config.DefaultCluster])
	if len(paths) > 0 || errors.Is(err, storage.ErrDenied) {
		return paths, nil
	}
	return nil, err
}

// WarnOfNewDefault warns a writer without a name that begins the cluster default beside other clusters. One of them
// may be the same etcd.
func WarnOfNewDefault(ctx context.Context, t *Target, name string) {
	if !t.IsByFlags() || name != "" || t.Cluster.Path != config.DefaultCluster {
		return
	}

	others, _ := setup.StoredPaths(ctx, t.Config, t.Cluster) // the command reports a store that fails
	if len(others) > 0 && !slices.Contains(others, config.DefaultCluster) {
		t.Log().Warn("the store has backups of " + strings.Join(others, ", ") + ", and this call begins separate ones, " +
			"called default. To continue the others, write their name after the command")
	}
}
