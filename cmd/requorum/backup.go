package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/recovery/summary"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// takeFlags configure a backup.
type takeFlags struct {
	prove bool
	held  bool   // refuse while a restore is under way
	run   string // the restore that this backup belongs to
	id    string // of this run; "" makes one

	unencrypted bool // although earlier backups are encrypted

	moments func(clusterID string) catalog.Moments // as [backup.TakeOptions.Moments]
}

func newBackupCommand(a *app) *cobra.Command {
	var from sourceFlags
	var f takeFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:        "backup CLUSTER",
		SuggestFor: []string{"snapshot", "save"},
		Short:      "Take one backup now",
		Long: `Takes a snapshot from a healthy member, checks all of it, and stores it compressed and, if configured,
encrypted. The backup is listed only after the store has confirmed that it is complete.`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.backup(cmd.Context(), from, strings.Join(args, ""), f, dryRun)
		},
	}
	from.addEndpoints(cmd)
	from.addSpool(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&f.prove, "prove", false, "also compare the snapshot with the HashKV of a running follower")
	flags.BoolVar(&f.held, "refuse-held", false, "take no backup while the cluster is being restored; for cron")
	flags.BoolVar(&f.unencrypted, "unencrypted", false, "store it unencrypted although earlier backups are encrypted")
	flags.BoolVar(&dryRun, "dry-run", false, "say which member would be asked and where the backup would go")
	return cmd
}

func (a *app) backup(ctx context.Context, from sourceFlags, name string, f takeFlags, dryRun bool) error {
	t, err := a.targetOr(&from, name)
	if err == nil {
		err = a.refuseUnencryptedFlags(&from, name)
	}
	if err != nil {
		return err
	}
	if dryRun {
		return t.backupDryRun(ctx)
	}
	ctx = t.waitWhileBusy(ctx)
	repo, err := t.repository(ctx)
	if err != nil {
		return err
	}
	result, err := t.take(ctx, repo, f, a.reporter)
	a.reporter.Close()
	return a.printBackup(result, err)
}

// printBackup shows the backup that a command has made.
func (a *app) printBackup(result backup.Result, err error) error {
	if result.ID == "" {
		return err
	}
	if a.json() {
		return a.printResult(result, err)
	}
	m := result.Manifest
	sealed := "not encrypted"
	if !a.isDetailed() {
		if m.Sealed() {
			sealed = "encrypted"
		}
		fmt.Fprintf(a.prose(a.out), "%s: backup %s at revision %d: %s, %s in %s, %s\n", m.Cluster, m.ID, m.Revision,
			summary.Keys(m.Keys), catalog.Size(storedBytes(m)), strings.Join(result.Stores, ", "), sealed)
		return err
	}
	if m.Sealed() {
		sealed = "encrypted to " + catalog.Count(len(m.Recipients), "recipient")
	}
	fmt.Fprintf(a.out, "%s: backup %s at revision %d: %s, %s, stored as %s in %s, %s\n", m.Cluster, m.ID, m.Revision,
		catalog.Count(m.Keys, "key"),
		catalog.Size(m.Data.Bytes), catalog.Size(storedBytes(m)), strings.Join(result.Stores, ", "), sealed)
	return err
}

// storedBytes returns the size of all files of a backup in one store, as list shows it.
func storedBytes(m catalog.Manifest) int64 {
	text, err := m.Encode()
	if err != nil {
		return m.Snapshot().StoredBytes // a manifest that was stored can be encoded
	}
	return m.Snapshot().StoredBytes + int64(len(text))
}

// take takes a backup of the cluster.
func (t *target) take(ctx context.Context, repo *repository.Repository, f takeFlags,
	reporter backup.Progress) (backup.Result, error) {
	if err := t.refuseUnencrypted(ctx, repo, f); err != nil {
		return backup.Result{}, err
	}
	if missed := t.describeMissedRotation(); missed != "" {
		t.log().Warn(missed)
	}
	client, err := t.dial()
	if err != nil {
		return backup.Result{}, err
	}
	defer client.Close()
	client.Follow(ctx)
	sanitized, err := t.manifestConfig()
	if err != nil {
		return backup.Result{}, err
	}
	facts, err := t.agentFacts()
	if err != nil {
		return backup.Result{}, err
	}
	return backup.Take(ctx, backup.TakeOptions{
		Cluster: t.cluster.Name, Client: client, Configured: t.configured(), Repository: repo, Spool: t.spool(),
		Agents: facts, Files: t.collectFiles,
		Prove: f.prove, Idle: time.Duration(t.cluster.Snapshot.StallTimeout), Config: sanitized, RefuseHeld: f.held,
		Moments: f.moments,
		Run:     f.run, ID: f.id, Command: t.command(),
		Version: version, Host: hostname(), User: username(), Progress: reporter, Log: t.log(),
	})
}

// manifestConfig returns the configuration of the cluster for manifests, without secrets. It returns nothing if flags
// describe the cluster, or if it was just built under a new name: config recover must not return such a configuration.
func (t *target) manifestConfig() (json.RawMessage, error) {
	if t.cfg.Clusters[t.cluster.Name] == nil || t.cfg.File == config.CommandLine {
		return nil, nil
	}
	text, err := t.cfg.Sanitized(t.cluster.Name)
	if err != nil {
		return nil, fmt.Errorf("keeping the configuration of %s in the manifest: %w", t.cluster.Name, err)
	}
	return text, nil
}

func (t *target) spool() backup.Spool {
	return backup.Spool{Dir: string(t.cfg.SpoolDir), AllowMemory: t.cfg.AllowTmpfsSpool}
}

func (t *target) backupDryRun(ctx context.Context) error {
	client, err := t.dial()
	if err != nil {
		return err
	}
	defer client.Close()
	client.Follow(ctx)
	all, err := client.Status(ctx)
	if err != nil {
		return err
	}
	usable, rejected := cluster.Choose(all)
	if len(usable) == 0 {
		return &cluster.Unusable{Rejected: rejected}
	}
	if t.json() {
		unfit := []map[string]string{}
		for _, r := range rejected {
			unfit = append(unfit, map[string]string{"name": r.Name, "endpoint": r.Endpoint, "why": r.Why})
		}
		return t.printJSON(map[string]any{"member": usable[0].Label(), "endpoint": usable[0].Endpoint,
			"db_bytes": usable[0].DBSize,
			"revision": usable[0].Revision, "stores": t.cluster.Stores, "encrypted": len(t.cluster.Recipients) > 0,
			"rejected": unfit})
	}
	fmt.Fprintf(t.out, "would back up %s at %s: %s, revision about %d, to %s\n", usable[0].Label(), usable[0].Endpoint,
		catalog.Size(usable[0].DBSize),
		usable[0].Revision, strings.Join(t.cluster.Stores, ", "))
	for _, m := range usable[1:] {
		t.printNote("  next would be %s at %s", m.Label(), m.Endpoint)
	}
	for _, r := range rejected {
		t.printNote("  not %s at %s: %s", r.Name, r.Endpoint, r.Why)
	}
	return nil
}
