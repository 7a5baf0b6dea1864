package local

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// refuseOtherMachine returns an error if a member without a host is on another machine, as when a configuration was
// copied. A missing address alone does not show that, because it may be translated to this machine.
func (d *memberDirs) refuseOtherMachine(ctx context.Context, cluster []hostapi.Member) error {
	if len(cluster) == 0 || d.member.ServiceProperties().HasDockerNetwork {
		return nil
	}
	address, all := findAddress(ctx, d.member)
	if len(all) == 0 || len(machine.OwnAddresses(all)) > 0 {
		return nil
	}
	wrong := fmt.Errorf("%s has no host, but its address %s is not on this machine: give it the line "+
		"\"host: ssh://root@%[2]s\" in the configuration", d.member.Name, address)
	for _, m := range cluster {
		if _, all := findAddress(ctx, m); len(machine.OwnAddresses(all)) > 0 && m.Name == d.member.Name {
			return nil // its address has changed since the run was planned
		} else if len(machine.OwnAddresses(all)) > 0 {
			return fmt.Errorf("%w; this is the machine of %s", wrong, m.Name)
		}
	}
	found := memberIn(d.data, d.wal)
	urls := slices.Concat(found.PeerURLs, found.ClientURLs)
	isThere := func(raw string) bool {
		ips := lookUpURL(ctx, raw)
		return len(ips) == 0 || slices.ContainsFunc(ips, all[0].Equal)
	}
	if len(found.ClientURLs) > 0 && !slices.ContainsFunc(urls, isThere) {
		return fmt.Errorf("%w, or correct its URLs; the data in %s is that of %s at %s", wrong, d.data, found.Name,
			message.SafeLine(strings.Join(urls, ", ")))
	}
	_, data := os.Lstat(d.data)
	_, state := os.Lstat(d.state)
	isRemote := func(m hostapi.Member) bool { return m.Host != "" && m.Host != hostapi.HostLocal }
	if isMissing(data) && isMissing(state) && slices.ContainsFunc(cluster, isRemote) {
		return fmt.Errorf("%w; if this is its machine, create its data dir %s for etcd's user", wrong, d.data)
	}
	return nil
}

// findAddress returns the host of a member's peer URL, and its addresses. A single member often has its peer URL on
// loopback, which every machine has; then its client URL counts.
func findAddress(ctx context.Context, m hostapi.Member) (host string, all []net.IP) {
	raw := m.PeerURL
	if all = lookUpURL(ctx, raw); slices.ContainsFunc(all, net.IP.IsLoopback) {
		if client := lookUpURL(ctx, m.ClientURL); len(client) > 0 {
			raw, all = m.ClientURL, client
		}
	}
	if u, err := url.Parse(raw); err == nil {
		host = strings.TrimSuffix(u.Host, ":"+u.Port())
	}
	return host, all
}

// lookUpURL returns the addresses of the host of a URL, or none if they are unknown.
func lookUpURL(ctx context.Context, raw string) []net.IP {
	u, err := url.Parse(raw)
	if err != nil {
		return nil
	}
	return machine.LookUp(ctx, u.Hostname())
}
