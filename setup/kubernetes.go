package setup

import (
	"cmp"
	"context"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/restore/ssh"
)

// chooseByKubernetes adds the endpoints that Kubernetes uses to the flags, if the search would find no cluster or
// several: on a machine of a control plane without a member, and on one with a further etcd for events.
func chooseByKubernetes(ctx context.Context, f config.Flags, here hostServers, o inspectOptions) config.Flags {
	if len(here.servers) == 0 {
		return followAPIServer(ctx, f)
	}
	if len(here.servers) == 1 || f.Username != "" { // API servers have no password, and not every etcd may see one
		return f
	}
	for _, s := range here.servers {
		asked, containers := f, containerOfServer(s)
		asked.Endpoints = here.endpointsOf(s)
		if found, _, err := connect(ctx, asked, here.around(containers), containers, o); err == nil &&
			found.accountsFor(here) {
			f.Endpoints = []string{here.endpointOf(s)}
			break
		}
	}
	return f
}

// followAPIServer adds the connection of this machine's API server to the flags, unless etcd is installed here.
func followAPIServer(ctx context.Context, f config.Flags) config.Flags {
	own := readOwnAPIServer(ctx)
	if own == nil || slices.ContainsFunc(own.Etcd.Servers, network.IsLoopbackURL) {
		return f
	}
	if installed, err := local.Installed(ctx); err != nil || len(installed) > 0 {
		return f
	}
	if f.Endpoints = own.Etcd.Servers; f.TLS.CA == "" && f.TLS.Cert == "" {
		f.TLS.CA, f.TLS.Cert, f.TLS.Key = config.File(own.Etcd.CA), config.File(own.Etcd.Cert), config.File(own.Etcd.Key)
	}
	return f
}

// accountsFor reports whether the API servers of the cluster name each other etcd of a machine.
func (c *FoundCluster) accountsFor(here hostServers) bool {
	isUnnamed := func(s local.Server) bool {
		return !slices.ContainsFunc(c.members, func(m foundMember) bool { return m.isRunBy(s) }) &&
			!slices.ContainsFunc(c.overrides, func(o kube.Override) bool { return shareElement(o.Endpoints, clientURLs(s)) })
	}
	return len(c.overrides) > 0 && !slices.ContainsFunc(here.servers, isUnnamed)
}

// askKubernetes finds the API servers in the keys of the cluster, and their further clusters.
func (c *FoundCluster) askKubernetes(ctx context.Context, client *etcd.Client, servers []local.Server) (err error) {
	if c.kubernetes, err = findKubernetes(ctx, client, servers); err != nil || c.kubernetes == "" {
		return err
	}
	if c.registered, err = askRegistered(ctx, client, c.kubernetes); err != nil {
		return err
	}
	pods, err := client.Get(ctx, c.kubernetes+kube.APIServerPods)
	for _, pod := range pods {
		c.overrides = kube.AddOverrides(c.overrides, pod.Value)
	}
	return err
}

// askRegistered returns the addresses of the API servers below a prefix.
func askRegistered(ctx context.Context, client *etcd.Client, prefix string) ([]string, error) {
	keys, err := client.Get(ctx, prefix+kube.Registrations)
	return readRegistered(prefix, slices.Values(keys)), err
}

// findControlPlane finds the machines of the API servers. The members were inspected.
func (c *FoundCluster) findControlPlane(ctx context.Context, hosts *ssh.Hosts, users []string, o inspectOptions) {
	if c.kubernetes == "" {
		return
	}
	if known := c.findSSHUser(); known != "" {
		users = append([]string{known}, without(users, []string{known})...)
	}
	logins := func(address string) (all []string) {
		for _, user := range users {
			all = append(all, loginAt(user, address))
		}
		return all
	}
	c.controlPlane = controlPlaneSearch{members: c.members, registered: c.registered, hosts: hosts, logins: logins,
		announce: o.announce}.run(ctx)
}

// findSSHUser returns the user who has logged in on another machine of the cluster, or "".
func (c *FoundCluster) findSSHUser() string {
	var hosts []string
	for _, m := range c.members {
		if m.flags != nil && m.problem == nil {
			hosts = append(hosts, m.host)
		}
	}
	for _, m := range c.controlPlane {
		if m.problem == nil {
			hosts = append(hosts, m.host)
		}
	}
	for _, host := range hosts {
		if u, err := url.Parse(host); err == nil && u.User.Username() != "" {
			return u.User.Username()
		}
	}
	return ""
}

// loginAt returns the host by which the user of the other machines reaches an address.
func (c *FoundCluster) loginAt(address string) string {
	return loginAt(cmp.Or(c.findSSHUser(), "root"), address)
}

// A FurtherCluster is another etcd that the API servers need.
type FurtherCluster struct {
	Description string
	Init        []string // the arguments of init that add it to a configuration
}

// FurtherClusters returns the other clusters of the API servers, such as one for events.
func (d Draft) FurtherClusters() (all []FurtherCluster) {
	for _, o := range d.found.overrides {
		isNamed := func(m foundMember) bool { return slices.ContainsFunc(o.Endpoints, m.isAt) }
		if slices.ContainsFunc(d.found.members, isNamed) {
			continue
		}
		args := []string{d.Cluster + "-" + path.Base(o.Resources[0]), "--endpoints", strings.Join(o.Endpoints, ",")}
		if d.TLS.Cert != "" && !slices.ContainsFunc(d.found.members, foundMember.isHere) { // no server here shows them
			args = append(args, "--ca", absolute(d.TLS.CA), "--cert", absolute(d.TLS.Cert), "--key", absolute(d.TLS.Key))
		}
		all = append(all, FurtherCluster{Description: message.SafeLine(o.String()), Init: args})
	}
	return all
}

func (m foundMember) isHere() bool { return m.host == "" && m.flags != nil }

// findKubernetes returns the prefix below which API servers store their objects, or "".
func findKubernetes(ctx context.Context, client *etcd.Client, servers []local.Server) (string, error) {
	for _, prefix := range kubernetesPrefixes(ctx, servers) {
		if kv, err := client.GetKey(ctx, prefix+kube.ClusterMarker); kv != nil || err != nil {
			return prefix, err
		}
	}
	return "", nil
}

// kubernetesPrefixes returns where API servers may store their objects, the most likely prefix first.
func kubernetesPrefixes(ctx context.Context, servers []local.Server) (all []string) {
	prefixes := kube.KnownPrefixes()
	if own := readOwnAPIServer(ctx); own != nil {
		prefixes = slices.Concat(own.Prefixes, prefixes)
	}
	for _, s := range servers {
		if s.APIServer != nil {
			prefixes = slices.Concat(s.APIServer.Prefixes, prefixes)
		}
	}
	for _, prefix := range prefixes {
		all = append(all, path.Join("/", prefix)+"/")
	}
	return all
}

// files returns the files that a new machine of the control plane needs.
func (c *FoundCluster) files() []string {
	if c.distribution != nil {
		return c.distribution.Files
	}
	return c.controlPlane.files()
}

// Warning returns why the backups of a Kubernetes cluster will lack its certificates and keys, or "".
func (d Draft) Warning() string {
	const lack = "the backups lack the certificates and keys of Kubernetes, which new machines need: "
	switch {
	case d.found.distribution != nil && len(d.found.files()) == 0:
		return lack + "run init on one of its servers"
	case d.found.kubernetes == "" && d.found.distribution == nil:
	case len(d.found.files()) == 0:
		return lack + "no API server's manifest was found; list them under files"
	case len(d.Recipients) == 0:
		return lack + "they are only stored encrypted; add recipients, and remove the # before files"
	}
	return ""
}

// writeKubernetes writes the keys for a control plane, except for its agent.
func (d Draft) writeKubernetes(line func(string, ...any)) {
	if prefix := d.found.kubernetes; prefix != "" && prefix != kube.DefaultPrefix {
		line("    keep_leased: %s", inlineList([]string{prefix + "events/"}))
	}
	if d.found.controlPlane.isExternal() && d.found.distribution == nil {
		line("    control_plane: %s # the machines of the API servers",
			inlineList(d.found.controlPlane.hosts(d.found.loginAt)))
	}
	comment := ""
	if len(d.Recipients) == 0 {
		comment = "# "
	}
	for i, file := range d.found.files() {
		if i == 0 {
			line("    %sfiles: # stored with each backup; they need recipients", comment)
		}
		line("    %s  - %s", comment, setting.Scalar(file))
	}
}
