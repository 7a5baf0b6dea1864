package wiring

import (
	"slices"

	"github.com/requorum/requorum/internal/app/config"
)

// ConfiguredHere returns the cluster in the configuration of this machine whose backups the flags of t name. It returns
// nil if there is no such cluster, or if t has no flags. The call does not use that cluster, but its advice can.
func ConfiguredHere(t *Target) *config.Cluster {
	if !t.IsByFlags() {
		return nil
	}

	cfg := t.ReadableConfig()
	configured := cfg.Clusters[t.Cluster.Name]
	if configured == nil || configured.Path != t.Cluster.Path {
		return nil
	}

	for _, name := range configured.Stores {
		store := cfg.Stores[name]
		isSame := func(given string) bool { return t.Config.Stores[given].Same(store) }
		if store != nil && slices.ContainsFunc(t.Cluster.Stores, isSame) {
			return configured
		}
	}
	return nil
}

// CanSignHere reports whether this user can sign for [ConfiguredHere]. Flags cannot sign.
func CanSignHere(t *Target) bool {
	configured := ConfiguredHere(t)
	return configured != nil && len(configured.Signers) > 0 && !configured.CannotSign()
}
