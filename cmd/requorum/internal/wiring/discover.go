package wiring

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/restore/ssh"
	"github.com/requorum/requorum/setup"
)

// AddDataDir adds --data-dir, for the search on this machine.
func AddDataDir(flags *pflag.FlagSet, dir *string) {
	flags.StringVar(dir, "data-dir", "", "data `DIR` of the etcd on this machine, if no unit or manifest names it")
}

// InspectCluster finds out how the cluster of the flags runs, or the one on this machine.
func (env *Env) InspectCluster(ctx context.Context, f config.Flags, search setup.Search) (*setup.Cluster, error) {
	found, err := setup.Inspect(ctx, f, setup.Options{
		User: cluster.Username(), SudoUser: process.SudoUser(), Search: search,
		Announce: func(hosts []string) {
			env.PrintNote("logging in by SSH on: %s", message.SafeLine(strings.Join(hosts, ", ")))
		},
		Dial: func(cfg *config.Config) (*etcd.Client, error) {
			t, err := env.TargetIn(cfg, f.Cluster)
			if err != nil {
				return nil, err
			}
			return t.Dial()
		},
		Hosts: func(cfg *config.Config) (*ssh.Hosts, error) {
			env.LogOut()
			o := env.SSHOptions(cfg)
			if o.LocalUser == "" {
				o.Caller = "" // the search tries the logins itself, because it must record whose keys work
			}
			err := env.PrepareHostsWith(cfg, o, env.Reporter)
			return env.SSH, err
		},
	})
	if errors.As(err, new(setup.ChoiceError)) {
		return nil, message.Usage("%w", err)
	}
	return found, err
}
