package wiring

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/setup"
	"github.com/requorum/requorum/storage/catalog"
)

// This file reads a configuration from the stores of flags, for config recover and for repair.

// RecoveredFile returns the file that a recovered configuration gets unless a person names one.
func RecoveredFile() string {
	if named := os.Getenv(config.FileVariable); named != "" {
		return named
	}
	if service := setup.DefaultFile(); setup.ServiceFor(service) != nil {
		return service
	}
	return "requorum.yaml"
}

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
	if name == "" && f.Path == "" {
		var err error
		if name, err = env.adoptOnlyCluster(ctx, f); err != nil {
			return nil, err
		}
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

// RecoverConfig returns the newest configuration in the stores of a cluster by flags, adapted to the file to. It writes
// nothing, and uses nothing that the configuration names.
func RecoverConfig(ctx context.Context, t *Target, to string) (setup.Recovered, error) {
	repo, err := t.Repository(ctx)
	if err != nil {
		return setup.Recovered{}, err
	}
	m, err := setup.NewestConfigured(ctx, repo, func(err error) {
		t.PrintNote("warning: %v; the backup before it is read", err)
	})
	if err != nil {
		return setup.Recovered{}, t.AddOtherClusters(ctx, err)
	}

	ids, err := t.Identities()
	if err != nil {
		return setup.Recovered{}, err
	}
	username, password, err := ReadEtcdctlUser(t.App)
	if err != nil {
		return setup.Recovered{}, err
	}

	return setup.Recovery{
		Found: t.Config, Cluster: t.Settings, Repository: repo, Identities: ids, IdentityFile: t.IdentityFile, To: to,
		Username: username, Password: password, UsesFoundSpool: t.Flags.Changed("spool-dir"),
		FindPoint: func(ctx context.Context, r history.Request) (*history.Finder, history.Point, error) {
			return t.FindPointIn(ctx, repo, r)
		},
		Note: t.PrintNote,
	}.Recover(ctx, m)
}

// WarnOfOutdatedKey warns of newer backups that no given signer has signed. They are no error, because anyone who can
// write to the store can put them there. to is the recovered configuration, or - if none is written.
func WarnOfOutdatedKey(a *cli.App, unsigned []catalog.Snapshot, to string) {
	if len(unsigned) == 0 {
		return
	}
	a.PrintNote("warning: your key file may be outdated: the store has %s with no valid signature, such as %s. FIRST "+
		"look for a newer copy of the file. If you find one, %s this command with it. Otherwise an intruder may have "+
		"written to the store", catalog.Count(len(unsigned), "newer backup"), unsigned[0].ID, describeRestart(to))
}

// WarnOfUnusedKey warns if the flags name a signer that the cluster in the recovered configuration lacks.
func (f *SourceFlags) WarnOfUnusedKey(a *cli.App, cl *config.Cluster, recovered string) {
	var identity *archive.IdentityFile
	if f.IdentityFile != "" {
		identity, _ = archive.ReadIdentityFile(f.IdentityFile) // the configuration has its own
	}

	signers, _ := config.ReadSigners(f.Signers, identity)
	isUnknown := func(s config.Signer) bool { return !slices.Contains(cl.Signers, s) }
	if slices.ContainsFunc(signers, isUnknown) {
		a.PrintNote("warning: the given key names a further signer, and is not used, because %s was recovered with "+
			"another one. To use it, %s this command", recovered, describeRestart(recovered))
	}
}

// describeRestart returns the words before "this command" for a new recovery into the file to.
func describeRestart(to string) string {
	switch {
	case to == "-":
		return "repeat"
	case setup.ServiceFor(to) != nil:
		return "move all files out of " + filepath.Dir(to) + ", and repeat"
	}
	return "remove " + to + ", and repeat"
}
