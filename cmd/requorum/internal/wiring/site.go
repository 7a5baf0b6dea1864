package wiring

import (
	"cmp"
	"context"
	"net"
	"os"
	"strings"

	"github.com/requorum/requorum/repair"
)

// SiteOf returns the ways of a rebuild to the machines of the cluster. It opens no connection.
func SiteOf(t *Target) repair.Site {
	site := repair.Site{Connect: t.DialTo, PatroniNodes: t.patroniNodes(),
		DialEtcd:    repair.Dialer(t.Cluster.EtcdDialer(t.sshTunnel())),
		DialPatroni: repair.Dialer(t.Cluster.AgentDialer(t.sshTunnel()))}
	if site.DialPatroni == nil {
		site.DialPatroni = dialDirectly
	}
	return site
}

func dialDirectly(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// AnswersByDefault reports whether something listens where a command without --endpoints expects etcd.
func (f *SourceFlags) AnswersByDefault(ctx context.Context) bool {
	endpoint, _, _ := strings.Cut(cmp.Or(os.Getenv("ETCDCTL_ENDPOINTS"), defaultEndpoint), ",")
	if !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	return repair.Dialer(dialDirectly).Answers(ctx, endpoint)
}
