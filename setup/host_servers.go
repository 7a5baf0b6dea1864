package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
)

// hostServers are the etcd servers of one machine. Its methods find the server that an endpoint or a member means.
type hostServers struct {
	servers    []local.Server
	containers map[string]Container // by name
	// listening has, by the data dir, where a server listens if its advertised URLs lead nowhere.
	listening map[string]string
}

// findLocalServers returns the servers that find returns. Those of an engine elsewhere count only if there are no
// others.
func findLocalServers(ctx context.Context, find func(context.Context) ([]local.Server, error)) (hostServers, error) {
	servers, err := find(ctx)
	if err != nil {
		return hostServers{}, err
	}
	m := hostServers{servers: servers, listening: map[string]string{}}
	for _, s := range servers {
		if u := findListeningURL(ctx, s); u != "" {
			m.listening[s.Flags.DataDir] = u
		}
	}
	if m.containers, err = describeContainers(ctx, servers); err != nil {
		return m, err
	}
	isElsewhere := func(s local.Server) bool { return m.containerOf(s).Engine.Elsewhere != "" }
	if here := slices.DeleteFunc(slices.Clone(servers), isElsewhere); len(here) > 0 {
		m.servers = here
	}
	return m, nil
}

func (h hostServers) containerOf(s local.Server) Container { return h.containers[s.Service.Docker] }

// endpointOf returns what the operator gives as --endpoints to choose a server.
func (h hostServers) endpointOf(s local.Server) string {
	return cmp.Or(h.containerOf(s).Endpoint, h.clientURLOf(s), clientURLs(s)[0])
}

// clientURLOf returns the URL that replaces those which a server advertises, or "".
func (h hostServers) clientURLOf(s local.Server) string {
	if isContainer(s) || s.Flags == nil {
		return h.containerOf(s).ClientURL
	}
	return h.listening[s.Flags.DataDir]
}

// endpointsOf returns the URLs at which a server is asked.
func (h hostServers) endpointsOf(s local.Server) []string {
	if u := h.clientURLOf(s); u != "" {
		return []string{u}
	}
	return clientURLs(s)
}

// findContainers returns the containers that endpoints lead to, and the endpoints with their client URLs. An address
// that stays the same becomes the container's client URL, because the operator knows that it works.
func (h hostServers) findContainers(endpoints []string) (names, urls []string) {
	urls = slices.Clone(endpoints)
	for i, endpoint := range endpoints {
		for _, s := range h.servers {
			c := h.containerOf(s)
			u, err := url.Parse(endpoint)
			if err != nil || c.ClientURL == "" || !c.Network.IsAt(endpoint, c.Engine) && endpoint != c.ClientURL {
				continue
			}
			isFixed := func(p docker.Port) bool { return p.IsFixed && p.Outside == u.Port() }
			if docker.Named(u.Host) == "" && !slices.Contains(c.Network.IPs, u.Hostname()) &&
				slices.ContainsFunc(c.Network.Ports, isFixed) && endpoint != c.ClientURL {
				c.ClientURL, c.Endpoint = endpoint, endpoint
				h.containers[s.Service.Docker] = c
			}
			names, urls[i] = append(names, s.Service.Docker), c.ClientURL
			break
		}
	}
	return names, urls
}

// around returns the servers that can be in one cluster with some containers, these first. Without any, it leaves out
// all servers whose URLs have no meaning on the machine.
func (h hostServers) around(names []string) hostServers {
	var named, others []local.Server
	for _, s := range h.servers {
		c := h.containerOf(s)
		sharesNetwork := func(name string) bool { return c.Network.Shares(h.containers[name].Network) }
		switch {
		case isContainer(s) && slices.Contains(names, s.Service.Docker):
			named = append(named, s)
		case !c.isInside() || slices.ContainsFunc(names, sharesNetwork):
			others = append(others, s)
		}
	}
	return hostServers{append(named, others...), h.containers, h.listening}
}

// assign records which server a member is, and reports whether there is one.
func (h hostServers) assign(m *foundMember) bool {
	at := slices.IndexFunc(h.servers, m.isRunBy)
	if at >= 0 {
		h.assignTo(m, h.servers[at])
	}
	return at >= 0
}

func (h hostServers) assignTo(m *foundMember, s local.Server) {
	m.runBy(s)
	m.container = h.containerOf(s)
	u := h.clientURLOf(s)
	if u == "" {
		return
	}
	hasAnsweredElsewhere := len(m.ClientURLs) > 0 && !slices.Contains(clientURLs(s), m.ClientURLs[0])
	if isContainer(s) || !hasAnsweredElsewhere {
		m.ClientURLs = append([]string{u}, m.ClientURLs...)
	}
}

// unassigned returns the servers that are none of the members.
func (h hostServers) unassigned(members []foundMember) []local.Server {
	return slices.DeleteFunc(slices.Clone(h.servers), func(s local.Server) bool {
		return slices.ContainsFunc(members, func(m foundMember) bool {
			return m.service.Docker == s.Service.Docker && m.isRunBy(s)
		})
	})
}

// assignStopped finds the members that are stopped on this machine. names are containers of their cluster, if any.
func (c *FoundCluster) assignStopped(ctx context.Context, names []string) error {
	if !slices.ContainsFunc(c.members, func(m foundMember) bool { return m.flags == nil }) {
		return nil
	}
	here, err := findLocalServers(ctx, local.Installed)
	if err != nil {
		return err
	}
	near := here.around(names)
	for i := range c.members {
		if m := &c.members[i]; m.flags == nil {
			near.assign(m)
		}
	}
	return nil
}

// noteMissingContainers keeps init from logging in at names that only a network of Docker has.
func (c *FoundCluster) noteMissingContainers() {
	if !slices.ContainsFunc(c.members, func(m foundMember) bool { return m.container.isInside() }) {
		return
	}
	for i := range c.members {
		if m := &c.members[i]; m.flags == nil {
			m.problem = errors.New("no container here has its peer URL: docker compose up --no-start creates a " +
				"lost one")
		}
	}
}

// withClientURLs returns the servers as if each advertised its [hostServers.clientURLOf], too.
func (h hostServers) withClientURLs() []local.Server {
	servers := slices.Clone(h.servers)
	for i, s := range servers {
		if u := h.clientURLOf(s); u != "" {
			flags := *s.Flags
			flags.AdvertiseClient, servers[i].Flags = append(clientURLs(s), u), &flags
		}
	}
	return servers
}

// asMembers returns containers as far as a connection to them needs a member.
func (h hostServers) asMembers(names []string) (members []config.Member) {
	for _, name := range names {
		members = append(members, config.Member{Name: name, Host: hostapi.HostLocal,
			ClientURL: config.URL(h.containers[name].ClientURL), Service: config.Service{Docker: name}})
	}
	return members
}

// refuseClosed returns an error if the etcd of a container cannot be reached from outside.
func (h hostServers) refuseClosed(names []string) error {
	for _, s := range h.servers {
		isOpen := func(u string) bool { return !network.IsLoopbackURL(u) }
		if c := h.containerOf(s); slices.Contains(names, s.Service.Docker) && !c.Network.IsHost && s.Flags.Complete &&
			!slices.ContainsFunc(s.Flags.ListenClient, isOpen) {
			return ChoiceError(fmt.Sprintf("the etcd of container %s listens only inside it: give it "+
				"--listen-client-urls http://0.0.0.0:2379 and --advertise-client-urls", s.Service.Docker))
		}
	}
	return nil
}

// choosable returns the servers among which the operator must choose. Of the containers of one cluster it keeps one
// that has data.
func (h hostServers) choosable() []local.Server {
	var preferred, empty []local.Server
	for _, s := range h.servers {
		switch {
		case !isContainer(s):
			preferred = append(preferred, s)
		case s.Flags.DataDir == "": // it is in no volume
		case hasDatabase(s.Flags.DataDir):
			preferred = append(preferred, s)
		default:
			empty = append(empty, s)
		}
	}
	var kept []local.Server
	for _, s := range slices.Concat(preferred, empty) {
		isPeer := func(other local.Server) bool {
			return h.containerOf(s).Network.Shares(h.containerOf(other).Network) && len(s.Flags.AdvertisePeer) > 0 &&
				listsPeer(other.Flags.DataDir, s.Flags.AdvertisePeer) &&
				!shareElement(s.Flags.AdvertisePeer, other.Flags.AdvertisePeer)
		}
		if !slices.ContainsFunc(kept, isPeer) {
			kept = append(kept, s)
		}
	}
	return kept
}

func databaseIn(dataDir string) string { return filepath.Join(dataDir, "member", "snap", "db") }

func hasDatabase(dataDir string) bool {
	_, err := os.Stat(databaseIn(dataDir))
	return err == nil
}

// listsPeer reports whether the database in a data dir has a member with one of the peer URLs.
func listsPeer(dataDir string, peerURLs []string) bool {
	listed, _ := dbfile.ReadMembers(databaseIn(dataDir)) // or none
	return slices.ContainsFunc(listed, func(m dbfile.ListedMember) bool { return shareElement(m.PeerURLs, peerURLs) })
}

// containerOfServer returns a list with the server's container, if it has one.
func containerOfServer(s local.Server) []string {
	if !isContainer(s) {
		return nil
	}
	return []string{s.Service.Docker}
}

// containersOn returns the containers of the configured members on a host.
func containersOn(host string, members []config.Member) (names []string) {
	for _, m := range members {
		if m.Service.Docker != "" && string(m.Host) == host {
			names = append(names, m.Service.Docker)
		}
	}
	return names
}
