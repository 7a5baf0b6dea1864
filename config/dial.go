package config

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"syscall"
	"time"

	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/restore/ssh"
)

// A Dialer connects to host:port.
type Dialer func(ctx context.Context, addr string) (net.Conn, error)

// EtcdDialer returns the dialer for etcd. It connects directly or, if a member is behind jump hosts, from the member's
// own machine. It asks Docker for the present address of a container.
func (c *Cluster) EtcdDialer(through *ssh.Tunnel) Dialer {
	if c.StatefulSet != nil {
		return c.StatefulSet.Open().Dial
	}
	engine := docker.Local()
	return func(ctx context.Context, addr string) (net.Conn, error) {
		for _, m := range c.Members {
			switch u, err := url.Parse(string(m.ClientURL)); {
			case err != nil || u.Host != addr:
			case m.ServiceProperties().HasDockerNetwork && m.Host.Local():
				return engine.Dial(ctx, m.Service.Docker, addr)
			case m.ServiceProperties().HasDockerNetwork:
				return m.dialRemoteContainer(ctx, through, u)
			case !m.Host.Local():
				return through.Dial(ctx, addr, string(m.Host))
			}
		}
		if name := docker.Named(addr); name != "" {
			return engine.Dial(ctx, name, addr)
		}
		return through.Dial(ctx, addr)
	}
}

// PlainRemoteMember returns the member on another machine that serves http at host:port.
func (c *Cluster) PlainRemoteMember(addr string) (_ Member, isFound bool) {
	for _, m := range c.Members {
		if u, err := url.Parse(string(m.ClientURL)); err == nil && u.Host == addr && u.Scheme == "http" {
			return m, !m.Host.Local()
		}
	}
	return Member{}, false
}

// DialOverSSH connects to host:port of a member from the member's own machine.
func (m Member) DialOverSSH(ctx context.Context, through *ssh.Tunnel, addr string) (net.Conn, error) {
	if m.ServiceProperties().HasDockerNetwork {
		addr = docker.Target(m.Service.Docker, addr)
	}
	return through.DialOver(ctx, addr, string(m.Host))
}

// directTimeout is how long the address of a container on another machine is tried before its host is asked.
const directTimeout = 2 * time.Second

// dialRemoteContainer connects to the client URL of a member in a container on another machine. It logs in there only
// if the URL leads nowhere from here, because a service has no login.
func (m Member) dialRemoteContainer(ctx context.Context, through *ssh.Tunnel, u *url.URL) (net.Conn, error) {
	isUnspecified := net.ParseIP(u.Hostname()).IsUnspecified()
	if !network.IsLoopbackHost(u.Hostname()) && !isUnspecified && docker.Named(u.Host) == "" {
		direct, cancel := context.WithTimeout(ctx, directTimeout)
		conn, err := through.Dial(direct, u.Host, string(m.Host))
		cancel()
		if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			return conn, err
		}
	}
	return m.DialOverSSH(ctx, through, u.Host)
}

// AgentDialer returns the dialer for agents if members are behind jump hosts, or else nil. It connects from the machine
// that the agent shares with a member, or from the machine of any member.
func (c *Cluster) AgentDialer(through *ssh.Tunnel) Dialer {
	var hosts []string
	shared := map[string][]string{} // by the names of machines
	for _, m := range c.Members {
		host := string(m.Host)
		if m.Host.Local() || m.ServiceProperties().SharesOnlyVolume || !through.Leads(host) {
			continue
		}
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
		for _, raw := range []string{string(m.ClientURL), string(m.PeerURL), host} {
			if u, err := url.Parse(raw); err == nil && !slices.Contains(shared[u.Hostname()], host) {
				shared[u.Hostname()] = append(shared[u.Hostname()], host)
			}
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		name, _, err := net.SplitHostPort(addr)
		if own := shared[name]; err == nil && len(own) > 0 {
			return through.Dial(ctx, addr, own...)
		}
		return through.Dial(ctx, addr, hosts...)
	}
}

// PodDialer returns the dialer for pods of Kubernetes, which usually only its nodes can reach. It is nil if this
// machine has a member.
func (c *Cluster) PodDialer(through *ssh.Tunnel) Dialer {
	var hosts []string
	for _, m := range c.Members {
		if m.Host.Local() || m.ServiceProperties().SharesOnlyVolume {
			return nil
		}
		hosts = append(hosts, string(m.Host))
	}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		return through.DialInside(ctx, addr, hosts...)
	}
}
