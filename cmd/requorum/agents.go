package main

import (
	"errors"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/config"
)

// agents returns the configured agents of the cluster, those for programs that are not configured, and the deadline of
// each configured agent by its name.
func (t *target) agents() ([]agents.Configured, map[string]time.Duration, error) {
	var all []agents.Configured
	var errs []error
	deadlines := make(map[string]time.Duration)
	dial := t.cluster.AgentDialer(t.sshTunnel())
	for _, c := range t.cluster.Agents {
		settings := c.Settings()
		if settings == nil {
			continue // config check reports it
		}
		agent, deadline, err := settings.Agent(dial)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		name := c.Kind() + " " + c.Name()
		all = append(all, agents.Configured{Name: name, Kind: c.Kind(), Agent: agent})
		deadlines[name] = deadline
	}
	return append(all, config.UnconfiguredAgents(all)...), deadlines, errors.Join(errs...)
}

// allAgents is like agents, without the deadlines.
func (t *target) allAgents() ([]agents.Configured, error) {
	all, _, err := t.agents()
	return all, err
}
