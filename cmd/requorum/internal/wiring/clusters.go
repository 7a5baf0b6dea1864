package wiring

import (
	"cmp"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
)

// This file decides whether flags or a configuration describe the cluster of a call.

// Cluster returns the cluster of the flags if they describe one, else that of the configuration, where flags replace
// the identity and the spool directory. The flags have priority over a configuration that was found in a usual place.
// They are an error together with -c.
//
// An empty name means the only cluster of the configuration or, as f.Role decides, of the stores.
func (env *Env) Cluster(f *SourceFlags, name string) (*cluster.Cluster, error) {
	if !f.Given() || f.Redirects() {
		return env.configuredCluster(f, name)
	}
	if err := env.refuseBoth(); err != nil {
		return nil, err
	}

	ctx := env.Context()
	name, err := env.chooseName(ctx, f, name)
	if err != nil {
		return nil, err
	}

	user := f.user
	c, err := env.ClusterFromFlags(f, name)
	if err != nil {
		return nil, err
	}
	if user != "" && f.connects { // splitUser has emptied the flag, which suggested commands repeat
		f.user, f.Username = f.Username, ""
	}
	env.UseFlags(c.Settings.Name)
	env.Sweep(ctx, c.Spool().Dir)
	return c, nil
}

// refuseBoth returns an error if a call with --store also names a configuration.
func (env *Env) refuseBoth() error {
	if env.ConfigFile != "" {
		return message.Usage("either -c %s or --store: one of them describes the cluster", env.ConfigFile)
	}
	return nil
}

// configuredCluster returns a cluster of the configuration, with the flags that replace some of its settings.
func (env *Env) configuredCluster(f *SourceFlags, name string) (*cluster.Cluster, error) {
	if err := f.RefuseWithoutStore(); err != nil {
		return nil, err
	}
	c, err := env.Configured(name)
	if err != nil {
		return nil, err
	}
	if f.Redirects() {
		err = redirect(c, f)
	}
	return c, cmp.Or(err, f.Override(c))
}

// redirect replaces the endpoints of a configured cluster, and keeps its TLS and its login.
func redirect(c *cluster.Cluster, f *SourceFlags) error {
	if err := f.CompleteURLs(); err != nil {
		return err
	}
	c.Settings.Endpoints = make([]setting.URL, len(f.Endpoints))
	for i, endpoint := range f.Endpoints {
		if err := c.Settings.Endpoints[i].UnmarshalText([]byte(endpoint)); err != nil {
			return message.Usage("--endpoints: %v", err)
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
		return message.Usage("%s needs --store; if you have a configuration file, set %s there instead", flag, key)
	}
	return message.Usage("%s needs --store; if you have a configuration file, set it there instead", flag)
}

// ClusterFromFlags returns the cluster that the flags describe. An empty name means default.
func (env *Env) ClusterFromFlags(f *SourceFlags, name string) (*cluster.Cluster, error) {
	if err := env.ReadEtcdctl(f, name); err != nil {
		return nil, err
	}
	mayMeanIdentity := f.Key != "" && f.Cert == "" && env.Flags.Lookup("identity-file") != nil
	if mayMeanIdentity {
		return nil, message.Usage("--%s is the private key of --cert, which is missing; the key that decrypts backups is "+
			"--identity-file", f.keyFlag)
	}

	if !f.connects && len(f.Stores) > 0 {
		f = f.withoutEtcd()
	}
	if err := f.CompleteURLs(); err != nil {
		return nil, err
	}
	f.MayUseLocalEtcd = f.connects && !f.NeedsNoEtcd
	return env.OpenSource(f.Source, name)
}

// Clusters returns the named cluster, or all of the configuration or of the stores.
func (env *Env) Clusters(from *SourceFlags, args []string) ([]*cluster.Cluster, error) {
	if len(args) == 1 || from.Path != "" {
		c, err := env.Cluster(from, strings.Join(args, ""))
		return []*cluster.Cluster{c}, err
	}
	if from.Given() {
		return env.storedClusters(env.Context(), from)
	}
	if err := from.RefuseWithoutStore(); err != nil {
		return nil, err
	}

	cfg, err := env.Load()
	if err != nil {
		return nil, err
	}
	return env.All(cfg), nil
}
