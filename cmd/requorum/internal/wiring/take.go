package wiring

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/repair"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/setup"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// TakeFlags configure a backup.
type TakeFlags struct {
	Prove bool
	Held  bool   // refuse while a restore is under way
	run   string // the restore that this backup belongs to
	ID    string // of this run; "" makes one

	File        string // a snapshot to store, instead of a new one
	ReplaceLine string // see [backup.TakeOptions]

	Moments func(clusterID string) catalog.Moments // as [backup.TakeOptions.Moments]
}

// Take takes a backup of the cluster.
func (t *Target) Take(ctx context.Context, repo *repository.Repository, f TakeFlags,
	reporter backup.Progress) (backup.Result, error) {
	repo, err := ForWriting(ctx, t, repo)
	if err != nil {
		return backup.Result{}, err
	}
	if missed := t.DescribeMissedRotation(); missed != "" {
		t.Log().Warn(missed)
	}
	var client *etcd.Client
	if f.File == "" || len(t.Cluster.Endpoints) > 0 {
		var err error
		if client, err = t.Dial(); err != nil {
			return backup.Result{}, err
		}
		defer client.Close()
		client.Follow(ctx)
	}
	sanitized, err := t.manifestConfig(repo)
	if err != nil {
		return backup.Result{}, err
	}
	facts, err := t.agentFacts()
	if err != nil {
		return backup.Result{}, err
	}
	files := t.StoredFiles()
	files.IsEncrypted = repo.IsEncrypting()
	return backup.Take(ctx, backup.TakeOptions{
		Cluster: t.Cluster.Name, Client: client, Configured: t.Configured(), Repository: repo, Spool: t.Spool(),
		Agents: facts, Files: files.Collect,
		Prove: f.Prove, Idle: time.Duration(t.Cluster.Snapshot.StallTimeout), Config: sanitized, RefuseHeld: f.Held,
		Moments: f.Moments, File: f.File, ReplaceLine: f.ReplaceLine,
		Run: f.run, ID: f.ID, Command: t.Command(),
		Version: t.Build.Version, Host: Hostname(), User: Operator(), Progress: reporter, Log: t.Log(),
	})
}

// manifestConfig returns the configuration of the cluster for manifests, without secrets. It returns nothing if flags
// describe the cluster, or if it was just built under a new name: config recover must not return such a configuration.
func (t *Target) manifestConfig(writer *repository.Repository) (json.RawMessage, error) {
	if t.Config.Clusters[t.Cluster.Name] == nil || t.Config.File == config.CommandLine {
		return nil, nil
	}
	text, err := t.Config.Sanitized(t.Cluster.Name, writer.Fields().Recipients...)
	if err != nil {
		return nil, fmt.Errorf("keeping the configuration of %s in the manifest: %w", t.Cluster.Name, err)
	}
	return text, nil
}

// Spool returns the place for unencrypted copies of the database.
func (t *Target) Spool() backup.Spool {
	return backup.Spool{Dir: string(t.Config.SpoolDir), AllowMemory: t.Config.AllowTmpfsSpool,
		IsByFlags: t.IsByFlags()}
}

// ImportOptions returns the options for storing a database file as a backup.
func (t *Target) ImportOptions(ctx context.Context) (o backup.TakeOptions, err error) {
	repo, err := t.Repository(ctx)
	if err != nil {
		return o, err
	}
	writer, _ := repo.ForWriting(ctx) // the caller asks again, and reports the error
	sanitized, err := t.manifestConfig(cmp.Or(writer, repo))
	if err != nil {
		return o, err
	}
	facts, err := t.agentFacts()
	if err != nil {
		return o, err
	}
	return backup.TakeOptions{Cluster: t.Cluster.Name, Repository: repo, Spool: t.Spool(), Agents: facts,
		Config:  sanitized,
		Command: t.Command(),
		Version: t.Build.Version, Host: Hostname(), User: Operator(), Progress: t.Reporter, Log: t.Log()}, nil
}

// DescribeMissedRotation returns that the identity file has a new key which the recipients lack, or "". So it is on a
// machine that has got the file from another one.
func (t *Target) DescribeMissedRotation() string {
	file := string(t.Cluster.IdentityFile)
	if !setup.IsRotationMissed(file, setting.Texts(t.Cluster.Recipients)) {
		return ""
	}
	return fmt.Sprintf("this machine still encrypts backups for an old key, and not for the new key in %s. To change "+
		"that, run `%sconfig rotate-key %s`", file, t.CommandPrefix(), t.Cluster.Name)
}

// StoredFiles returns the files that are stored with a backup.
func (t *Target) StoredFiles() repair.FileCollector {
	return repair.FileCollector{
		Paths: setting.Texts(t.Cluster.Files), APIServer: string(t.Cluster.FilesFrom),
		IsEncrypted: len(t.Cluster.Recipients) > 0, Copies: t.Config.FileCopies(t.Cluster),
		Members: config.Restored(t.Cluster.FileMachines()), Here: local.New(local.Options{}), Connect: t.connectApart,
	}
}
