package cluster

import (
	"cmp"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// given has what a Go program has opened itself.
type given struct {
	repo *repository.Repository
	etcd etcd.Options
}

// OpenRepository returns the cluster of a repository that a Go program has built, with the defaults of a [Source]. conn
// can be empty if etcd is not asked.
func (s *Session) OpenRepository(repo *repository.Repository, conn etcd.Options, spoolDir string) (*Cluster, error) {
	cfg, err := config.FromFlags(config.Flags{Stores: []string{"file:///"}, SpoolDir: spoolDir, AllowTmpfsSpool: true})
	if err != nil {
		return nil, err
	}

	cl := cfg.Clusters[config.DefaultCluster]
	cl.Name, cl.Path, cl.Stores = repo.Cluster(), cmp.Or(repo.Options().Path, repo.Cluster()), nil
	for _, endpoint := range conn.Endpoints {
		cl.Endpoints = append(cl.Endpoints, config.URL(endpoint))
	}
	return &Cluster{Session: s, Config: cfg, Settings: cl, urls: []string{}, given: &given{repo, conn}}, nil
}

// repositoryOptions is [Cluster.repositoryOptions]. A store of an unknown type counts as a bucket.
func (g *given) repositoryOptions(find repository.EncryptedFinder) repository.Options {
	o := g.repo.Options()
	o.FindEncrypted, o.Buckets = find, nil
	for _, s := range o.Stores {
		switch s.Store.(type) {
		case *file.Store, *memory.Store:
		default:
			o.Buckets = append(o.Buckets, s.Name)
		}
	}
	return o
}
