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
func (a *app) discoverUnlessConfigured(ctx context.Context, f repairFlags) (*setup.Cluster, error) {
	if file, err := config.Find(a.configFile); err == nil {
		if f.dataDir != "" {
			return nil, usage("--data-dir is for a machine without a configuration, and %s exists", file)
		}
		return nil, nil
	}
	flags := config.Flags{Cluster: cmp.Or(a.named, "etcd"), Stores: []string{"file:///"}}
	defaults, err := config.FromFlags(flags)
	if err != nil {
		return nil, err
	}
	search := setup.Search{DataDir: f.dataDir, AssumesLayout: true, RepairDir: setup.RepairDir(string(defaults.SpoolDir))}
	if file, isFile := strings.CutPrefix(f.from, "file:"); isFile {
		search.Snapshot = file
	}
	found, err := a.inspectCluster(ctx, flags, search)
	if err != nil {
		return nil, fmt.Errorf("there is no configuration, and the search for etcd has failed: %w", err)
	}
	a.printNote("%s", found)
	if name := found.EarlierName(); name != "" {
		a.printNote("an earlier repair has called this cluster %s; its backups are used", name)
		flags.Cluster, a.named = name, name
	}
	flags.SpoolDir = string(defaults.SpoolDir)
	if a.configFile, err = found.WriteForRepair(flags, hostname()); err != nil {
		return nil, err
	}
	a.printNote("wrote this to %s; backups of the repair stay beside it, unencrypted", a.configFile)
	return found, nil
}
