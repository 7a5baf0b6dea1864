package setup

import (
	"context"
	"net"
	"net/url"
	"slices"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/network"
)

// This file finds the URLs at which members answer. Those that they advertise can belong to another network.

// findReachable puts a URL at which a member answers before those that it advertises. It notes the advertised URLs that
// do not answer, if the cluster was reached at another address.
func (c *FoundCluster) findReachable(ctx context.Context, client *etcd.Client, id uint64, hasContainers bool) {
	var advertised []string
	isAsListed := false
	for _, m := range c.members {
		advertised = append(advertised, m.ClientURLs...)
		isAsListed = isAsListed || slices.ContainsFunc(c.reached.Endpoints, m.isAt)
	}
	if isAsListed && hasContainers {
		return
	}
	answers := client.MemberIDs(ctx, id, advertised)
	if !isAsListed {
		c.unreached = slices.DeleteFunc(advertised, func(u string) bool { return answers[u] != 0 })
	}
	if hasContainers { // Docker knows their addresses
		return
	}
	var candidates []string
	isSilent := func(m foundMember) bool { return len(m.ClientURLs) > 0 && answers[m.ClientURLs[0]] != m.ID }
	for _, m := range c.members {
		if isSilent(m) {
			candidates = append(candidates, m.otherURLs(c.reached.Endpoints)...)
		}
	}
	others := client.MemberIDs(ctx, id, slices.DeleteFunc(candidates, func(u string) bool {
		return slices.Contains(c.unreached, u)
	}))
	for i, m := range c.members {
		urls := m.otherURLs(c.reached.Endpoints)
		if at := slices.IndexFunc(urls, func(u string) bool { return others[u] == m.ID }); at >= 0 && isSilent(m) {
			c.members[i].ClientURLs = append([]string{urls[at]}, m.ClientURLs...)
		}
	}
}

// WithheldURLs returns the client URLs of the members that would get the password over http on other machines, although
// the user has chosen no such address. A configuration with these members would send it there. The name of a
// StatefulSet chooses its pods. The result is empty while etcd is down, because init then accepts no endpoints.
func (d Draft) WithheldURLs(chosen []string) (urls []string) {
	c := d.found
	if c.isDead || c.reached.StatefulSet != nil {
		return nil
	}

	o := etcd.Options{Username: c.reached.Username, Endpoints: chosen}
	for _, m := range c.members {
		runsHere := m.flags != nil && m.host == ""
		if url := m.clientURL(); !runsHere && !slices.Contains(c.unreached, url) && o.WithholdsPassword(url) {
			urls = append(urls, url)
		}
	}
	slices.Sort(urls)
	return urls
}

// otherURLs returns where else than at its first client URL a member may answer, the best URL first. An endpoint comes
// last, because it can be a load balancer, or work only on this machine.
func (m foundMember) otherURLs(endpoints []string) (urls []string) {
	if len(m.ClientURLs) == 0 {
		return nil
	}
	urls = slices.Concat(m.ClientURLs[1:], m.atPeerHost(m.ClientURLs[0]), endpoints)
	return slices.DeleteFunc(urls, func(u string) bool { return u == m.ClientURLs[0] })
}

// atPeerHost returns a client URL with the host of the member's peer URL, or nothing if one of them is no URL.
func (m foundMember) atPeerHost(clientURL string) []string {
	client, clientErr := url.Parse(clientURL)
	peer, peerErr := url.Parse(first(m.PeerURLs))
	if clientURL == "" || clientErr != nil || peerErr != nil {
		return nil
	}
	client.Host = net.JoinHostPort(peer.Hostname(), client.Port())
	return []string{client.String()}
}

// clientURL returns the URL of the member for a configuration, or "" if it has none.
func (m foundMember) clientURL() string { return toAddress(first(m.ClientURLs), m.PeerURLs) }

// toAddress returns a client URL that can be written as an address. In place of 0.0.0.0 it has the host of the peer
// URL, or 127.0.0.1 if that is no address either.
func toAddress(clientURL string, peerURLs []string) string {
	if !network.IsUnspecifiedURL(clientURL) {
		return clientURL
	}
	if len(peerURLs) == 0 || network.IsUnspecifiedURL(peerURLs[0]) {
		peerURLs = []string{"http://127.0.0.1"}
	}
	return first(foundMember{PeerURLs: peerURLs}.atPeerHost(clientURL))
}
