package setup

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
)

// addCluster adds a cluster to the configuration. Unless the request names others, it gets the stores and keys of the
// first cluster.
func (r *initRun) addCluster(ctx context.Context) error {
	cfg, err := config.LoadTolerant(r.File, os.LookupEnv)
	if err != nil {
		return err
	}
	first := cfg.Sorted()[0]
	sharesKeys := len(r.Recipients) == 0 && !r.Unencrypted && len(first.Recipients) > 0
	r.Encrypt = r.Encrypt || sharesKeys

	found, err := r.inspect(ctx, cfg)
	if err != nil {
		return err
	}
	d := found.Draft(r.ConfigFlags(r.Name), cluster.Hostname())
	if err := r.refuseAddition(cfg, d); err != nil {
		return err
	}
	if err := tryStores(ctx, findNewStores(cfg, r.Stores)); err != nil {
		return err
	}

	d.IsForCron = r.Cron
	if err := d.FindMountedStores(ctx); err != nil {
		return err
	}

	if sharesKeys {
		d.ShareKeys(first)
	} else if err := r.provideKeys(&d); err != nil {
		return err
	}
	if err := r.savePassword(&d, "requorum-"+r.Name+".password"); err != nil {
		return err
	}
	old, err := disk.ReadFile(cfg.File)
	if err != nil {
		return err
	}
	text, err := d.AddTo(old, cfg)
	if err != nil {
		return fmt.Errorf("edit %s: %w", cfg.File, err)
	}
	if _, err := replaceConfig(r.session.Operator, cfg.File, old, text); err != nil {
		return err
	}
	return r.finishDraft(ctx, d)
}

// refuseAddition returns an error if the cluster of a draft must not be added to a configuration.
func (r *initRun) refuseAddition(cfg *config.Config, d Draft) error {
	if d.IsDead() {
		return message.Usage("%s has no cluster %s, and the etcd on this machine does not serve: to add it, start it "+
			"first", cfg.File, r.Name)
	}
	for _, cl := range cfg.Sorted() {
		if d.HasEndpointOf(cl) {
			return message.Usage("%s has this etcd already, as %s: use that name, or give --endpoints of another cluster",
				cfg.File, cl.Name)
		}
	}
	if !r.ChoosesEncryption() && usesBucket(cfg, r.Stores) {
		return message.Usage("encrypt the backups of %s in the bucket? Give --encrypt or --unencrypted", r.Name)
	}
	return nil
}

// usesBucket reports whether a new cluster with these store URLs, or without any, would be stored in a bucket.
func usesBucket(cfg *config.Config, urls []string) bool {
	if len(urls) > 0 {
		return slices.ContainsFunc(urls, func(url string) bool { return !strings.HasPrefix(url, "file:") })
	}
	return slices.ContainsFunc(cfg.Sorted()[0].Stores, func(name string) bool {
		return cfg.Stores[name] != nil && cfg.Stores[name].File == nil
	})
}

// findNewStores returns the URLs of the stores that a configuration lacks. The others can have their credentials in it.
func findNewStores(cfg *config.Config, urls []string) []string {
	configured := slices.Collect(maps.Keys(cfg.Stores))
	isConfigured := func(url string) bool { return findStore(cfg, configured, url) != "" }
	return slices.DeleteFunc(slices.Clone(urls), isConfigured)
}
