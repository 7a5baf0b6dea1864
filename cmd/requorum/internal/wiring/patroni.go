package wiring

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

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sync/singleflight"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/setup"
)

// This file has all that the commands know of Patroni: its flags, and how the machines of its nodes are read.

// scopeFlags are the operator's decisions about Patroni scopes.
type scopeFlags struct {
	patroniSync      string
	patroniConfig    []string
	openPaused       bool
	AcceptUnverified []string
}

func (f *scopeFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.patroniSync, "patroni-sync", "",
		"if a Patroni cluster is not in requorum.yaml: the `ACTION` for its sync key, \"remove\" or \"keep\"")
	flags.StringArrayVar(&f.patroniConfig, "patroni-config", nil,
		"give a Patroni cluster its settings from a file such as patroni.dynamic.json, as `SCOPE=FILE`; may be repeated")
	flags.BoolVar(&f.openPaused, "open-paused", false,
		"pause each Patroni cluster that is not in requorum.yaml, until you run patronictl resume")
}

func (f *scopeFlags) addAcceptUnverified(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.AcceptUnverified, "accept-unverified", nil,
		"continue although `SCOPE` cannot be checked: a cluster of Patroni or CloudNativePG, or /v2/keys. Its newer "+
			"data can be lost; may be repeated")
}

func (f *scopeFlags) validate() error {
	switch {
	case f.patroniSync != "" && f.patroniSync != "remove" && f.patroniSync != "keep":
		return cli.Usage("--patroni-sync %s: expected remove or keep", f.patroniSync)
	case slices.Contains(f.AcceptUnverified, ""):
		return cli.Usage("--accept-unverified: expected the name of a scope, and the value is empty")
	}
	return nil
}

// RestoredAgents returns how the keys of agents are restored. With --empty, it also makes the empty cluster the source.
func (t *Target) RestoredAgents(f *RestoreFlags) (o agents.Options, err error) {
	o = agents.Options{KeepPrefixes: Prefixes(t.Cluster.KeepLeased), KeepLeased: f.KeepLeased, DropLeased: f.DropLeased,
		PatroniSync: f.patroniSync, OpenPaused: f.openPaused, AcceptUnverified: f.AcceptUnverified,
		Gone: f.Gone, Elsewhere: f.elsewhere != nil}
	o.PatroniNodes = t.patroniNodes()
	o.PatroniConfig, err = f.readEmpty(f)
	return o, err
}

// emptyFlags are the flags of restore for a new, empty cluster.
type emptyFlags struct {
	empty          bool
	discardBackups bool
}

// AddEmpty adds --empty and --discard-backups.
func (f *emptyFlags) AddEmpty(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&f.empty, "empty", false,
		"build a new, empty cluster for Patroni; refused while a backup or a member's disk can be read")
	flags.BoolVar(&f.discardBackups, "discard-backups", false,
		"with --empty: continue although unreadable backups or old data dirs exist. No backup is deleted")
}

// readEmpty reads the files of --patroni-config. With --empty, it also makes the empty cluster the source.
func (f emptyFlags) readEmpty(all *RestoreFlags) (patroniConfig map[string][]byte, err error) {
	switch {
	case !f.empty && f.discardBackups:
		return nil, cli.Usage("--discard-backups is for --empty")
	case f.empty && (all.At != "" || all.From != "" || all.elsewhere != nil || all.OtherCluster):
		return nil, cli.Usage("--empty restores nothing: leave --at, --from, --as and --other-cluster out")
	case f.empty:
		all.From = restore.FromEmpty
	}
	patroniConfig = map[string][]byte{}
	for _, given := range all.patroniConfig {
		scope, file, found := strings.Cut(given, "=")
		if !found || scope == "" || file == "" {
			return nil, cli.Usage("--patroni-config %s: expected SCOPE=FILE, such as main=patroni.dynamic.json", given)
		}
		if patroniConfig[scope], err = disk.ReadFile(file); err != nil {
			return nil, cli.Usage("--patroni-config %s: %v", given, err)
		}
	}
	return patroniConfig, nil
}

// patroniNodes returns a function that reads what Patroni has on a machine now, by its name or address. Scopes that ask
// at the same time share one reading.
func (t *Target) patroniNodes() func(ctx context.Context, machine string) ([]agents.PatroniNode, error) {
	prepare := sync.OnceValue(func() error { return t.PrepareHosts(t.Config, t.Reporter) })
	var reads singleflight.Group
	return func(ctx context.Context, machine string) ([]agents.PatroniNode, error) {
		nodes, err, _ := reads.Do(machine, func() (any, error) { return t.readPatroniNodes(ctx, machine, prepare) })
		return nodes.([]agents.PatroniNode), err
	}
}

// PreparePatroniMachines brings the program to the machines of the configured Patroni nodes, whose disks a restore may
// read. It ignores errors, because a restore can do without a login there.
func (t *Target) PreparePatroniMachines(ctx context.Context) {
	if !t.Restorable() || t.Cluster.StatefulSet != nil || !t.Config.SSH.KeepProgram {
		return
	}
	read := t.patroniNodes()
	var reads sync.WaitGroup
	defer reads.Wait()
	for _, machine := range restMachines(t.Cluster) {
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
func (t *Target) readPatroniNodes(ctx context.Context, machine string, prepare func() error) ([]agents.PatroniNode,
	error) {
	ctx, cancel := timeout.Limit(ctx, setup.HostTimeout, fmt.Errorf("no answer for %s", setup.HostTimeout))
	defer cancel()
	hosts := hostsOf(t.Cluster, machine)
	if len(hosts) == 0 {
		return nil, errors.New("requorum logs in only to the machines of members, and to those in rest")
	}
	if slices.Contains(hosts, restore.HostLocal) {
		nodes, err := local.PatroniNodes(ctx)
		return agentNodes(nodes), err
	}
	if err := prepare(); err != nil {
		return nil, err
	}
	var failed error
	for _, url := range hosts {
		var nodes []local.PatroniNode
		host, err := t.SSH.Host(url)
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
					return []string{restore.HostLocal}
				}
				return []string{string(m.Host)}
			}
		}
	}
	if network.IsLoopbackHost(machine) {
		return []string{restore.HostLocal}
	}
	if !slices.Contains(restMachines(c), machine) {
		return nil
	}
	at := []string{(&url.URL{Scheme: "http", Host: net.JoinHostPort(machine, "0")}).String()}
	return slices.Compact([]string{setup.SSHHost(Username(), at), setup.SSHHost("root", at)})
}

// agentNodes converts nodes for the agents.
func agentNodes(found []local.PatroniNode) []agents.PatroniNode {
	nodes := make([]agents.PatroniNode, len(found))
	for i, n := range found {
		nodes[i] = agents.PatroniNode(n)
	}
	return nodes
}
