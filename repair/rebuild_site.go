package repair

import (
	"context"
	"net"

	"github.com/requorum/requorum/cluster"
)

// SiteOf returns the ways of a rebuild to the machines of the cluster. It opens no connection.
func SiteOf(c *cluster.Cluster) Site {
	site := Site{Connect: c.DialTo, PatroniNodes: c.PatroniNodes(),
		DialEtcd:    Dialer(c.Settings.EtcdDialer(c.Tunnel())),
		DialPatroni: Dialer(c.Settings.AgentDialer(c.Tunnel()))}
	if site.DialPatroni == nil {
		site.DialPatroni = DialDirectly
	}
	return site
}

// DialDirectly is a [Dialer] without a tunnel.
func DialDirectly(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}
