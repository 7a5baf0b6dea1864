package main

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
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/sys/loopback"
	"github.com/requorum/requorum/internal/sys/patience"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/local"
)

// This file has all that the commands know of Patroni: its flags, and how the machines of its nodes are read.

// scopeFlags are the operator's decisions about Patroni scopes.
type scopeFlags struct {
	patroniSync      string
	patroniConfig    []string
	openPaused       bool
	acceptUnverified []string
}

func (f *scopeFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.patroniSync, "patroni-sync", "",
		"what becomes of the sync keys of Patroni scopes that are not configured: `remove|keep`")
	flags.StringArrayVar(&f.patroniConfig, "patroni-config", nil,
		"`SCOPE=FILE` with the settings of a Patroni scope, such as a node's patroni.dynamic.json; may be repeated")
	flags.BoolVar(&f.openPaused, "open-paused", false,
		"pause Patroni scopes that are not configured, until patronictl resume")
}

func (f *scopeFlags) addAcceptUnverified(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.acceptUnverified, "accept-unverified", nil,
		"give up the nodes of the Patroni `SCOPE` that do not answer, and their rows; may be repeated")
}

func (f *scopeFlags) validate() error {
	switch {
	case f.patroniSync != "" && f.patroniSync != "remove" && f.patroniSync != "keep":
		return usage("--patroni-sync %s: expected remove or keep", f.patroniSync)
	case slices.Contains(f.acceptUnverified, ""):
		return usage("--accept-unverified: expected the name of a scope, and the value is empty")
	}
	return nil
}

// restoredAgents returns how the keys of agents are restored. With --empty, it also makes the empty cluster the source.
func (t *target) restoredAgents(f *restoreFlags) (o agents.Options, err error) {
	o = agents.Options{KeepPrefixes: prefixes(t.cluster.KeepLeased), KeepLeased: f.keepLeased, DropLeased: f.dropLeased,
		PatroniSync: f.patroniSync, OpenPaused: f.openPaused, AcceptUnverified: f.acceptUnverified,
		Gone: f.gone, Elsewhere: f.elsewhere != nil}
	o.PatroniNodes = t.patroniNodes()
	o.PatroniConfig, err = f.readEmpty(f)
	return o, err
}

// emptyFlags are the flags of restore for a new, empty cluster.
type emptyFlags struct {
	empty          bool
	discardBackups bool
}

func (f *emptyFlags) addEmpty(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&f.empty, "empty", false,
		"build a new, empty cluster for Patroni; refused while a backup or a member's disk can be read")
	flags.BoolVar(&f.discardBackups, "discard-backups", false,
		"with --empty: give up backups that exist and cannot be read")
}

// readEmpty reads the files of --patroni-config. With --empty, it also makes the empty cluster the source.
func (f emptyFlags) readEmpty(all *restoreFlags) (patroniConfig map[string][]byte, err error) {
	switch {
	case !f.empty && f.discardBackups:
		return nil, usage("--discard-backups is for --empty")
	case f.empty && (all.at != "" || all.from != "" || all.elsewhere != nil || all.otherCluster):
		return nil, usage("--empty restores nothing: leave --at, --from, --as and --other-cluster out")
	case f.empty:
		all.from = restore.FromEmpty
	}
	patroniConfig = map[string][]byte{}
	for _, given := range all.patroniConfig {
		scope, file, found := strings.Cut(given, "=")
		if !found || scope == "" || file == "" {
			return nil, usage("--patroni-config %s: expected SCOPE=FILE, such as main=patroni.dynamic.json", given)
		}
		if patroniConfig[scope], err = disk.ReadFile(file); err != nil {
			return nil, usage("--patroni-config %s: %v", given, err)
		}
	}
	return patroniConfig, nil
}

// patroniNodes returns a function that reads what Patroni has on a machine now, by its name or address. Scopes that ask
// at the same time share one reading.
func (t *target) patroniNodes() func(ctx context.Context, machine string) ([]agents.PatroniNode, error) {
	prepare := sync.OnceValue(func() error { return t.prepareHosts(t.cfg, t.reporter) })
	var reads singleflight.Group
	return func(ctx context.Context, machine string) ([]agents.PatroniNode, error) {
		nodes, err, _ := reads.Do(machine, func() (any, error) { return t.readPatroniNodes(ctx, machine, prepare) })
		return nodes.([]agents.PatroniNode), err
	}
}

// preparePatroniMachines brings the program to the machines of the configured Patroni nodes, whose disks a restore may
// read. It ignores errors, because a restore can do without a login there.
func (t *target) preparePatroniMachines(ctx context.Context) {
	if !t.restorable() || t.cluster.StatefulSet != nil || !t.cfg.SSH.KeepProgram {
		return
	}
	read := t.patroniNodes()
	var reads sync.WaitGroup
	defer reads.Wait()
	for _, a := range t.cluster.Agents {
		if a.Patroni == nil {
			continue
		}
		for _, rest := range a.Patroni.REST {
			if u, err := url.Parse(string(rest)); err == nil {
				reads.Go(func() { _, _ = read(ctx, u.Hostname()) })
			}
		}
	}
}

// readPatroniNodes reads one machine. A member's machine is reached as configured, another one by SSH as the current
// user or as root. prepare is called before SSH is used.
func (t *target) readPatroniNodes(ctx context.Context, machine string, prepare func() error) ([]agents.PatroniNode,
	error) {
	ctx, cancel := patience.Limit(ctx, setup.HostTimeout, fmt.Errorf("no answer for %s", setup.HostTimeout))
	defer cancel()
	hosts := hostsOf(t.cluster.Members, machine)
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
		host, err := t.ssh.Host(url)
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

// hostsOf returns how to reach a machine: as a member's in the configuration, or else by one of the returned SSH URLs.
func hostsOf(members []config.Member, machine string) []string {
	for _, m := range members {
		for _, raw := range []string{string(m.ClientURL), string(m.PeerURL), string(m.Host)} {
			if u, err := url.Parse(raw); err == nil && u.Hostname() == machine {
				if m.Host.Local() {
					return []string{restore.HostLocal}
				}
				return []string{string(m.Host)}
			}
		}
	}
	if loopback.Host(machine) {
		return []string{restore.HostLocal}
	}
	at := []string{(&url.URL{Scheme: "http", Host: net.JoinHostPort(machine, "0")}).String()}
	return slices.Compact([]string{setup.SSHHost(username(), at), setup.SSHHost("root", at)})
}

// agentNodes converts nodes for the agents.
func agentNodes(found []local.PatroniNode) []agents.PatroniNode {
	nodes := make([]agents.PatroniNode, len(found))
	for i, n := range found {
		nodes[i] = agents.PatroniNode(n)
	}
	return nodes
}
