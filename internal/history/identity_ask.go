package history

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/storage/catalog"
)

// lookupTimeout bounds the look-up of one host name.
const lookupTimeout = 2 * time.Second

// A ConfiguredCluster is what is configured of a cluster's members.
type ConfiguredCluster struct {
	Members []Member
	// ClientURLs are where the members can be asked themselves. A URL that may lead elsewhere, such as one on loopback,
	// is left out.
	ClientURLs []string
	// Connect returns a client of these endpoints, or with nil of the configured endpoints.
	Connect func(endpoints []string) (*etcd.Client, error)
}

// GatherEvidence returns what there is to compare with the cluster that answers at the endpoints. It asks the members
// themselves only if that cluster has none of their peer URLs.
func GatherEvidence(ctx context.Context, endpoints Cluster, c ConfiguredCluster) ClusterEvidence {
	e := ClusterEvidence{Endpoints: endpoints, Configured: c.Members, Resolve: SystemResolver(ctx)}
	if len(c.ClientURLs) == 0 || e.Resolve.Match(endpoints, e.configured()) == SameAddresses {
		return e
	}
	client, err := c.Connect(c.ClientURLs)
	if err != nil {
		return e
	}
	defer func() { _ = client.Close() }() // nothing was written through it
	e.Members = AskClusters(ctx, "at the members", client)
	return e
}

// AskClusters returns the clusters that answer at a client's endpoints, each once.
func AskClusters(ctx context.Context, where string, c *etcd.Client) (found []Cluster) {
	for _, m := range c.Memberships(ctx) {
		one := LiveCluster(where, m.ClusterID, m.Members)
		if !slices.ContainsFunc(found, func(c Cluster) bool { return c.ID == one.ID }) {
			found = append(found, one)
		}
	}
	return found
}

// LiveCluster returns a cluster as its members describe it.
func LiveCluster(where string, clusterID uint64, members []etcd.Member) Cluster {
	c := Cluster{Where: where, ID: knownID(clusterID)}
	for _, m := range members {
		c.Members = append(c.Members, Member{ID: knownID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs})
	}
	return c
}

// ClusterOfBackup returns the cluster that a backup was taken from, as far as its manifest names it.
func ClusterOfBackup(m catalog.Manifest) Cluster {
	c := Cluster{Where: "in backup " + m.ID, Backup: m.ID, ID: m.ClusterID}
	for _, one := range m.Members {
		c.Members = append(c.Members, Member{ID: one.ID, Name: one.Name, PeerURLs: one.PeerURLs})
	}
	return c
}

// CurrentCluster returns the cluster that the newest good backup of the current line was taken from; nothing if it is
// unknown.
func (h *History) CurrentCluster(ctx context.Context) []Cluster {
	current, _ := h.Current()
	return h.clusterOfLine(ctx, current.Line)
}

// clusterOfLine is [History.CurrentCluster] for any line.
func (h *History) clusterOfLine(ctx context.Context, line string) []Cluster {
	newest, ok := catalog.NewestOfLine(h.Snaps, line)
	if !ok {
		return nil
	}
	m, err := h.Manifest(ctx, newest)
	if err != nil {
		return nil
	}
	return []Cluster{ClusterOfBackup(m)}
}

// SystemResolver returns a [Resolver] that asks the system, for each name once.
func SystemResolver(ctx context.Context) Resolver {
	known := map[string][]string{}
	return func(host string) []string {
		if found, asked := known[host]; asked {
			return found
		}
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		known[host], _ = net.DefaultResolver.LookupHost(ctx, host) // what cannot be resolved is unknown
		return known[host]
	}
}

// knownID returns an id in the form of manifests; "" for 0, which a proxy may report.
func knownID(id uint64) string {
	if id == 0 {
		return ""
	}
	return etcd.HexID(id)
}

// Relate compares the running cluster with its backups. If statuses is nil, it asks the members first.
func (c ConfiguredCluster) Relate(ctx context.Context, h *History, statuses []etcd.MemberStatus) Continuity {
	client, err := c.Connect(nil)
	if err != nil {
		return Continuity{}
	}
	defer client.Close()
	if statuses == nil {
		statuses, _ = client.Status(ctx) // the error is that of ctx
	}
	return h.RelateRunning(ctx, Running{Client: client, Statuses: statuses}, time.Now())
}
