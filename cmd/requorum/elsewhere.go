package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/restore"
)

// elsewhere returns the cluster that --as names. Its data comes from the backups or members of t. Without --as, it
// returns t.
func (t *target) elsewhere(ctx context.Context, f *restoreFlags) (*target, error) {
	if f.as == "" {
		if f.members != "" {
			return nil, usage("--members is for a cluster built elsewhere: name it with --as")
		}
		return t, nil
	}
	to, err := t.cfg.Elsewhere(t.cluster, f.as, f.members, os.LookupEnv)
	if err != nil {
		return nil, usage("%v", err)
	}
	repo, err := t.repository(ctx)
	if err != nil {
		return nil, err
	}
	f.elsewhere = &restore.Elsewhere{Cluster: t.cluster.Name, Repository: repo, Flags: []string{"--as", f.as},
		Connect: func() (*cluster.Client, error) { return t.dial() }, Members: t.memberHosts}
	if name, ok := strings.CutPrefix(f.from, "survivor:"); ok && name != "" {
		if err := t.refuseUnknownMember("--from "+f.from, name); err != nil {
			return nil, err
		}
	}
	if f.members != "" {
		file := f.members
		if abs, err := filepath.Abs(file); err == nil {
			file = abs
		}
		f.elsewhere.Flags = append(f.elsewhere.Flags, "--members", file)
	}
	other := (&target{Env: t.Env, cfg: t.cfg, cluster: to, stores: t.stores}).withPods()
	return other, other.noPods
}
