package wiring

import (
	"context"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/setup"
)

// This file opens the stores of flags that have a configuration, for config recover and for repair.

// NamesConnection reports whether a flag describes a running etcd.
func (f *SourceFlags) NamesConnection() bool {
	return len(f.Endpoints) > 0 || f.HasTLS() || f.Username != "" || f.user != "" || len(f.Recipients) > 0
}

// StoredCluster returns the cluster with a name in the stores of the flags, without keys or a connection to etcd. An
// empty name means their only cluster.
func (env *Env) StoredCluster(ctx context.Context, f *SourceFlags, name string) (*cluster.Cluster, error) {
	name, err := env.chooseName(ctx, f, name)
	if err != nil {
		return nil, err
	}

	return env.ClusterFromFlags(&SourceFlags{Stores: f.Stores, Path: f.Path, SpoolDir: f.SpoolDir,
		AllowTmpfsSpool: f.AllowTmpfsSpool}, name)
}

// RecoverRequest returns the request to recover a configuration into a file, with the login in etcdctl's variables.
func (env *Env) RecoverRequest(to string) setup.RecoverRequest {
	return setup.RecoverRequest{To: to, UsesFoundSpool: env.Flags.Changed("spool-dir"),
		ReadLogin: func() (string, string, error) { return ReadEtcdctlUser(env.App) }}
}
