package wiring

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/names"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
)

// storedTargets returns the clusters with backups in the stores, each by its path, or else the cluster default.
func (env *Env) storedTargets(ctx context.Context, f *SourceFlags) ([]*Target, error) {
	t, err := env.TargetOr(f, config.DefaultCluster)
	if err != nil {
		return nil, err
	}
	return env.bridgeAll(t.Stored(ctx)), nil
}

// adoptOnlyCluster returns the cluster that a reader means without a name: default if the stores have that cluster or
// are empty, else their only one. If its path cannot be a name, it also sets --path.
func (env *Env) adoptOnlyCluster(ctx context.Context, f *SourceFlags) (name string, _ error) {
	paths, err := cluster.FindPaths(ctx, f.Stores)
	switch {
	case err != nil:
		return "", err
	case len(paths) == 0, slices.Contains(paths, config.DefaultCluster) && !f.Restores:
		return "", nil
	case len(paths) > 1 && f.Restores:
		return "", env.askWhichToRestore(ctx, f, paths)
	case len(paths) > 1:
		return "", message.Usage("CLUSTER is missing: %s has backups of %s: use one of these names, or --path",
			strings.Join(f.Stores, ", "), strings.Join(paths, ", "))
	case config.IsName(paths[0]):
		return paths[0], nil
	}

	f.Path = paths[0]
	return cluster.NameIn(f.Path), env.Flags.Set("path", f.Path) // for suggested commands
}

// askWhichToRestore returns the error for a restore without a name, if the stores have several clusters.
func (env *Env) askWhichToRestore(ctx context.Context, f *SourceFlags, paths []string) error {
	t, err := env.TargetOr(f, config.DefaultCluster)
	if err != nil {
		return err
	}
	place, err := t.OpenPlace(ctx)
	if err != nil {
		return err
	}

	var rows []string
	for _, n := range place.ReadNames(ctx, paths) {
		arguments, flags := cluster.ArgumentsFor(n.Path)
		for _, flag := range flags {
			arguments += " " + flag.String()
		}
		rows = append(rows, arguments+": "+n.Describe(cli.Now()))
	}
	return message.Usage("CLUSTER is missing: write one of these names after the command. If several are of your etcd, "+
		"take the one with the newest backup from before the outage:\n  %s", strings.Join(rows, "\n  "))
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
