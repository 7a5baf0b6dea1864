package main

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/pflag"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/restore/ssh"
)

func addDataDir(flags *pflag.FlagSet, dir *string) {
	flags.StringVar(dir, "data-dir", "", "data `DIR` of the etcd on this machine, if no unit or manifest names it")
}

// inspectCluster finds out how the cluster of the flags runs, or the one on this machine.
func (env *Env) inspectCluster(ctx context.Context, f config.Flags, search setup.Search) (*setup.Cluster, error) {
	found, err := setup.Inspect(ctx, f, setup.Options{
		User: username(), Search: search,
		Announce: func(hosts []string) {
			env.printNote("logging in by SSH on: %s", safetext.Line(strings.Join(hosts, ", ")))
		},
		Dial: func(cfg *config.Config) (*cluster.Client, error) {
			t, err := env.targetIn(cfg, f.Cluster)
			if err != nil {
				return nil, err
			}
			return t.dial()
		},
		Hosts: func(cfg *config.Config) (*ssh.Hosts, error) {
			err := env.prepareHosts(cfg, env.reporter)
			return env.ssh, err
		},
	})
	if errors.As(err, new(setup.ChoiceError)) {
		return nil, usage("%v", err)
	}
	return found, err
}
