package etcd

import (
	"context"
	"errors"
	"hash/maphash"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/storage/catalog"
)

// Compare compares a backup with the running cluster. It only reads, from a follower if there is one.
func Compare(ctx context.Context, running cluster.Options, m catalog.Manifest) (drills.Comparison, error) {
	members, err := cluster.Dial(running)
	if err != nil {
		return drills.Comparison{}, err
	}
	defer members.Close()
	all, err := members.Status(ctx)
	if err != nil {
		return drills.Comparison{}, err
	}
	usable, rejected := cluster.Choose(all)
	if len(usable) == 0 {
		return drills.Comparison{}, &cluster.Unusable{Rejected: rejected}
	}
	running.Endpoints = []string{usable[0].Endpoint}
	etcd, err := dial(ctx, running, maphash.MakeSeed())
	if err != nil {
		return drills.Comparison{}, err
	}
	defer etcd.Close()
	c := drills.Comparison{Endpoint: usable[0].Endpoint, Hash: "not comparable"}
	if c.Keys, c.Revision, err = etcd.count(ctx); err != nil {
		return c, err
	}
	c.Behind = c.Revision - m.Revision
	h, err := members.HashKV(ctx, c.Endpoint, m.HashKV.Revision)
	switch {
	case errors.Is(err, cluster.ErrCompacted):
		c.Why = "the running cluster has compacted that revision"
	case errors.Is(err, cluster.ErrFutureRevision):
		c.Why = "the running cluster has not reached that revision: it has another history, or was restored from an " +
			"earlier backup"
	case errors.Is(err, cluster.ErrNeedsRoot):
		c.Why = "the configured user is not allowed to ask for the hash"
	case err != nil:
		return c, err
	default:
		equal, why := h.Compare(cluster.Hash(m.HashKV))
		c.Hash, c.Why = equal.String(), why
	}
	return c, nil
}
