package cluster

import (
	"context"
	"slices"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
)

// This file is about a call by flags on a machine whose configuration has the same backups. The call takes no setting
// from it, but its keys and its queue belong to these backups.

// configuredHere returns the cluster in the configuration of this machine whose backups the flags of t name. It returns
// nil if there is no such cluster, or if c has no flags.
func (c *Cluster) configuredHere() *Cluster {
	if !c.IsByFlags() {
		return nil
	}

	cfg := config.Readable(c.Session.CommandLine.ConfigFile())
	configured := cfg.Clusters[c.Settings.Name]
	if configured == nil || configured.Path != c.Settings.Path {
		return nil
	}

	for _, name := range configured.Stores {
		store := cfg.Stores[name]
		isSame := func(given string) bool { return c.Config.Stores[given].Same(store) }
		if store != nil && slices.ContainsFunc(c.Settings.Stores, isSame) {
			return &Cluster{Session: c.Session, Config: cfg, Settings: configured}
		}
	}
	return nil
}

// SignerHere is like [ConfiguredHere], but also returns nil unless this user can sign with that configuration. Flags
// cannot sign.
func (c *Cluster) SignerHere() *Cluster {
	configured := c.configuredHere()
	if configured == nil || len(configured.Settings.Signers) == 0 || configured.Settings.CannotSign() {
		return nil
	}
	return configured
}

// useConfiguredQueue makes a call by flags read the changes that the service of this machine could not store yet. If
// the configuration is not found, as in another directory, its spool is probably the default, too.
func (c *Cluster) useConfiguredQueue(ctx context.Context) {
	if !c.IsByFlags() || c.Queue().HasChanges(ctx) {
		return
	}

	if queue := c.queueOfService(c.Spool().Dir); queue.HasChanges(ctx) {
		c.configuredQueue = queue
	}
}

// queueOfService returns the queue of [ConfiguredHere], or else the one in a spool that the service probably has.
func (c *Cluster) queueOfService(likelySpool string) archive.Queue {
	if configured := c.configuredHere(); configured != nil {
		return configured.Queue()
	}
	return archive.QueueIn(likelySpool, c.Settings.Name)
}
