package config

import (
	"path"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/kubernetes"
	"github.com/requorum/requorum/agents/leased"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/setting"
)

// Agent is one agent. Its fields are all kinds of agents, of which exactly one is set. A new kind is a line here:
// everything else is in its package, as [AgentSettings].
type Agent struct {
	Patroni    *patroni.Config    `yaml:"patroni"`
	Leased     *leased.Config     `yaml:"leased"`
	Kubernetes *kubernetes.Config `yaml:"kubernetes"`

	Command *agents.ProbeConfig `yaml:"command"`
}

// AgentSettings are the settings of one kind of agent, the Config of its package. They can implement
// [setting.FileChecker] and [unconfigured] too. All kinds with keys in etcd implement [keyOwner].
type AgentSettings interface {
	// Name distinguishes agents of one kind; "" if the name is not known.
	Name() string
	// Owns returns where the agent's registrations are, "" if that is not known, and reports whether keep_leased of a
	// prefix would keep them.
	Owns(keep string) (where string, kept bool)
	// Check reports values that do not fit each other. It connects to nothing. Values that were reported already are
	// empty.
	Check(s setting.Section)
}

// keyOwner is implemented by kinds whose programs are known by their keys. Backups, checks and drills use their agents.
type keyOwner interface {
	// Agent returns the agent, and how long after etcd is healthy its programs may take. It connects to nothing. An
	// agent that is asked over the network is reached by dial, or from this machine if dial is nil.
	Agent(dial agents.Dialer) (agents.Agent, time.Duration, error)
}

// unconfigured is implemented by kinds that also have an agent for programs that are not configured.
type unconfigured interface {
	// Unconfigured returns the agent for programs of this kind that are not among the configured. The receiver may be
	// nil. dial is as in [keyOwner].
	Unconfigured(configured []agents.Configured, dial agents.Dialer) agents.Configured
}

// unconfiguredAgents returns the agents for programs that are not among the configured.
func unconfiguredAgents(configured []agents.Configured, dial agents.Dialer) []agents.Configured {
	var all []agents.Configured
	for _, kind := range kinds[AgentSettings](Agent{}) {
		if u, ok := kind.settings.(unconfigured); ok {
			all = append(all, u.Unconfigured(configured, dial))
		}
	}
	return all
}

// Settings returns the settings of the kind that is set, or nil.
func (a Agent) Settings() AgentSettings {
	kind, _ := setKind[AgentSettings](a)
	return kind.settings
}

// Kind returns the agent's kind as in the configuration, such as patroni, or "".
func (a Agent) Kind() string {
	kind, _ := setKind[AgentSettings](a)
	return kind.key
}

// Name returns the name that distinguishes agents of one kind: the scope with its namespace, or the prefix of the keys.
func (a Agent) Name() string {
	if s := a.Settings(); s != nil {
		return s.Name()
	}
	return ""
}

// Probes returns the agents of the kind command. Only a restore of this very cluster may run them.
func (c *Cluster) Probes() (probes []agents.Probe) {
	for _, a := range c.Agents {
		if a.Command != nil {
			probes = append(probes, a.Command.Probe())
		}
	}
	return probes
}

// ExpectedKeys returns the keys that the agent's programs must register.
func (a Agent) ExpectedKeys() []string {
	switch {
	case a.Leased != nil:
		return a.Leased.Expect
	case a.Patroni != nil:
		return []string{a.Name() + "/leader"}
	}
	return nil
}

// ElectionKeys returns a function that reports whether programs of a kind compete for a key, or nil if they never do.
func ElectionKeys(kind string) func(key string) bool {
	if kind != "patroni" {
		return nil
	}
	return func(key string) bool {
		return strings.HasSuffix(key, "/leader") && !strings.HasSuffix(key, "/optime/leader")
	}
}

// Scopes returns the directories of the configured Patroni scopes, each with its last slash.
func (c *Cluster) Scopes() (dirs []string) {
	for _, a := range c.Agents {
		if a.Patroni != nil {
			dirs = append(dirs, a.Name()+"/")
		}
	}
	return dirs
}

// KubernetesPrefixes returns the prefixes of the configured API servers, and then the usual ones.
func (c *Cluster) KubernetesPrefixes() (prefixes []string) {
	add := func(prefix string) {
		if prefix = path.Join("/", prefix) + "/"; !slices.Contains(prefixes, prefix) {
			prefixes = append(prefixes, prefix)
		}
	}
	for _, a := range c.Agents {
		if a.Kubernetes != nil {
			add(a.Name())
		}
	}
	for _, prefix := range kube.KnownPrefixes() {
		add(prefix)
	}
	return prefixes
}

func (ch *checker) agents(key string, cl *Cluster) {
	names := make([]string, len(cl.Agents))
	for i, a := range cl.Agents {
		at := setting.Item(key + ".agents")(i)
		checkKind[AgentSettings](ch, at, a, "an agent", "; a second agent gets its own - line")
		settings := a.Settings()
		if settings == nil {
			continue
		}
		if name := settings.Name(); name != "" {
			names[i] = a.Kind() + " " + name
		}
		for j, keep := range cl.KeepLeased {
			owned, kept := settings.Owns(string(keep))
			if owned == "" || keep == "" || !kept {
				continue
			}
			where := key + ".keep_leased"
			if ch.Written(where) {
				where = setting.Item(where)(j)
			}
			ch.Add(where, "it would keep the registrations of "+at+" ("+owned+") as ghosts",
				"keep_leased is for leased data that is no registration; write narrower prefixes")
		}
	}
	ch.Distinct(names, setting.Item(key+".agents"), "the agent")
}
