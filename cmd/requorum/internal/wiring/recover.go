package wiring

import (
	"context"
	"path/filepath"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/setup"
)

// This file opens the stores of flags that have a configuration, for config recover and for repair.

// NamesConnection reports whether a flag describes a running etcd.
func (f *SourceFlags) NamesConnection() bool {
	return len(f.Endpoints) > 0 || f.HasTLS() || f.Username != "" || f.user != "" || len(f.Recipients) > 0
}

// HasIdentity reports whether a flag names a key that decrypts.
func (f *SourceFlags) HasIdentity() bool { return f.IdentityFile != "" }

// HasKey reports whether a flag names a key that decrypts backups, or checks their signatures.
func (f *SourceFlags) HasKey() bool { return f.HasIdentity() || len(f.Signers) > 0 }

// StoredCluster returns the cluster with a name in the stores of the flags, without keys or a connection to etcd. An
// empty name means their only cluster.
func (env *Env) StoredCluster(ctx context.Context, f *SourceFlags, name string) (*Target, error) {
	name, err := env.chooseName(ctx, f, name)
	if err != nil {
		return nil, err
	}

	return env.ClusterFromFlags(&SourceFlags{Stores: f.Stores, Path: f.Path, SpoolDir: f.SpoolDir,
		AllowTmpfsSpool: f.AllowTmpfsSpool}, name)
}

// UseKeys gives a result of [Env.StoredCluster] the keys of the flags.
func (f *SourceFlags) UseKeys(t *Target) error {
	if f.IdentityFile != "" {
		path, err := filepath.Abs(f.IdentityFile)
		if err != nil {
			return err
		}
		t.Settings.IdentityFile = config.File(path)
	}
	return t.AddSigners(f.Signers, t.Settings.IdentityFile)
}

// RecoverRequest returns the request to recover a configuration into a file, with the login in etcdctl's variables.
func (env *Env) RecoverRequest(to string) setup.RecoverRequest {
	return setup.RecoverRequest{To: to, UsesFoundSpool: env.Flags.Changed("spool-dir"),
		ReadLogin: func() (string, string, error) { return ReadEtcdctlUser(env.App) }}
}
