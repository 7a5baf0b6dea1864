package wiring

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/names"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
)

// storedClusters returns the clusters with backups in the stores, each by its path, or else the cluster default.
func (env *Env) storedClusters(ctx context.Context, f *SourceFlags) ([]*cluster.Cluster, error) {
	c, err := env.Cluster(f, config.DefaultCluster)
	if err != nil {
		return nil, err
	}
	return c.Stored(ctx), nil
}

// listStored is [cli.App.ListStored].
func listStored(cmd *cobra.Command) ([]string, error) {
	if cmd.Flags().Changed("path") {
		return []string{config.DefaultCluster}, nil
	}
	stores, _ := cmd.Flags().GetStringArray("store") // without any, the next error says so
	return cluster.FindPaths(cmd.Context(), stores)
}

// OfferNames replaces a [cluster.NamelessError] with the refusal that offers the running command with each name. It
// returns other errors as they are.
func (env *Env) OfferNames(err error) error {
	if nameless, ok := errors.AsType[*cluster.NamelessError](err); ok {
		return RefuseNameless(env, nameless.Stored)
	}
	return err
}

// RefuseNameless is [cluster.RefuseNameless] for the running command.
func RefuseNameless(env *Env, stored []names.StoredName) error {
	return cluster.RefuseNameless(stored, func(name string, more ...message.Flag) message.Choice {
		return cli.RepeatNamed(env.App, name, more...)
	})
}

// chooseName is [cluster.Source.ChooseName]. Suggested commands get a path that it has chosen.
func (env *Env) chooseName(ctx context.Context, f *SourceFlags, name string) (string, error) {
	given := f.Path
	name, err := f.ChooseName(ctx, env.Session, name, f.Role)
	if err == nil && f.Path != given {
		err = env.Flags.Set("path", f.Path)
	}
	return name, err
}
