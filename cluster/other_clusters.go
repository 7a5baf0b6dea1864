package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster/names"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// AddOtherClusters adds to an error about missing backups which other clusters have backups in the stores, or beside
// them.
func (c *Cluster) AddOtherClusters(ctx context.Context, err error) error {
	if !errors.Is(err, catalog.ErrNothingToRestore) {
		return err
	}
	others, isAbsent := c.findOtherClusters(ctx)
	if !isAbsent {
		return err
	}

	if len(others.paths) == 0 { // the name of the cluster does not matter, and may be only the default
		err = fmt.Errorf("%w: %s", catalog.ErrNothingToRestore, others.describe())
	} else {
		err = fmt.Errorf("%w; %s", err, others.describe())
	}

	choices := others.correctCall(c)
	if len(choices) == 0 && !c.offersInheritStore() {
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

// offersInheritStore reports whether the commands that are offered get the --store of this call.
func (c *Cluster) offersInheritStore() bool {
	list := c.Session.CommandLine.Complete(message.Run("list").Command)
	return slices.ContainsFunc(list.Flags, func(f message.Flag) bool { return f.Name == "--store" })
}

// AdviseOtherClusters returns which clusters have backups in the stores that flags name. It returns "" if this cluster
// may have backups there, or if a configuration names the stores.
func (c *Cluster) AdviseOtherClusters(ctx context.Context) string {
	others, isAbsent := c.findOtherClusters(ctx)
	if !isAbsent {
		return ""
	}
	return others.describe()
}

// OfferOtherClusters returns the text of [Cluster.AdviseOtherClusters], and the calls that may have been meant. It
// returns no calls if no other cluster was found.
func (c *Cluster) OfferOtherClusters(ctx context.Context) (string, []message.Choice) {
	others, isAbsent := c.findOtherClusters(ctx)
	if !isAbsent {
		return "", nil
	}

	choices := others.correctCall(c)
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
func (o otherClusters) correctCall(c *Cluster) (choices []message.Choice) {
	for _, near := range o.nearby {
		repeated := c.Session.CommandLine.Repeat(message.Each("--store", near.url), "store")
		choices = append(choices, message.Paste(repeated).OnlyIf("you mean the backups of "+near.describeClusters()))
	}
	if corrected, ok := o.correctName(c); ok {
		choices = append(choices, corrected)
	}
	return choices
}

func (o otherClusters) offerList() message.Choice {
	list := message.RunGlobal("list").With(message.Each("--store", o.urls...)...)
	return list.Noting("shows the backups of all clusters")
}

// correctName returns the present call for the only cluster in the stores, if the call names another one.
func (o otherClusters) correctName(c *Cluster) (_ message.Choice, ok bool) {
	if len(o.paths) != 1 || !config.IsName(o.paths[0]) || c.Settings.Path != c.Settings.Name {
		return message.Choice{}, false
	}
	corrected, ok := c.Session.CommandLine.Rename(c.Settings.Name, o.paths[0])
	return corrected.OnlyIf("you mean the cluster " + o.paths[0]), ok
}

// findOtherClusters reports whether flags name the stores, and these are proven to lack this cluster.
func (c *Cluster) findOtherClusters(ctx context.Context) (others otherClusters, isAbsent bool) {
	if len(c.urls) == 0 {
		return otherClusters{}, false
	}
	paths, unlisted := names.StoredPaths(ctx, c.Config, c.Settings)
	if unlisted != nil || slices.Contains(paths, c.Settings.Path) {
		return otherClusters{}, false
	}

	others = otherClusters{urls: c.urls, paths: paths}
	if len(paths) == 0 {
		others.nearby = findNearbyStores(ctx, c.urls)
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
		paths, _ := FindPaths(ctx, []string{u.String()}) // this is only a hint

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

// FindPaths returns the paths of the clusters in the stores that answer. Credentials that may list only the path of
// their own cluster find nothing, and are no error.
func FindPaths(ctx context.Context, stores []string) ([]string, error) {
	f := Source{Stores: slices.Clone(stores)}
	if err := f.CompleteURLs(); err != nil {
		return nil, err
	}
	cfg, err := config.FromFlags(config.Flags{Stores: f.Stores})
	if err != nil {
		return nil, err
	}

	paths, err := names.StoredPaths(ctx, cfg, cfg.Clusters[config.DefaultCluster])
	if err == nil || len(paths) > 0 || errors.Is(err, storage.ErrDenied) || errors.Is(err, names.ErrLargeStore) {
		return paths, nil
	}
	return nil, &progress.ListingFailure{Subject: "find the clusters", Err: err}
}

// Stored returns the clusters with backups in the stores of c, each by its path, or else c itself.
func (c *Cluster) Stored(ctx context.Context) (all []*Cluster) {
	paths, _ := names.StoredPaths(ctx, c.Config, c.Settings) // the caller's next request reports a store that fails
	if len(paths) == 0 {
		return []*Cluster{c}
	}

	stores := make(map[string]storage.Store)
	for _, path := range paths {
		cl := *c.Settings
		cl.Name, cl.Path = path, path
		all = append(all, &Cluster{Session: c.Session, Config: c.Config, Settings: &cl, Stores: stores, urls: c.urls})
	}
	return all
}
