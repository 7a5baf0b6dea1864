package config

import (
	"errors"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/storage/catalog"
)

// This file turns the settings of a cluster into the options of other packages.

// Policy returns the retention. ok is false if none is configured, so that all backups are kept.
func (c *Cluster) Policy() (p catalog.Policy, ok bool) {
	r := c.Retention
	if r == nil {
		return catalog.Policy{}, false
	}
	return catalog.Policy{Last: r.Last, Within: time.Duration(r.Within), Hourly: r.Hourly, Daily: r.Daily,
		Weekly:  r.Weekly,
		Monthly: r.Monthly, Yearly: r.Yearly, Minimum: r.Minimum, OldLines: time.Duration(r.OldLines)}, true
}

// ChangesFor returns how long captured changes are kept.
func (c *Cluster) ChangesFor() time.Duration {
	if c.Retention == nil {
		return archive.Forever
	}
	return time.Duration(c.Retention.Changes)
}

// IsOutOfReach reports whether the cluster is backed up only from the snapshots of its distribution.
func (c *Cluster) IsOutOfReach() bool { return c.Distribution != "" && len(c.Endpoints) == 0 }

// MemberNames returns the names of the configured members by their client URLs.
func (c *Cluster) MemberNames() map[string]string {
	names := map[string]string{}
	for _, m := range c.Members {
		names[string(m.ClientURL)] = m.Name
	}
	return names
}

// Identity returns the configured members, to compare them with the cluster that connect reaches.
func (c *Cluster) Identity(connect func(endpoints []string) (*etcd.Client, error)) history.ConfiguredCluster {
	id := history.ConfiguredCluster{Connect: connect}
	here := slices.ContainsFunc(c.Endpoints, func(e URL) bool { return network.IsLoopbackURL(string(e)) })
	for _, m := range c.Members {
		id.Members = append(id.Members, history.Member{Name: m.Name, PeerURLs: []string{string(m.PeerURL)}})
		// On this machine another etcd may have the port of a member that is elsewhere.
		if here || !network.IsLoopbackURL(string(m.ClientURL)) {
			id.ClientURLs = append(id.ClientURLs, string(m.ClientURL))
		}
	}
	return id
}

// NewAgents returns the configured agents of the cluster, those for programs that are not configured, and the deadline
// of each configured agent by its name. dial is the result of [Cluster.AgentDialer]. [Cluster.Probes] are not
// among them.
func (c *Cluster) NewAgents(dial Dialer) ([]agents.Configured, map[string]time.Duration, error) {
	var all []agents.Configured
	var errs []error
	deadlines := make(map[string]time.Duration)
	for _, a := range c.Agents {
		settings, ownsKeys := a.Settings().(keyOwner)
		if !ownsKeys {
			continue
		}
		agent, deadline, err := settings.Agent(dial)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		name := a.Kind() + " " + a.Name()
		all = append(all, agents.Configured{Name: name, Kind: a.Kind(), Agent: agent})
		deadlines[name] = deadline
	}
	return append(all, unconfiguredAgents(all, dial)...), deadlines, errors.Join(errs...)
}

// HasDefaultSchedules reports whether the configuration sets no schedules.
func (c *Cluster) HasDefaultSchedules() bool { return c.hasDefaultSchedules }
