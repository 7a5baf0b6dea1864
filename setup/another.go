package setup

import (
	"fmt"
	"maps"
	"slices"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/setting"
)

// This file adds a further cluster to a configuration.

// ShareKeys makes the draft encrypt and sign as a configured cluster does, so that there is one key to keep.
func (d *Draft) ShareKeys(with *config.Cluster) {
	d.Recipients, d.IdentityFile = setting.Texts(with.Recipients), string(with.IdentityFile)
	d.SigningKey, d.Signers = string(with.SigningKey), with.Signers
}

// AddTo returns the text of a configuration with the cluster of the draft, and with those of its stores that are new.
// A draft without stores gets those of the first cluster.
func (d Draft) AddTo(file []byte, cfg *config.Config) ([]byte, error) {
	edit := config.NewEdit(file, d.Cluster)
	var names []string
	for _, url := range d.Stores {
		name := findStore(cfg, slices.Sorted(maps.Keys(cfg.Stores)), url)
		if name == "" {
			for i := 1; name == "" || cfg.Stores[name] != nil || slices.Contains(names, name); i++ {
				name = storeName(i)
			}
			edit.Append("stores", fmt.Sprintf("  %s: %s\n", name, d.storeText(url)))
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		names = cfg.Sorted()[0].Stores
	}
	edit.Append("clusters", d.clusterText(names))
	d.addLocalUser(edit)
	return edit.Text()
}

// findStore returns the one of the named stores that has a URL, or "".
func findStore(cfg *config.Config, names []string, url string) string {
	for _, name := range names {
		if given := parseBeside(cfg.Stores[name], url); given != nil && cfg.Stores[name].Same(given) {
			return name
		}
	}
	return ""
}

// FindPaths returns the paths at which the stores with these URLs have the backups of a configured cluster. A URL can
// name one of its stores, or a directory above.
func FindPaths(cfg *config.Config, cl *config.Cluster, urls []string) (paths []string) {
	for _, name := range cl.Stores {
		for _, url := range urls {
			given := parseBeside(cfg.Stores[name], url)
			if given == nil {
				continue
			}
			if path, isInside := given.PathTo(cfg.Stores[name], cl.Path); isInside {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// parseBeside returns the store of a URL, for a comparison with a configured one. It is nil if either is invalid.
func parseBeside(configured *config.Store, url string) *config.Store {
	given, err := config.ParseStoreURL(url)
	if err != nil || configured == nil {
		return nil
	}

	if configured.S3 != nil && given.S3 != nil && given.S3.Endpoint == "" { // init has taken it from the shell
		given.S3.Endpoint = configured.S3.Endpoint
	}
	return given
}
