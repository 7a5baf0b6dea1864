package setup

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/restore/local"
)

// This file inspects the etcd of a distribution that restores by itself. It needs no login on other machines.

// findDistribution returns the distribution whose etcd the flags mean, or nil. Without endpoints and a data dir, it
// comes before other servers, because these are usually in its pods.
func (h hostServers) findDistribution(f config.Flags, dataDir string) *kube.DistributionServer {
	isManaged := func(s local.Server) bool { return kube.DistributionOf(s.Flags.DataDir) != "" }
	if at := slices.IndexFunc(h.servers, isManaged); at >= 0 && dataDir == "" {
		dataDir = h.servers[at].Flags.DataDir
	}
	d := kube.FindDistribution(absolute(dataDir))
	if d == nil || len(f.Endpoints) == 0 {
		return d
	}
	u, err := url.Parse(f.Endpoints[0])
	if err != nil || u.Scheme != "https" || u.Port() != "2379" || f.StatefulSet != nil ||
		!network.IsLoopbackURL(f.Endpoints[0]) && !isThisMachine(f.Endpoints[0]) {
		return nil
	}
	return d
}

func inspectDistribution(ctx context.Context, f config.Flags, d *kube.DistributionServer, o inspectOptions,
) (*FoundCluster, error) {
	if d.UsesSQLite {
		return nil, ChoiceError(fmt.Sprintf("%s keeps its data in SQLite here, and requorum backs up only etcd: "+
			"--cluster-init moves it to etcd; for another etcd, give --endpoints", d.Distribution))
	}
	isNamed := len(f.Endpoints) > 0
	if !isNamed {
		f.Endpoints = []string{kube.DistributionEndpoint}
	}
	if f.TLS.CA == "" && f.TLS.Cert == "" {
		f.TLS.CA, f.TLS.Cert, f.TLS.Key = config.File(d.CA), config.File(d.Cert), config.File(d.Key)
	}
	c, _, err := connect(ctx, f, hostServers{}, nil, o)
	if err != nil {
		return nil, fmt.Errorf("ask the etcd of %s (--endpoints names another one): %w", d.Distribution, err)
	}
	c.distribution = d
	if !isNamed && len(c.unreached) == 0 && len(c.members[0].ClientURLs) > 0 { // else one member has two endpoints
		c.reached.Endpoints = c.members[0].ClientURLs[:1]
	}
	return c, nil
}

// noteRemoteDistribution finds a distribution by the data dirs that the hosts have shown.
func (c *FoundCluster) noteRemoteDistribution() {
	for _, m := range c.members {
		if m.flags != nil && kube.DistributionOf(m.flags.DataDir) != "" {
			c.distribution = &kube.DistributionServer{Distribution: kube.DistributionOf(m.flags.DataDir)}
		}
	}
}

// Distribution returns the distribution that restores the cluster, or "".
func (c *FoundCluster) Distribution() kube.Distribution {
	if c.distribution == nil {
		return ""
	}
	return c.distribution.Distribution
}
