package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/storage/catalog"
)

// A FoundCluster is what [Inspect] has found out about a cluster.
type FoundCluster struct {
	reached config.Flags // how it answered
	members []foundMember
	scopes  []foundScope
	locks   []foundLock
	// kubernetes is the prefix of the API servers, or "".
	kubernetes   string
	registered   []string // their addresses
	controlPlane controlPlane
	overrides    []kube.Override // their further clusters
	// unusable is why a configuration cannot have the members as they run.
	unusable error
	isDead   bool
	unread   error // why the agents in the data of a dead cluster are unknown
	// earlier is what an earlier repair has found about the same data dir, or nil.
	earlier *config.Cluster
	// unreached are client URLs of members that belong to another network.
	unreached []string
	// localUser is the user of this machine whose SSH keys were needed, or "".
	localUser string

	distribution *kube.DistributionServer // that restores the cluster, or nil
}

// A foundMember is an entry of the member list. Its flags are nil if init could not find out how it runs; problem is
// the reason.
type foundMember struct {
	etcd.Member
	host    string // as ssh://USER@HOST; empty for this machine
	flags   *hostapi.Flags
	service hostapi.Service
	problem error
	// temporaryPaths is [local.Server.Fleeting].
	temporaryPaths string
	container      Container
}

// runBy records the server of the member.
func (m *foundMember) runBy(s local.Server) {
	m.flags, m.service, m.temporaryPaths = s.Flags, s.Service, s.Fleeting
}

// complete reports whether a restore could rebuild the member.
func (m foundMember) complete() bool {
	return m.flags != nil && m.flags.DataDir != "" && m.service != hostapi.Service{} && m.container.Obstacle == ""
}

func (c *FoundCluster) complete() bool {
	if c.distribution != nil {
		return false
	}
	isPartial := func(m foundMember) bool { return !m.complete() || len(m.ClientURLs) == 0 }
	return c.reached.StatefulSet != nil || c.unusable == nil && !slices.ContainsFunc(c.members, isPartial)
}

// checkMembers makes the members a comment if the configuration would be rejected with them, so that backups work.
func (c *FoundCluster) checkMembers() {
	flags := c.reached
	flags.Stores = []string{"file:///"} // the real ones were not tried yet, and a directory can hang
	parse := func() error {
		_, err := config.Parse("", []byte(c.Draft(flags, "").Text()), os.LookupEnv)
		return err
	}
	if c.unusable = parse(); c.unusable != nil && parse() != nil {
		c.unusable = nil // the members are not the cause
	}
}

// String describes the cluster for the operator, with warnings.
func (c *FoundCluster) String() string {
	var names, here []string
	for _, m := range c.members {
		names = append(names, cmp.Or(m.Name, "one that was never started"))
		if m.host == "" && m.flags != nil {
			here = append(here, m.Name)
		}
	}
	text := fmt.Sprintf("found an etcd cluster with %s: %s", catalog.Count(len(names), "member"),
		strings.Join(names, ", "))
	if len(names) == 1 {
		text = "found an etcd cluster with 1 member"
	}
	if len(here) < len(names) && len(here) > 0 {
		text += "; on this machine: " + strings.Join(here, ", ")
	}
	for _, m := range c.members {
		if m.problem != nil {
			text += fmt.Sprintf("\nwarning: cannot see how %s runs: %s", cmp.Or(m.Name, first(m.PeerURLs)),
				oneLine(m.problem))
		}
		if m.flags != nil && m.service == (hostapi.Service{}) && c.distribution == nil {
			text += fmt.Sprintf("\nwarning: it is unknown what starts %s: for a restore, write its start, stop and status "+
				"commands into the configuration, such as podman start NAME, or its systemd unit", m.Name)
		}
		if m.container.Obstacle != "" {
			text += fmt.Sprintf("\nwarning: backups work, but a restore cannot rebuild %s: %s", m.Name,
				message.SafeLine(m.container.Obstacle))
		}
		if wrong := m.describeWrongPeerURL(); wrong != "" {
			text += "\nwarning: " + wrong
		}
		if m.temporaryPaths != "" {
			text += fmt.Sprintf("\nwarning: %s uses paths that a reboot or the end of a process removes, and a restore "+
				"needs them: %s", m.Name, message.SafeLine(m.temporaryPaths))
		}
	}
	if c.unusable != nil {
		text += "\nwarning: backups work, but a restore cannot rebuild the members as they run: " + oneLine(c.unusable)
	}
	if c.unread != nil && (len(c.scopes) > 0 || c.kubernetes != "") {
		text += "\nwarning: further programs may use this etcd: " + oneLine(c.unread)
	} else if c.unread != nil {
		text += "\nwarning: it is unknown whether Patroni or Kubernetes use this etcd: " + oneLine(c.unread)
	}
	if d := c.Distribution(); d != "" {
		text += "\nfound " + string(d) + ": requorum takes the backups, and " + string(d) + " restores them"
	}
	if c.localUser != "" {
		text += "\nlogged in with the SSH keys of " + c.localUser
	}
	if c.kubernetes != "" {
		text += "\nfound Kubernetes below " + message.SafeLine(c.kubernetes) + c.controlPlane.describe()
	}
	for _, s := range c.scopes {
		text += "\nfound " + s.String()
	}
	for _, l := range c.locks {
		text += "\nfound " + l.String()
	}
	return text
}

// A ChoiceError means that the user must name the cluster, because there is not exactly one on this machine.
type ChoiceError string

func (e ChoiceError) Error() string { return string(e) }

// connect asks the cluster of the flags in each way, until one works. containers are those of its endpoints.
func connect(ctx context.Context, f config.Flags, here hostServers, containers []string,
	o inspectOptions) (found *FoundCluster,
	cfg *config.Config, err error) {
	for _, way := range connectionOptions(f, here.withClientURLs()) {
		if len(way.Stores) == 0 {
			way.Stores = []string{"file:///"} // it is not opened
		}
		if cfg, err = config.FromFlags(way); err != nil {
			continue
		}
		for _, only := range cfg.Clusters {
			only.Members = here.asMembers(containers)
		}
		found = &FoundCluster{reached: way}
		err = found.ask(ctx, cfg, here.servers, o)
		// A server without a response has not looked at the certificate, so another one cannot help.
		if err == nil || len(way.Endpoints) == 1 && errors.Is(err, etcd.ErrSilent) {
			break
		}
	}
	return found, cfg, err
}

// inspectOthers finds out how the members on other machines run.
func (c *FoundCluster) inspectOthers(ctx context.Context, cfg *config.Config, o inspectOptions) error {
	c.noteMissingContainers()
	var others []string
	for _, m := range c.members {
		if host := cluster.SSHHost("", m.machineURLs()); m.flags == nil && m.problem == nil && host != "" {
			others = append(others, m.Name+" ("+strings.TrimPrefix(host, "ssh://")+")")
		}
	}
	if len(others) > 0 && o.announce != nil {
		o.announce(others)
	}
	err := c.logInOnOthers(ctx, cfg, o)
	if c.isDead {
		c.addUnpublishedURLs()
	}
	if o.AssumesLayout {
		c.assumeLayout()
	}
	c.noteRemoteDistribution()
	c.checkMembers()
	return err
}

func clientURLs(s local.Server) []string {
	isSocket := func(u string) bool { return strings.HasPrefix(u, "unix") }
	if urls := slices.DeleteFunc(slices.Clone(s.Flags.AdvertiseClient), isSocket); len(urls) > 0 {
		return urls
	}
	return []string{"http://localhost:2379"}
}

func shareElement(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

// findURL returns the one of urls that is an endpoint, perhaps with another name for loopback, or "".
func findURL(urls []string, endpoint string) string {
	want, err := url.Parse(endpoint)
	for _, raw := range urls {
		if u, other := url.Parse(raw); raw == endpoint || err == nil && other == nil && u.Scheme == want.Scheme &&
			u.Port() == want.Port() && network.IsLoopbackURL(raw) && network.IsLoopbackURL(endpoint) {
			return raw
		}
	}
	return ""
}

// connectionOptions returns the flags with each way to connect: as they are or, for TLS without files from the user,
// with those of the server that has one of the endpoints.
func connectionOptions(f config.Flags, servers []local.Server) (ways []config.Flags) {
	if f.TLS.CA == "" && f.TLS.Cert == "" && strings.HasPrefix(f.Endpoints[0], "https:") {
		for _, s := range servers {
			if !slices.ContainsFunc(f.Endpoints, func(e string) bool { return findURL(clientURLs(s), e) != "" }) {
				continue
			}
			f.TLS.CA = config.File(s.Flags.ClientCA)
			for _, pair := range keyPairsFor(s.Flags) {
				f.TLS.Cert, f.TLS.Key = config.File(pair.Cert), config.File(pair.Key)
				ways = append(ways, f)
			}
		}
	}
	if len(ways) == 0 {
		ways = append(ways, f)
	}
	return ways
}

// ask asks for members, and for the keys of agents.
func (c *FoundCluster) ask(ctx context.Context, cfg *config.Config, servers []local.Server, o inspectOptions) error {
	client, err := o.dial(cfg)
	if err != nil {
		return err
	}
	defer client.Close()
	id, members, err := client.CurrentMembers(ctx)
	if err != nil {
		return err
	}
	for _, m := range members {
		if !m.IsLearner {
			c.members = append(c.members, foundMember{Member: m})
		}
	}
	slices.SortFunc(c.members, func(a, b foundMember) int { return strings.Compare(a.Name, b.Name) })
	if c.reached.StatefulSet == nil {
		c.findReachable(ctx, client, id, len(cfg.Sorted()[0].Members) > 0)
	}
	if err := c.askKubernetes(ctx, client, servers); err != nil {
		return err
	}
	keys, err := readAgentKeys(ctx, client, c.kubernetes)
	if err != nil {
		return err
	}
	c.locks = findLocks(keys)
	c.scopes, err = findScopes(ctx, keys)
	return err
}
