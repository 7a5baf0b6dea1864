package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/hosts/docker"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/sys/loopback"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/local"
)

// A Container is what init must know about an etcd in Docker besides its settings. The zero value is no container.
type Container struct {
	Network docker.Network
	Engine  docker.Place
	// ClientURL reaches it as a configured member, and Endpoint also without one.
	ClientURL, Endpoint string
	// HasMachineAddress reports that its peers reach it at an address of the machine, and not inside Docker.
	HasMachineAddress bool
	// Obstacle is why a restore cannot rebuild it, for a person, or "".
	Obstacle string
}

// isInside reports whether the URLs of a server have a meaning only in a network of Docker. Then they can be the same
// for several clusters on one machine.
func (c Container) isInside() bool { return c.Network.Container != "" && !c.HasMachineAddress }

// A machine has etcd servers.
type machine struct {
	servers    []local.Server
	containers map[string]Container // by name
}

// Containers describes the containers with etcd on this machine, by name.
func Containers(ctx context.Context) (map[string]Container, error) {
	m, err := thisMachine(ctx, local.Installed)
	return m.containers, err
}

// thisMachine returns the servers that find returns. Those of an engine elsewhere count only if there are no others.
func thisMachine(ctx context.Context, find func(context.Context) ([]local.Server, error)) (machine, error) {
	servers, err := find(ctx)
	if err != nil {
		return machine{}, err
	}
	m, engine := machine{servers, map[string]Container{}}, docker.Local()
	for _, s := range servers {
		if name := s.Service.Docker; name != "" {
			if m.containers[name], err = describeContainer(ctx, engine, name, s.Flags); err != nil {
				return m, err
			}
		}
	}
	isElsewhere := func(s local.Server) bool { return m.containerOf(s).Engine.Elsewhere != "" }
	if here := slices.DeleteFunc(slices.Clone(servers), isElsewhere); len(here) > 0 {
		m.servers = here
	}
	return m, nil
}

func describeContainer(ctx context.Context, engine *docker.Engine, name string, f *restore.Flags) (c Container,
	err error) {
	ctx, cancel := context.WithTimeout(ctx, HostTimeout)
	defer cancel()
	found, err := engine.Inspect(ctx, name)
	if err == nil {
		c.Engine, err = engine.Locate(ctx)
	}
	if err == nil {
		c.Network, err = engine.Network(ctx, found)
	}
	if err != nil {
		return c, err
	}
	c.chooseURLs(ctx, f)
	obstacle := cmp.Or(c.Engine.RefuseElsewhere(), found.RefuseFleeting())
	if obstacle == nil && f.DataDir == "" {
		obstacle = explainDataDir(ctx, engine, found, f)
	}
	if obstacle != nil {
		c.Obstacle = obstacle.Error()
	}
	return c, nil
}

// explainDataDir returns why the data dir of a container has no path on this machine.
func explainDataDir(ctx context.Context, engine *docker.Engine, c docker.Container, f *restore.Flags) error {
	if !f.Complete {
		return fmt.Errorf("a script of container %s chooses the data dir: run init as root, while etcd runs", c.Name())
	}
	volumes, err := engine.Volumes(ctx, c)
	return cmp.Or(err, volumes.ExplainNoDataDir())
}

// chooseURLs finds the URLs of a container by those that its etcd advertises.
func (c *Container) chooseURLs(ctx context.Context, f *restore.Flags) {
	advertised, err := url.Parse(clientURLs(local.Server{Flags: f})[0])
	if err != nil {
		return
	}
	var needsDocker bool
	c.Endpoint, needsDocker = c.Network.Endpoint(*advertised, c.Engine)
	peer, _ := url.Parse(first(f.AdvertisePeer))
	hasOwnPeer := peer != nil && (isMachineAddress(ctx, peer.Hostname()) || c.isTranslated(peer))
	c.HasMachineAddress = c.Engine.Elsewhere == "" && (c.Network.IsHost || hasOwnPeer)
	host := advertised.Hostname()
	switch {
	case c.Engine.Host != "":
		c.ClientURL = c.Endpoint
	case c.Network.IsHost, isMachineAddress(ctx, host), advertised.Scheme == "https": // its certificate has that name
		c.ClientURL = advertised.String()
	case hasOwnPeer && !needsDocker: // the members on other machines can have the same names, ports and container
		endpoint, _ := url.Parse(c.Endpoint)
		c.ClientURL = "http://" + net.JoinHostPort(peer.Hostname(), endpoint.Port())
	case !needsDocker:
		c.ClientURL = c.Endpoint
	case net.ParseIP(host) == nil && !loopback.Host(host):
		c.ClientURL = advertised.String()
	default: // the address means this machine, or changes
		c.ClientURL = "http://" + net.JoinHostPort(c.Network.Container, advertised.Port())
	}
}

// isTranslated reports whether a URL has a published port and a foreign IP address, as that of a machine in a cloud.
func (c *Container) isTranslated(u *url.URL) bool {
	ip := net.ParseIP(u.Hostname())
	return ip.IsGlobalUnicast() && len(c.Network.IPs) > 0 && !slices.Contains(c.Network.IPs, u.Hostname()) &&
		slices.ContainsFunc(c.Network.Ports, func(p docker.Port) bool { return p.Outside == u.Port() })
}

// isMachineAddress reports whether other machines can reach this one by a name or an IP address.
func isMachineAddress(ctx context.Context, host string) bool {
	return slices.ContainsFunc(lookUp(ctx, host), func(ip string) bool {
		return !loopback.Host(ip) && loopback.IsOwnAddress(ip)
	})
}

// lookUp returns the addresses of a host, or nil.
func lookUp(ctx context.Context, host string) []string {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	found, _ := net.DefaultResolver.LookupHost(ctx, host) // a name of Docker's network has none
	return found
}

func (h machine) containerOf(s local.Server) Container { return h.containers[s.Service.Docker] }

// endpointOf returns what a person gives as --endpoints to choose a server.
func (h machine) endpointOf(s local.Server) string {
	return cmp.Or(h.containerOf(s).Endpoint, clientURLs(s)[0])
}

// endpointsOf returns the URLs at which a server is asked.
func (h machine) endpointsOf(s local.Server) []string {
	if c := h.containerOf(s); c.ClientURL != "" {
		return []string{c.ClientURL}
	}
	return clientURLs(s)
}

// findContainers returns the containers that endpoints lead to, and the endpoints with their client URLs. An address
// that stays the same becomes the container's client URL, because the person knows that it works.
func (h machine) findContainers(endpoints []string) (names, urls []string) {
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
func (h machine) around(names []string) machine {
	var named, others []local.Server
	for _, s := range h.servers {
		c := h.containerOf(s)
		sharesNetwork := func(name string) bool { return c.Network.Shares(h.containers[name].Network) }
		switch {
		case s.Service.Docker != "" && slices.Contains(names, s.Service.Docker):
			named = append(named, s)
		case !c.isInside() || slices.ContainsFunc(names, sharesNetwork):
			others = append(others, s)
		}
	}
	return machine{append(named, others...), h.containers}
}

// assign records which server a member is, and reports whether there is one.
func (h machine) assign(m *foundMember) bool {
	at := slices.IndexFunc(h.servers, m.isRunBy)
	if at >= 0 {
		h.assignTo(m, h.servers[at])
	}
	return at >= 0
}

func (h machine) assignTo(m *foundMember, s local.Server) {
	m.runBy(s)
	if m.container = h.containerOf(s); m.container.ClientURL != "" {
		m.ClientURLs = append([]string{m.container.ClientURL}, m.ClientURLs...)
	}
}

// unassigned returns the servers that are none of the members.
func (h machine) unassigned(members []foundMember) []local.Server {
	return slices.DeleteFunc(slices.Clone(h.servers), func(s local.Server) bool {
		return slices.ContainsFunc(members, func(m foundMember) bool {
			return m.service.Docker == s.Service.Docker && m.isRunBy(s)
		})
	})
}

// assignStopped finds the members whose containers are stopped, beside some containers of their cluster.
func (c *Cluster) assignStopped(ctx context.Context, names []string) error {
	if len(names) == 0 || !slices.ContainsFunc(c.members, func(m foundMember) bool { return m.flags == nil }) {
		return nil
	}
	here, err := thisMachine(ctx, local.Installed)
	for i := range c.members {
		if m := &c.members[i]; m.flags == nil {
			here.around(names).assign(m)
		}
	}
	return err
}

// noteMissingContainers keeps init from logging in at names that only a network of Docker has.
func (c *Cluster) noteMissingContainers() {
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

// withClientURLs returns the servers as if each container advertised its client URL, too.
func (h machine) withClientURLs() []local.Server {
	servers := slices.Clone(h.servers)
	for i, s := range servers {
		if c := h.containerOf(s); c.ClientURL != "" {
			flags := *s.Flags
			flags.AdvertiseClient, servers[i].Flags = append(clientURLs(s), c.ClientURL), &flags
		}
	}
	return servers
}

// asMembers returns containers as far as a connection to them needs a member.
func (h machine) asMembers(names []string) (members []config.Member) {
	for _, name := range names {
		members = append(members, config.Member{Name: name, Host: restore.HostLocal,
			ClientURL: config.URL(h.containers[name].ClientURL), Service: config.Service{Docker: name}})
	}
	return members
}

// refuseClosed returns an error if the etcd of a container cannot be reached from outside.
func (h machine) refuseClosed(names []string) error {
	for _, s := range h.servers {
		isOpen := func(u string) bool { return !loopback.URL(u) }
		if c := h.containerOf(s); slices.Contains(names, s.Service.Docker) && !c.Network.IsHost && s.Flags.Complete &&
			!slices.ContainsFunc(s.Flags.ListenClient, isOpen) {
			return ChoiceError(fmt.Sprintf("the etcd of container %s listens only inside it: give it "+
				"--listen-client-urls http://0.0.0.0:2379 and --advertise-client-urls", s.Service.Docker))
		}
	}
	return nil
}

// choosable returns the servers among which a person must choose. Of the containers of one cluster it keeps one that
// has data.
func (h machine) choosable() []local.Server {
	lacksData := func(s local.Server) int {
		if db := s.Flags.DataDir + "/member/snap/db"; s.Service.Docker == "" || disk.IsSameFile(db, db) {
			return 0
		}
		return 1
	}
	servers := slices.DeleteFunc(slices.Clone(h.servers), func(s local.Server) bool {
		return s.Service.Docker != "" && s.Flags.DataDir == ""
	})
	slices.SortStableFunc(servers, func(a, b local.Server) int { return lacksData(a) - lacksData(b) })
	var kept []local.Server
	for _, s := range servers {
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

// listsPeer reports whether the database in a data dir has a member with one of the peer URLs.
func listsPeer(dataDir string, peerURLs []string) bool {
	listed, _ := dbfile.ReadMembers(filepath.Join(dataDir, "member", "snap", "db")) // or none
	return slices.ContainsFunc(listed, func(m dbfile.ListedMember) bool { return shareElement(m.PeerURLs, peerURLs) })
}

// containerOfServer returns a list with the server's container, if it has one.
func containerOfServer(s local.Server) []string {
	if s.Service.Docker == "" {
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

// refuseDockerAddress returns an error if only Docker knows where an endpoint of a cluster is.
func refuseDockerAddress(ctx context.Context, cl *config.Cluster) error {
	for _, endpoint := range cl.Endpoints {
		u, err := url.Parse(string(endpoint))
		isContainer := func(m config.Member) bool { return m.ClientURL == endpoint && m.Service.Docker != "" }
		if err != nil || docker.Named(u.Host) == "" && !slices.ContainsFunc(cl.Members, isContainer) {
			continue
		}
		if len(lookUp(ctx, u.Hostname())) == 0 {
			return fmt.Errorf("it gets no access to Docker, which alone knows where %s is: publish that port on "+
				"127.0.0.1 and write it as client_url, or run serve in a container beside etcd", endpoint)
		}
	}
	return nil
}
