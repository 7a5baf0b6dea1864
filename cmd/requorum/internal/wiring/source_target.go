package wiring

import (
	"cmp"
	"context"
	"strings"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/storage"
)

// This file decides whether flags or a configuration describe the cluster of a call.

// TargetOr returns the cluster of the flags if they describe one, else that of the configuration, where flags replace
// the identity and the spool directory. The flags have priority over a configuration that was found in a usual place.
// They are an error together with -c.
//
// An empty name means the only cluster of the configuration or, unless f.IsWriter is set, of the stores.
func (env *Env) TargetOr(f *SourceFlags, name string) (*Target, error) {
	if !f.Given() || f.Redirects() {
		return env.configuredTarget(f, name)
	}
	if err := env.refuseBoth(); err != nil {
		return nil, err
	}

	ctx := env.Context()
	if name == "" && f.Path == "" && !f.IsWriter {
		var err error
		if name, err = env.adoptOnlyCluster(ctx, f); err != nil {
			return nil, err
		}
	}

	user := f.user
	t, err := env.ClusterFromFlags(f, name)
	if err != nil {
		return nil, err
	}
	if user != "" { // splitUser has emptied the flag, which suggested commands repeat
		f.user, f.Username = f.Username, ""
	}
	env.UseFlags(t.Cluster.Name)
	env.Sweep(ctx, t.Spool().Dir)
	return t, nil
}

// refuseBoth returns an error if a call with --store also names a configuration.
func (env *Env) refuseBoth() error {
	if env.ConfigFile != "" {
		return cli.Usage("either -c %s or --store: one of them describes the cluster", env.ConfigFile)
	}
	return nil
}

// configuredTarget returns a cluster of the configuration, with the flags that replace some of its settings.
func (env *Env) configuredTarget(f *SourceFlags, name string) (*Target, error) {
	if err := f.RefuseWithoutStore(); err != nil {
		return nil, err
	}
	t, err := env.Target(name)
	if err != nil {
		return nil, err
	}
	if f.Redirects() {
		err = redirect(t, f)
	}
	return t, cmp.Or(err, f.Override(t))
}

// redirect replaces the endpoints of a configured cluster, and keeps its TLS and its login.
func redirect(t *Target, f *SourceFlags) error {
	if err := f.CompleteURLs(); err != nil {
		return err
	}
	t.Cluster.Endpoints = make([]setting.URL, len(f.Endpoints))
	for i, endpoint := range f.Endpoints {
		if err := t.Cluster.Endpoints[i].UnmarshalText([]byte(endpoint)); err != nil {
			return cli.Usage("--endpoints: %v", err)
		}
	}
	return nil
}

// RefuseWithoutStore returns an error for a flag that has no meaning beside a configuration.
func (f *SourceFlags) RefuseWithoutStore() error {
	flag := f.flagWithoutStore()
	if flag == "" {
		return nil
	}

	if key := config.KeyOfFlag(flag); key != "" {
		return cli.Usage("%s needs --store; if you have a configuration file, set %s there instead", flag, key)
	}
	return cli.Usage("%s needs --store; if you have a configuration file, set it there instead", flag)
}

// Override applies the flags for the identity, the signers, the spool and plain text to a cluster of a configuration.
func (f *SourceFlags) Override(t *Target) error {
	if f.identity != "" {
		t.Cluster.IdentityFile = config.File(f.identity)
	}
	if f.spoolDir != "" {
		t.Config.SpoolDir = config.Path(f.spoolDir)
	}
	t.Cluster.Unencrypted = t.Cluster.Unencrypted || f.Unencrypted
	t.Config.AllowTmpfsSpool = t.Config.AllowTmpfsSpool || f.tmpfs
	return t.addSigners(f.signers, "")
}

// ClusterFromFlags returns the cluster that the flags describe. An empty name means default.
func (env *Env) ClusterFromFlags(f *SourceFlags, name string) (*Target, error) {
	if err := env.ReadEtcdctl(f, name); err != nil {
		return nil, err
	}
	if err := f.CompleteURLs(); err != nil {
		return nil, err
	}

	mayMeanIdentity := f.Key != "" && f.Cert == "" && env.Flags.Lookup("identity-file") != nil
	if mayMeanIdentity {
		return nil, cli.Usage("--%s is the private key of --cert, which is missing; the key that decrypts backups is "+
			"--identity-file", f.keyFlag)
	}

	// The etcd of this machine must not take the place of a cluster that a configuration names.
	flags := f.ConfigFlags(name)
	lacksEndpoints := f.connects() && !f.NeedsNoEtcd && len(f.Endpoints) == 0
	isDefault := lacksEndpoints && env.ReadableConfig().Clusters[name] == nil
	switch {
	case isDefault && f.hasTLS():
		flags.Endpoints = []string{"https://" + defaultEndpoint}
	case isDefault:
		flags.Endpoints = []string{"http://" + defaultEndpoint}
	}

	cfg, err := config.FromFlags(flags)
	if err != nil {
		return nil, err
	}
	t, err := env.TargetIn(cfg, name)
	if err != nil {
		return nil, err
	}
	t.urls, t.HasDefaultEndpoint = f.Stores, isDefault
	return t, t.addSigners(f.signers, t.Cluster.IdentityFile)
}

// Targets returns the named cluster, or all of the configuration or of the stores.
func (env *Env) Targets(from *SourceFlags, args []string) ([]*Target, error) {
	if len(args) == 1 || from.Path != "" {
		t, err := env.TargetOr(from, strings.Join(args, ""))
		return []*Target{t}, err
	}
	if from.Given() {
		return env.storedTargets(env.Context(), from)
	}
	if err := from.RefuseWithoutStore(); err != nil {
		return nil, err
	}

	cfg, err := env.Load()
	if err != nil {
		return nil, err
	}
	var all []*Target
	stores := make(map[string]storage.Store)
	for _, cl := range cfg.Sorted() {
		all = append(all, &Target{Env: env, Config: cfg, Cluster: cl, Stores: stores})
	}
	return all, nil
}

// IsByFlags reports whether flags describe the cluster, and not a configuration file.
func (t *Target) IsByFlags() bool { return t.urls != nil }

// DetectCapture switches capture on for a cluster by flags, if captured changes reach its newest backup or follow it.
// The stores are the only evidence, because only serve has a flag for it.
func DetectCapture(ctx context.Context, t *Target) {
	if !t.IsByFlags() {
		return
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return // the command reports stores that fail
	}
	h := history.Load(ctx, repo)
	newest, ok := h.Latest()
	if !ok {
		return
	}

	m, err := repo.Manifest(ctx, newest)
	if err != nil || len(m.Config) > 0 { // a configuration can have any interval
		return
	}

	if h.StoredChanges(ctx, newest.Revision-1).End(newest.Line, h.Snaps).Last >= newest.Revision {
		t.Cluster.Capture = config.DefaultCapture
	}
}
