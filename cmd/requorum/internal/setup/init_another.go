package setup

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

// loadToExtend returns the configuration if it exists, and lacks the named cluster. Otherwise it returns nil.
func loadToExtend(env *wiring.Env, name string) *config.Config {
	cfg, err := config.LoadTolerant(env.ConfigFile, os.LookupEnv)
	if name == "" || err != nil || cfg.Clusters[name] != nil {
		return nil
	}
	return cfg
}

// initAnother adds a cluster to a configuration. Unless flags say otherwise, it gets the stores and keys of the first.
func initAnother(ctx context.Context, env *wiring.Env, cfg *config.Config, name string, f initFlags) error {
	first := cfg.Sorted()[0]
	sharesKeys := len(f.Recipients) == 0 && !f.Unencrypted && len(first.Recipients) > 0
	f.encrypt = f.encrypt || sharesKeys
	if err := f.refuseTwoEncryptions(); err != nil {
		return err
	}
	found, undo, err := inspectForInit(ctx, env, cfg, name, &f)
	defer undo()
	if err != nil {
		return err
	}
	d := found.Draft(f.ConfigFlags(name), cluster.Hostname())
	if d.IsDead() {
		return message.Usage("%s has no cluster %s, and the etcd on this machine does not serve: to add it, start it first",
			cfg.File, name)
	}
	for _, cl := range cfg.Sorted() {
		if d.HasEndpointOf(cl) {
			return message.Usage("%s has this etcd already, as %s: use that name, or give --endpoints of another cluster",
				cfg.File, cl.Name)
		}
	}
	if !f.choosesEncryption() && usesBucket(cfg, f.Stores) {
		return message.Usage("encrypt the backups of %s in the bucket? Give --encrypt or --unencrypted", name)
	}
	if err := tryStores(ctx, findNewStores(cfg, f.Stores)); err != nil {
		return err
	}

	d.IsForCron = f.cron
	if err := d.FindMountedStores(ctx); err != nil {
		return err
	}

	if sharesKeys {
		d.ShareKeys(first)
	} else if err := provideKeys(env.App, &d, f); err != nil {
		return err
	}
	if err := savePassword(env.App, &d, "requorum-"+name+".password"); err != nil {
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
	if _, err := replaceConfig(env.App, cfg.File, old, text); err != nil {
		return err
	}
	return finishInit(ctx, env, d, f)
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
	isConfigured := func(url string) bool { return setup.FindStore(cfg, configured, url) != "" }
	return slices.DeleteFunc(slices.Clone(urls), isConfigured)
}
