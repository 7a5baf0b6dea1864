package wiring

import (
	"errors"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/memory"
)

// LacksStore reports whether a call has neither --store nor a configuration.
func (env *Env) LacksStore(f *SourceFlags) bool {
	_, err := config.Find(env.ConfigFile)
	return len(f.Stores) == 0 && errors.Is(err, config.ErrNoFile)
}

// ClusterOrStoreless is like [Env.Cluster], for a call that can do without backups. If the call lacks a store, the
// cluster gets an empty one in memory.
func ClusterOrStoreless(env *Env, f *SourceFlags, name string) (*cluster.Cluster, error) {
	if !env.LacksStore(f) {
		return env.Cluster(f, name)
	}

	own := *f
	own.Stores = []string{"file:///"} // it is never opened
	c, err := env.ClusterFromFlags(&own, name)
	if err != nil {
		return nil, err
	}
	c.Stores = map[string]storage.Store{c.Settings.Stores[0]: memory.New(cli.Now)}
	return c, nil
}
