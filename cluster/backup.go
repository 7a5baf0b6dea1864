package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/config/keyfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/files"
	"github.com/requorum/requorum/restore/local"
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
func (c *Cluster) Take(ctx context.Context, repo *repository.Repository, f TakeFlags,
	reporter backup.Progress) (backup.Result, error) {
	repo, err := c.ForWriting(ctx, repo)
	if err != nil {
		return backup.Result{}, err
	}
	if missed := c.DescribeMissedRotation(); missed != "" {
		c.Log().Warn(missed)
	}
	var client *etcd.Client
	if f.File == "" || len(c.Settings.Endpoints) > 0 {
		var err error
		if client, err = c.Dial(); err != nil {
			return backup.Result{}, err
		}
		defer client.Close()
		client.Follow(ctx)
	}
	sanitized, err := c.manifestConfig(repo)
	if err != nil {
		return backup.Result{}, err
	}
	facts, err := c.agentFacts()
	if err != nil {
		return backup.Result{}, err
	}
	files := c.StoredFiles()
	files.IsEncrypted = repo.IsEncrypting()
	return backup.Take(ctx, backup.TakeOptions{
		Cluster: c.Settings.Name, Client: client, Configured: c.Configured(), Repository: repo, Spool: c.Spool(),
		Agents: facts, Files: files.Collect,
		Prove: f.Prove, Idle: time.Duration(c.Settings.Snapshot.StallTimeout), Config: sanitized, RefuseHeld: f.Held,
		Moments: f.Moments, File: f.File, ReplaceLine: f.ReplaceLine,
		Run: f.run, ID: f.ID, Command: c.Command(),
		Version: c.Session.Version, Host: Hostname(), User: DescribeUser(), Progress: reporter, Log: c.Log(),
	})
}

// manifestConfig returns the configuration of the cluster for manifests, without secrets. It returns nothing if flags
// describe the cluster, or if it was just built under a new name: config recover must not return such a configuration.
func (c *Cluster) manifestConfig(writer *repository.Repository) (json.RawMessage, error) {
	if c.Config.Clusters[c.Settings.Name] == nil || c.Config.File == config.CommandLine {
		return nil, nil
	}
	text, err := c.Config.Sanitized(c.Settings.Name, writer.Fields().Recipients...)
	if err != nil {
		return nil, fmt.Errorf("keeping the configuration of %s in the manifest: %w", c.Settings.Name, err)
	}
	return text, nil
}

// Spool returns the place for unencrypted copies of the database.
func (c *Cluster) Spool() backup.Spool {
	return backup.Spool{Dir: string(c.Config.SpoolDir), AllowMemory: c.Config.AllowTmpfsSpool,
		IsByFlags: c.IsByFlags()}
}

// ImportOptions returns the options for storing a database file as a backup.
func (c *Cluster) ImportOptions(ctx context.Context) (o backup.TakeOptions, err error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return o, err
	}
	writer, _ := repo.ForWriting(ctx) // the caller asks again, and reports the error
	sanitized, err := c.manifestConfig(cmp.Or(writer, repo))
	if err != nil {
		return o, err
	}
	facts, err := c.agentFacts()
	if err != nil {
		return o, err
	}
	return backup.TakeOptions{Cluster: c.Settings.Name, Repository: repo, Spool: c.Spool(), Agents: facts,
		Config:  sanitized,
		Command: c.Command(),
		Version: c.Session.Version, Host: Hostname(), User: DescribeUser(), Progress: c.Reporter(), Log: c.Log()}, nil
}

// DescribeMissedRotation returns that the identity file has a new key which the recipients lack, or "". So it is on a
// machine that has got the file from another one.
func (c *Cluster) DescribeMissedRotation() string {
	file := string(c.Settings.IdentityFile)
	if !keyfile.IsRotationMissed(file, setting.Texts(c.Settings.Recipients)) {
		return ""
	}
	return fmt.Sprintf("this machine still encrypts backups for an old key, and not for the new key in %s. To change "+
		"that, run `%sconfig rotate-key %s`", file, config.CommandPrefix(c.Session.CommandLine.ConfigFile()), c.Settings.Name)
}

// StoredFiles returns the files that are stored with a backup.
func (c *Cluster) StoredFiles() files.Collector {
	return files.Collector{
		Paths: setting.Texts(c.Settings.Files), APIServer: string(c.Settings.FilesFrom),
		IsEncrypted: len(c.Settings.Recipients) > 0, Copies: c.Config.FileCopies(c.Settings),
		Members: config.Restored(c.Settings.FileMachines()), Here: local.New(local.Options{}), Connect: c.connectApart,
	}
}
