package wiring

import (
	"errors"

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

// TargetOrStoreless is like [Env.TargetOr], for a call that can do without backups. If the call lacks a store, the
// cluster gets an empty one in memory.
func TargetOrStoreless(env *Env, f *SourceFlags, name string) (*Target, error) {
	if !env.LacksStore(f) {
		return env.TargetOr(f, name)
	}

	own := *f
	own.Stores = []string{"file:///"} // it is never opened
	t, err := env.ClusterFromFlags(&own, name)
	if err != nil {
		return nil, err
	}
	t.Stores = map[string]storage.Store{t.Settings.Stores[0]: memory.New(cli.Now)}
	return t, nil
}
