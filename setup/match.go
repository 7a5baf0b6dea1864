package setup

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/restore/local"
)

// This file matches servers to members.
//
// At each start, a member publishes its name and its client URLs. Its peer URLs were recorded once, and can be wrong
// without any effect in a cluster of one: etcdutl records etcd's default unless it is given another.

// etcd's defaults.
const (
	defaultName    = "default"
	defaultPeerURL = "http://localhost:2380"
)

// isRunBy reports whether a server is this member.
func (m foundMember) isRunBy(s local.Server) bool {
	return s.Flags != nil && (m.isPublishedBy(s) || m.fitsURLsOf(s))
}

// isPublishedBy reports whether the member has the name and a client URL of a server. A URL that every machine has is
// not enough against a peer URL that someone has chosen.
func (m foundMember) isPublishedBy(s local.Server) bool {
	if message.SafeLine(cmp.Or(s.Flags.Name, defaultName)) != m.Name {
		return false
	}

	return slices.ContainsFunc(clientURLs(s), func(u string) bool {
		return m.hasClientURL(u) && (namesMachine(u) || m.hasDefaultPeerURL())
	})
}

// fitsURLsOf reports whether the URLs of a server are those of the member. The server may have a new name in its file,
// and the member may not have published anything yet.
func (m foundMember) fitsURLsOf(s local.Server) bool {
	f := s.Flags
	hasClientURLs := len(f.AdvertiseClient) > 0 && len(m.ClientURLs) > 0
	hasAllURLs := hasClientURLs && len(f.AdvertisePeer) > 0
	hasOtherName := f.Name != "" && m.Name != "" && message.SafeLine(f.Name) != m.Name

	switch {
	case hasOtherName && !hasAllURLs:
		return false
	case len(f.AdvertisePeer) == 0:
		return slices.ContainsFunc(clientURLs(s), m.hasClientURL)
	case hasClientURLs && !slices.ContainsFunc(f.AdvertiseClient, m.hasClientURL):
		return false
	}
	return shareElement(m.PeerURLs, f.AdvertisePeer)
}

// hasClientURL reports whether the member has an advertised URL, also in the form that a configuration gives it.
func (m foundMember) hasClientURL(advertised string) bool {
	return shareElement(m.ClientURLs, []string{advertised, toAddress(advertised, m.PeerURLs)})
}

func (m foundMember) hasDefaultPeerURL() bool { return slices.Contains(m.PeerURLs, defaultPeerURL) }

// namesMachine reports whether the host of a URL means the same machine everywhere.
func namesMachine(raw string) bool {
	u, err := url.Parse(raw)
	if err != nil || u.Hostname() == "" {
		return false
	}
	return !network.IsLoopbackHost(u.Hostname()) && !network.IsUnspecifiedURL(raw)
}

// machineURLs returns URLs of the member, of which the first has the address of its machine.
func (m foundMember) machineURLs() []string {
	at := slices.IndexFunc(m.ClientURLs, namesMachine)
	if m.hasDefaultPeerURL() && at >= 0 {
		return m.ClientURLs[at:]
	}
	return m.PeerURLs
}

// describeWrongPeerURL returns how the recorded peer URL differs from the settings of the member's server, and how to
// correct it; or "".
func (m foundMember) describeWrongPeerURL() string {
	if m.flags == nil || len(m.flags.AdvertisePeer) == 0 || shareElement(m.PeerURLs, m.flags.AdvertisePeer) {
		return ""
	}

	advertised := m.flags.AdvertisePeer[0]
	correct := message.QuoteCommand("etcdctl", "member", "update", etcd.HexID(m.ID), "--peer-urls="+advertised)
	return message.SafeLine(fmt.Sprintf("the cluster has recorded the peer URL %s for %s, whose etcd is set to %s. "+
		"Before you add a member, run `%s`, and `requorum config update`",
		first(m.PeerURLs), m.Name, advertised, correct))
}
