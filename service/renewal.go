package service

import (
	"context"
	"maps"
	"time"

	"github.com/requorum/requorum/config"
)

// renewalInterval is the time between two reads of the secrets and authorities.
const renewalInterval = time.Second

// A renewal notices new contents in the files of the configuration in use.
type renewal struct {
	cfg           *config.Config
	applied, seen map[string]string // hashes by cluster
}

func newRenewal(cfg *config.Config) *renewal {
	r := &renewal{cfg: cfg}
	r.applied = r.read()
	return r
}

func (r *renewal) read() map[string]string {
	hashes := map[string]string{}
	for name, cl := range r.cfg.Clusters {
		hashes[name] = r.cfg.FilesHash(cl)
	}
	return hashes
}

// isDue reports once that files have changed, when two calls in a row have seen the same. So a file that is half
// written is not used.
func (r *renewal) isDue() bool {
	before := r.seen
	if r.seen = r.read(); !maps.Equal(r.seen, before) || maps.Equal(r.seen, r.applied) {
		return false
	}
	r.applied = r.seen
	return true
}

// renew connects anew to the clusters and stores whose files have changed. It does not read the configuration again,
// which a person may be editing.
func (s *server) renew(ctx context.Context) {
	if !s.renewal.isDue() {
		return
	}
	clusters, err := s.clusters(ctx, s.renewal.cfg)
	if err != nil {
		s.Log.Warn("a changed secret or certificate cannot be used, so the one before stays", "error", err)
		return
	}
	s.service.Apply(clusters)
	s.Log.Info("renewed secrets and certificates are in use")
}
