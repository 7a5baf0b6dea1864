package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
)

// discoverUnlessConfigured makes the cluster of this machine that of the call, if there is no configuration. It writes
// one beside the spool, so that the remedies can be continued and undone like any other run. With a configuration, it
// returns nil.
func discoverUnlessConfigured(ctx context.Context, env *Env, f repairFlags) (*setup.Cluster, error) {
	if file, err := config.Find(env.configFile); err == nil {
		if f.dataDir != "" {
			return nil, usage("--data-dir is for a machine without a configuration, and %s exists", file)
		}
		return nil, nil
	}
	flags := config.Flags{Cluster: cmp.Or(env.named, "etcd"), Stores: []string{"file:///"}}
	defaults, err := config.FromFlags(flags)
	if err != nil {
		return nil, err
	}
	search := setup.Search{DataDir: f.dataDir, AssumesLayout: true, RepairDir: setup.RepairDir(string(defaults.SpoolDir))}
	if file, isFile := strings.CutPrefix(f.from, "file:"); isFile {
		search.Snapshot = file
	}
	found, err := env.inspectCluster(ctx, flags, search)
	if err != nil {
		return nil, fmt.Errorf("there is no configuration, and the search for etcd has failed: %w", err)
	}
	env.printNote("%s", found)
	if name := found.EarlierName(); name != "" {
		env.printNote("an earlier repair has called this cluster %s; its backups are used", name)
		flags.Cluster, env.named = name, name
	}
	flags.SpoolDir = string(defaults.SpoolDir)
	if env.configFile, err = found.WriteForRepair(flags, hostname()); err != nil {
		return nil, err
	}
	env.printNote("wrote this to %s; backups of the repair stay beside it, unencrypted", env.configFile)
	return found, nil
}
