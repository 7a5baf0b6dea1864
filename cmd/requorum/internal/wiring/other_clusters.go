package wiring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/setup"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// AddOtherClusters adds to an error about missing backups which other clusters have backups in the stores, or beside
// them.
func (t *Target) AddOtherClusters(ctx context.Context, err error) error {
	if !errors.Is(err, catalog.ErrNothingToRestore) {
		return err
	}
	others, isAbsent := findOtherClusters(ctx, t)
	if !isAbsent {
		return err
	}

	if len(others.paths) == 0 { // the name of the cluster does not matter, and may be only the default
		err = fmt.Errorf("%w: %s", catalog.ErrNothingToRestore, others.describe())
	} else {
		err = fmt.Errorf("%w; %s", err, others.describe())
	}

	choices := others.correctCall(t)
	if len(choices) == 0 && !t.UsesFlags() { // no other command would get --store
		choices = append(choices, message.After("correct --store, or the name of the cluster"))
	}
	if len(choices) == 0 && len(others.paths) > 0 {
		choices = append(choices, others.offerList())
	}
	if len(choices) == 0 {
		return err
	}
	return &message.Error{Err: err, Offer: message.Of(choices...)}
}

// AdviseOtherClusters returns which clusters have backups in the stores that flags name. It returns "" if this cluster
// may have backups there, or if a configuration names the stores.
func (t *Target) AdviseOtherClusters(ctx context.Context) string {
	others, isAbsent := findOtherClusters(ctx, t)
	if !isAbsent {
		return ""
	}
	return others.describe()
}

// OfferOtherClusters returns the text of [Target.AdviseOtherClusters], and the calls that may have been meant. It
// returns no calls if no other cluster was found.
func OfferOtherClusters(ctx context.Context, t *Target) (string, []message.Choice) {
	others, isAbsent := findOtherClusters(ctx, t)
	if !isAbsent {
		return "", nil
	}

	choices := others.correctCall(t)
	if len(choices) == 0 && len(others.paths) > 0 {
		choices = append(choices, others.offerList())
	}
	return others.describe(), choices
}

// otherClusters is what stores have in the place of the cluster that a call names.
type otherClusters struct {
	urls   []string
	paths  []string      // of the clusters in these stores
	nearby []nearbyStore // only if there are no paths
}

// A nearbyStore has backups, and is in the same bucket or parent directory as a store without any.
type nearbyStore struct {
	url      string
	clusters []string
}

func (s nearbyStore) describeClusters() string {
	return message.SafeLine(strings.Join(s.clusters, ", "))
}

func (o otherClusters) describe() string {
	where := strings.Join(o.urls, ", ")
	if len(o.paths) > 0 {
		return fmt.Sprintf("%s has backups of %s: use this name, or --path", where, strings.Join(o.paths, ", "))
	}

	var hints []string
	for _, near := range o.nearby {
		for _, cluster := range near.clusters {
			hints = append(hints, "for cluster "+cluster+", give "+message.QuoteCommand("--store", near.url))
		}
	}
	return "there is no backup of any cluster in " + where + ": " + cmp.Or(strings.Join(hints, "; "), "check the URL")
}

// correctCall returns the present call for each nearby store, and for the only cluster in the stores.
func (o otherClusters) correctCall(t *Target) (choices []message.Choice) {
	for _, near := range o.nearby {
		repeated := t.Repeat(message.Each("--store", near.url), "store")
		choices = append(choices, message.Paste(repeated).OnlyIf("you mean the backups of "+near.describeClusters()))
	}
	if corrected, ok := o.correctName(t); ok {
		choices = append(choices, corrected)
	}
	return choices
}

func (o otherClusters) offerList() message.Choice {
	list := message.RunGlobal("list").With(message.Each("--store", o.urls...)...)
	return list.Noting("shows the backups of all clusters")
}

// correctName returns the present call for the only cluster in the stores, if the call names another one.
func (o otherClusters) correctName(t *Target) (_ message.Choice, ok bool) {
	if len(o.paths) != 1 || !config.IsName(o.paths[0]) || t.Cluster.Path != t.Cluster.Name {
		return message.Choice{}, false
	}
	corrected, ok := t.RepeatWithOtherCluster(t.Cluster.Name, o.paths[0])
	return corrected.OnlyIf("you mean the cluster " + o.paths[0]), ok
}

// findOtherClusters reports whether flags name the stores, and these are proven to lack this cluster.
func findOtherClusters(ctx context.Context, t *Target) (others otherClusters, isAbsent bool) {
	if !t.IsByFlags() {
		return otherClusters{}, false
	}
	paths, unlisted := setup.StoredPaths(ctx, t.Config, t.Cluster)
	if unlisted != nil || slices.Contains(paths, t.Cluster.Path) {
		return otherClusters{}, false
	}

	others = otherClusters{urls: t.urls, paths: paths}
	if len(paths) == 0 {
		others.nearby = findNearbyStores(ctx, t.urls)
	}
	return others, true
}

// findNearbyStores searches the buckets of these URLs, or the parents of directories, as far as they may be listed.
func findNearbyStores(ctx context.Context, stores []string) (nearby []nearbyStore) {
	for _, store := range stores {
		u, err := url.Parse(store)
		if err != nil || strings.Trim(u.Path, "/") == "" {
			continue
		}

		top := ""
		if u.Scheme == "file" {
			top = path.Dir(path.Clean(u.Path))
		}
		u.Path, u.RawPath = top, ""
		paths, _ := findPaths(ctx, []string{u.String()}) // this is only a hint

		for _, cluster := range paths[:min(len(paths), fewClusters)] {
			u.Path = path.Dir(path.Join("/", top, cluster))
			if u.Scheme != "file" {
				u.Path = strings.TrimSuffix(u.Path, "/")
			}

			i := slices.IndexFunc(nearby, func(s nearbyStore) bool { return s.url == u.String() })
			if i < 0 {
				i, nearby = len(nearby), append(nearby, nearbyStore{url: u.String()})
			}
			nearby[i].clusters = append(nearby[i].clusters, path.Base(cluster))
		}
	}
	return nearby
}

// fewClusters is how many clusters a hint names for one store.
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
	stores := make(map[string]storage.Store)
	for _, path := range paths {
		cl := *t.Cluster
		cl.Name, cl.Path = path, path
		all = append(all, &Target{Env: env, Config: t.Config, Cluster: &cl, Stores: stores, urls: t.urls})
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
		return "", env.askWhichToRestore(ctx, f, paths)
	case len(paths) > 1:
		return "", cli.Usage("CLUSTER is missing: %s has backups of %s: use one of these names, or --path",
			strings.Join(f.Stores, ", "), strings.Join(paths, ", "))
	case config.IsName(paths[0]):
		return paths[0], nil
	}

	f.Path = paths[0]
	return nameIn(f.Path), env.Flags.Set("path", f.Path) // for suggested commands
}

// askWhichToRestore returns the error for a restore without a name, if the stores have several clusters.
func (env *Env) askWhichToRestore(ctx context.Context, f *SourceFlags, paths []string) error {
	t, err := env.TargetOr(f, config.DefaultCluster)
	if err != nil {
		return err
	}
	place, err := OpenPlace(ctx, t)
	if err != nil {
		return err
	}

	var rows []string
	for _, n := range place.ReadNames(ctx, paths) {
		arguments, flags := ArgumentsFor(n.Path)
		for _, flag := range flags {
			arguments += " " + flag.String()
		}
		rows = append(rows, arguments+": "+n.Describe(cli.Now()))
	}
	return cli.Usage("CLUSTER is missing: write one of these names after the command. If several are of your etcd, "+
		"take the one with the newest backup from before the outage:\n  %s", strings.Join(rows, "\n  "))
}

// ArgumentsFor returns the name and the flags that choose the backups under a path.
func ArgumentsFor(stored string) (name string, flags []message.Flag) {
	if config.IsName(stored) {
		return stored, nil
	}
	return cmp.Or(nameIn(stored), config.DefaultCluster), message.Each("--path", stored)
}

// nameIn returns the last part of a path, or "" if that cannot be the name of a cluster.
func nameIn(stored string) string {
	if last := path.Base(stored); config.IsName(last) {
		return last
	}
	return ""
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
	if err == nil || len(paths) > 0 || errors.Is(err, storage.ErrDenied) || errors.Is(err, setup.ErrLargeStore) {
		return paths, nil
	}
	return nil, &progress.ListingFailure{Subject: "find the clusters", Err: err}
}
