package config

import (
	"net"
	"net/url"
	"os"

	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/restore/hostapi"
)

func (ch *checker) members(key string, members []Member) {
	ch.reportEmpty(key, len(members))
	hostapi.CheckMembers(ch.Section, key, Restored(members))
}

// Restored returns members as package restore has them.
func Restored(members []Member) []hostapi.Member {
	all := make([]hostapi.Member, len(members))
	for i, m := range members {
		all[i] = m.Restored()
	}
	return all
}

// ServiceProperties returns the properties of the kind of service that runs the member.
func (m Member) ServiceProperties() hostapi.ServiceProperties {
	return m.Restored().ServiceProperties()
}

// Restored returns the member as package restore has it.
func (m Member) Restored() hostapi.Member {
	s := m.Service
	return hostapi.Member{
		Name: m.Name, Host: string(m.Host), PeerURL: string(m.PeerURL), ClientURL: string(m.ClientURL),
		DataDir: string(m.DataDir), WALDir: string(m.WALDir),
		Service: hostapi.Service{Systemd: s.Systemd, StaticPod: string(s.StaticPod), Docker: s.Docker,
			Start: s.Start, Stop: s.Stop, Status: s.Status, Inhibit: s.Inhibit, Allow: s.Allow},
	}
}

// isLocalHere reports whether local_on names this machine. Machines can share a name, so an IP address in host must be
// one of this machine, too.
func (m Member) isLocalHere() bool {
	name, _ := os.Hostname() // without one, SSH is used
	u, err := url.Parse(string(m.Host))
	if m.LocalOn == "" || m.LocalOn != name || err != nil {
		return false
	}
	return net.ParseIP(u.Hostname()) == nil || network.IsOwnAddress(u.Hostname())
}
