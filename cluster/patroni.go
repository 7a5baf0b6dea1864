package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/singleflight"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
)

// This file has all that the commands know of Patroni: its flags, and how the machines of its nodes are read.

// scopeFlags are the operator's decisions about Patroni scopes.
type scopeFlags struct {
	PatroniSync      string
	PatroniConfig    []string
	OpenPaused       bool
	AcceptUnverified []string
}

func (f *scopeFlags) validate() error {
	switch {
	case f.PatroniSync != "" && f.PatroniSync != "remove" && f.PatroniSync != "keep":
		return message.Usage("--patroni-sync %s: expected remove or keep", f.PatroniSync)
	case slices.Contains(f.AcceptUnverified, ""):
		return message.Usage("--accept-unverified: expected the name of a scope, and the value is empty")
	}
	return nil
}

// restoredAgents returns how the keys of agents are restored. With --empty, it also makes the empty cluster the source.
func (c *Cluster) restoredAgents(f *RestoreRequest) (o agents.Options, err error) {
	o = agents.Options{KeepPrefixes: Prefixes(c.Settings.KeepLeased), KeepLeased: f.KeepLeased, DropLeased: f.DropLeased,
		PatroniSync: f.PatroniSync, OpenPaused: f.OpenPaused, AcceptUnverified: f.AcceptUnverified,
		Gone: f.Gone, Elsewhere: f.elsewhere != nil}
	o.PatroniNodes = c.PatroniNodes()
	o.PatroniConfig, err = f.readEmpty(f)
	return o, err
}

// emptyFlags are the flags of restore for a new, empty cluster.
type emptyFlags struct {
	Empty          bool
	DiscardBackups bool
}

// readEmpty reads the files of --patroni-config. With --empty, it also makes the empty cluster the source.
func (f emptyFlags) readEmpty(all *RestoreRequest) (patroniConfig map[string][]byte, err error) {
	switch {
	case !f.Empty && f.DiscardBackups:
		return nil, message.Usage("--discard-backups is for --empty")
	case f.Empty && (all.At != "" || all.From != "" || all.elsewhere != nil || all.OtherCluster):
		return nil, message.Usage("--empty restores nothing: leave --at, --from, --as and --other-cluster out")
	case f.Empty:
		all.From = restore.FromEmpty
	}
	patroniConfig = map[string][]byte{}
	for _, given := range all.PatroniConfig {
		scope, file, found := strings.Cut(given, "=")
		if !found || scope == "" || file == "" {
			return nil, message.Usage("--patroni-config %s: expected SCOPE=FILE, such as main=patroni.dynamic.json", given)
		}
		if patroniConfig[scope], err = disk.ReadFile(file); err != nil {
			return nil, message.Usage("--patroni-config %s: %v", given, err)
		}
	}
	return patroniConfig, nil
}

// PatroniNodes returns a function that reads what Patroni has on a machine now, by its name or address. Scopes that ask
// at the same time share one reading.
func (c *Cluster) PatroniNodes() func(ctx context.Context, machine string) ([]agents.PatroniNode, error) {
	prepare := sync.OnceValue(func() error { return c.Session.PrepareHosts(c.Config, c.Reporter()) })
	var reads singleflight.Group
	return func(ctx context.Context, machine string) ([]agents.PatroniNode, error) {
		nodes, err, _ := reads.Do(machine, func() (any, error) { return c.readPatroniNodes(ctx, machine, prepare) })
		return nodes.([]agents.PatroniNode), err
	}
}

// PreparePatroniMachines brings the program to the machines of the configured Patroni nodes, whose disks a restore may
// read. It ignores errors, because a restore can do without a login there.
func (c *Cluster) PreparePatroniMachines(ctx context.Context) {
	if !c.Restorable() || c.Settings.StatefulSet != nil || !c.Config.SSH.KeepProgram {
		return
	}
	read := c.PatroniNodes()
	var reads sync.WaitGroup
	defer reads.Wait()
	for _, machine := range restMachines(c.Settings) {
		reads.Go(func() { _, _ = read(ctx, machine) })
	}
}

// restMachines returns the names and addresses of the machines in rest of all configured scopes.
func restMachines(c *config.Cluster) (machines []string) {
	for _, a := range c.Agents {
		if a.Patroni == nil {
			continue
		}
		for _, rest := range a.Patroni.REST {
			if u, err := url.Parse(string(rest)); err == nil {
				machines = append(machines, u.Hostname())
			}
		}
	}
	return machines
}

// readPatroniNodes reads one machine. prepare is called before SSH is used.
func (c *Cluster) readPatroniNodes(ctx context.Context, machine string, prepare func() error) ([]agents.PatroniNode,
	error) {
	ctx, cancel := timeout.Limit(ctx, HostTimeout, fmt.Errorf("no answer for %s", HostTimeout))
	defer cancel()
	hosts := hostsOf(c.Settings, machine)
	if len(hosts) == 0 {
		return nil, errors.New("requorum logs in only to the machines of members, and to those in rest")
	}
	if slices.Contains(hosts, hostapi.HostLocal) {
		nodes, err := local.PatroniNodes(ctx)
		return agentNodes(nodes), err
	}
	if err := prepare(); err != nil {
		return nil, err
	}
	var failed error
	for _, url := range hosts {
		var nodes []local.PatroniNode
		host, err := c.Session.SSH.Host(url)
		if err == nil {
			var line []byte
			if line, err = host.Output(ctx, "patroni"); err == nil {
				err = json.Unmarshal(line, &nodes)
			}
		}
		if err == nil {
			return agentNodes(nodes), nil
		}
		failed = errors.Join(failed, err)
	}
	return nil, failed
}

// hostsOf returns the ways to a machine: that of a member, or SSH as the current user and as root to a machine in rest.
// It returns nil for any other machine, because every client of etcd can register an address.
func hostsOf(c *config.Cluster, machine string) []string {
	for _, m := range c.Members {
		for _, raw := range []string{string(m.ClientURL), string(m.PeerURL), string(m.Host)} {
			if u, err := url.Parse(raw); err == nil && u.Hostname() == machine {
				if m.Host.Local() {
					return []string{hostapi.HostLocal}
				}
				return []string{string(m.Host)}
			}
		}
	}
	if network.IsLoopbackHost(machine) {
		return []string{hostapi.HostLocal}
	}
	if !slices.Contains(restMachines(c), machine) {
		return nil
	}
	at := []string{(&url.URL{Scheme: "http", Host: net.JoinHostPort(machine, "0")}).String()}
	return slices.Compact([]string{SSHHost(Username(), at), SSHHost("root", at)})
}

// agentNodes converts nodes for the agents.
func agentNodes(found []local.PatroniNode) []agents.PatroniNode {
	nodes := make([]agents.PatroniNode, len(found))
	for i, n := range found {
		nodes[i] = agents.PatroniNode(n)
	}
	return nodes
}
