package main

import (
	"context"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/etcd/trial"
	"github.com/requorum/requorum/internal/store/trust"
	"github.com/requorum/requorum/internal/upkeep/safetycopy"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/ssh"
	"github.com/requorum/requorum/storage"
)

// An Env is what a command works with before it knows its cluster: the app, the configuration, and the connections to
// hosts.
type Env struct {
	*app
	build         build
	resumes       bool // the command may resume an unfinished run
	allowUnsigned bool // see addAllowUnsigned

	ssh     *ssh.Hosts // that members live on; nil until one is asked for
	tunnels *tunnels   // through members' machines
}

// A build describes this program. It is the JSON contract of version.
type build struct {
	Version string `json:"version"`
	Commit  string `json:"commit"`
	Etcd    string `json:"etcd"` // version of the etcd library built in
	Go      string `json:"go"`
	Target  string `json:"target"`
}

// newEnv returns an Env without connections. The caller ends later ones with disconnectHosts.
func newEnv(a *app, b build) *Env { return &Env{app: a, build: b, tunnels: &tunnels{}} }

// clone returns an Env whose streams, flags and log can be changed without an effect on env. They share the tunnels.
func (env *Env) clone() *Env {
	own, a := *env, *env.app
	own.app = &a
	return &own
}

// load reads the configuration, and sweeps its spool directory. Only config check continues with a wrong configuration,
// and only config check and serve print its warnings.
// Files that do not exist are an error only where they are used.
func (env *Env) load() (*config.Config, error) { return env.loadBy(config.LoadTolerant) }

// loadWhole is like load for serve and its messages, which need every file.
func (env *Env) loadWhole() (*config.Config, error) { return env.loadBy(config.Load) }

func (env *Env) loadBy(read func(string, func(string) (string, bool)) (*config.Config, error)) (*config.Config, error) {
	path, err := config.Find(env.configFile)
	if err != nil {
		return nil, err
	}
	cfg, err := read(path, os.LookupEnv)
	if err != nil {
		return nil, err
	}
	env.sweep(context.Background(), string(cfg.SpoolDir)) // which is a matter of a moment
	return cfg, nil
}

// sweep removes plain databases that dead processes left in the spool directory. Commands that can resume a run do this
// themselves, because they may need its database.
func (env *Env) sweep(ctx context.Context, dir string) {
	if env.resumes {
		return
	}
	trial.Sweep(dir)
	safetycopy.Sweep(ctx, dir, now())
	restore.Sweep(dir, env.log())
	drills.Sweep(ctx, dir, env.log())
}

// target returns the cluster with a name. The name can be empty if there is only one.
func (env *Env) target(name string) (*target, error) {
	cfg, err := env.load()
	if err != nil {
		return nil, err
	}
	return env.targetIn(cfg, name)
}

func (env *Env) targetIn(cfg *config.Config, name string) (*target, error) {
	cl, err := cfg.Cluster(name)
	if err != nil {
		return nil, usage("%v", err)
	}
	return (&target{Env: env, cfg: cfg, cluster: cl}).withPods(), nil
}

// targets are the named cluster, or all of them.
func (env *Env) targets(from *sourceFlags, args []string) ([]*target, error) {
	if from.given() || len(args) == 1 {
		t, err := env.targetOr(from, strings.Join(args, ""))
		return []*target{t}, err
	}
	cfg, err := env.load()
	if err != nil {
		return nil, from.suggestFlags(err)
	}
	var all []*target
	stores := make(map[string]storage.Store)
	for _, cl := range cfg.Sorted() {
		all = append(all, &target{Env: env, cfg: cfg, cluster: cl, stores: stores})
	}
	return all, nil
}

// addAllowUnsigned adds the flag to the commands that write a stored state somewhere.
func (env *Env) addAllowUnsigned(root *cobra.Command) {
	for _, name := range []string{"restore", "restore-keys", "restore-files", "export", "drill", "kube undelete",
		"config recover"} {
		cmd, _, _ := root.Find(strings.Fields(name)) // the reference shows that each exists
		cmd.Flags().BoolVar(&env.allowUnsigned, trust.Flag[2:], false,
			"also use backups and changes without a valid signature")
	}
}
