package setup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/restore/hostapi"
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
	// Obstacle is why a restore cannot rebuild it, for the operator, or "".
	Obstacle string
}

// isInside reports whether the URLs of a server have a meaning only in a network of Docker. Then they can be the same
// for several clusters on one machine.
func (c Container) isInside() bool { return c.Network.Container != "" && !c.HasMachineAddress }

// Containers describes the containers with etcd on this machine, by name.
func Containers(ctx context.Context) (map[string]Container, error) {
	m, err := findLocalServers(ctx, local.Installed)
	return m.containers, err
}

// isContainer reports whether the service of a server is a container of Docker.
func isContainer(s local.Server) bool { return s.Service.Kind() == hostapi.ServiceDocker }

// describeContainers returns the containers of the servers that have one, by name.
func describeContainers(ctx context.Context, servers []local.Server) (map[string]Container, error) {
	described, flags := map[string]Container{}, map[string]*hostapi.Flags{}
	for _, s := range servers {
		if isContainer(s) {
			flags[s.Service.Docker] = s.Flags
		}
	}
	if len(flags) == 0 {
		return described, nil
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.HostTimeout*time.Duration(len(flags)))
	defer cancel()
	engine := docker.Local()
	found, err := engine.InspectAll(ctx, slices.Sorted(maps.Keys(flags)))
	if err != nil {
		return nil, err
	}
	for _, c := range found {
		if described[c.Name()], err = describeContainer(ctx, engine, c, flags[c.Name()]); err != nil {
			return nil, err
		}
	}
	return described, nil
}

func describeContainer(ctx context.Context, engine *docker.Engine, found docker.Container, f *hostapi.Flags) (
	c Container, err error) {
	c.Engine, err = engine.Locate(ctx)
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
func explainDataDir(ctx context.Context, engine *docker.Engine, c docker.Container, f *hostapi.Flags) error {
	if !f.Complete {
		return fmt.Errorf("a script of container %s chooses the data dir: run init as root, while etcd runs", c.Name())
	}
	volumes, err := engine.Volumes(ctx, c)
	return cmp.Or(err, volumes.ExplainNoDataDir())
}

// chooseURLs finds the URLs of a container by those that its etcd advertises.
func (c *Container) chooseURLs(ctx context.Context, f *hostapi.Flags) {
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
	case net.ParseIP(host) == nil && !network.IsLoopbackHost(host):
		c.ClientURL = advertised.String()
	default: // the address means this machine, or changes
		c.ClientURL = "http://" + net.JoinHostPort(c.Network.Container, advertised.Port())
	}
}

// isTranslated reports whether a URL has a published port and a foreign IP address, as a machine in a cloud has.
func (c *Container) isTranslated(u *url.URL) bool {
	ip := net.ParseIP(u.Hostname())
	return ip.IsGlobalUnicast() && len(c.Network.IPs) > 0 && !slices.Contains(c.Network.IPs, u.Hostname()) &&
		slices.ContainsFunc(c.Network.Ports, func(p docker.Port) bool { return p.Outside == u.Port() })
}

// isMachineAddress reports whether other machines can reach this one by a name or an IP address.
func isMachineAddress(ctx context.Context, host string) bool {
	return slices.ContainsFunc(lookUp(ctx, host), func(ip string) bool {
		return !network.IsLoopbackHost(ip) && network.IsOwnAddress(ip)
	})
}

// lookUp returns the addresses of a host, or nil.
func lookUp(ctx context.Context, host string) []string {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	found, _ := net.DefaultResolver.LookupHost(ctx, host) // a name of Docker's network has none
	return found
}

// refuseDockerAddress returns an error if only the Docker engine of another machine knows where an endpoint is.
func refuseDockerAddress(ctx context.Context, cl *config.Cluster) error {
	for _, m := range cl.Members {
		u, err := url.Parse(string(m.ClientURL))
		isInRemoteDocker := m.ServiceProperties().HasDockerNetwork && !m.Host.Local()
		if err != nil || !isInRemoteDocker || !slices.Contains(cl.Endpoints, m.ClientURL) {
			continue
		}
		if len(lookUp(ctx, u.Hostname())) == 0 {
			return fmt.Errorf("it gets no login on %s, whose Docker alone knows where %s is: publish that port and "+
				"write it as client_url, or run init on that machine", m.Host, m.ClientURL)
		}
	}
	return nil
}
