package repair

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
)

// discoverUnlessConfigured makes the cluster of this machine that of the call, if there is no configuration. It writes
// one beside the spool, so that the remedies can be continued and undone like any other run. With a configuration, it
// returns nil.
func discoverUnlessConfigured(ctx context.Context, env *wiring.Env, f repairFlags) (*setup.Cluster, error) {
	if file, err := config.Find(env.ConfigFile); err == nil {
		if f.dataDir != "" {
			return nil, cli.Usage("--data-dir is for a machine without a configuration, and %s exists", file)
		}
		return nil, nil
	}
	flags := config.Flags{Cluster: cmp.Or(env.Named, "etcd"), Stores: []string{"file:///"}}
	defaults, err := config.FromFlags(flags)
	if err != nil {
		return nil, err
	}
	search := setup.Search{DataDir: f.dataDir, AssumesLayout: true, RepairDir: setup.RepairDir(string(defaults.SpoolDir))}
	if file, isFile := strings.CutPrefix(f.from, "file:"); isFile {
		search.Snapshot = file
	}
	found, err := env.InspectCluster(ctx, flags, search)
	if err != nil {
		return nil, fmt.Errorf("there is no configuration, and the search for etcd has failed: %w", err)
	}
	env.PrintNote("%s", found)
	if name := found.EarlierName(); name != "" {
		env.PrintNote("an earlier repair has called this cluster %s; its backups are used", name)
		flags.Cluster, env.Named = name, name
	}
	flags.SpoolDir = string(defaults.SpoolDir)
	if env.ConfigFile, err = found.WriteForRepair(flags, wiring.Hostname()); err != nil {
		return nil, err
	}
	env.PrintNote("wrote this to %s; backups of the repair stay beside it, unencrypted", env.ConfigFile)
	return found, nil
}
