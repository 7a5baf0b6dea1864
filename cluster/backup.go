package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/config/keyfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/files"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A BackupRequest configures a backup. The zero value is an ordinary one.
type BackupRequest struct {
	Prove bool
	Held  bool   // refuse while a restore is under way
	run   string // the restore that this backup belongs to
	ID    string // of this run; "" makes one

	File        string // a snapshot to store, instead of a new one
	ReplaceLine string // see [backup.TakeOptions]

	Moments func(clusterID string) catalog.Moments // as [backup.TakeOptions.Moments]
}

// Backup takes a backup that the operator has asked for, and waits for a busy store. If the result has an ID, the
// backup exists, also with an error.
func (c *Cluster) Backup(ctx context.Context, r BackupRequest) (backup.Result, error) {
	if err := c.RequireName(ctx); err != nil {
		return backup.Result{}, err
	}
	ctx = c.waitWhileBusy(ctx)
	repo, err := c.Repository(ctx)
	if err != nil {
		return backup.Result{}, err
	}

	defer c.Reporter().Close()
	result, err := c.Take(ctx, repo, r, c.Reporter())
	if err == nil {
		c.settleAfterBackup(ctx, repo, result.Manifest)
	}
	return result, err
}

// A BackupPlan is what [Cluster.Backup] would do.
type BackupPlan struct {
	Members     []etcd.MemberStatus // that can be backed up, in the order of the attempts; never empty
	Rejected    []etcd.Rejected
	IsEncrypted bool
}

// PlanBackup has the refusals of [Cluster.Backup], and changes nothing.
func (c *Cluster) PlanBackup(ctx context.Context) (plan BackupPlan, err error) {
	if err := c.RequireName(ctx); err != nil {
		return plan, err
	}
	ctx = c.waitWhileBusy(ctx)
	repo, err := c.Repository(ctx)
	if err != nil {
		return plan, err
	}
	if repo, err = c.ForWriting(ctx, repo); err != nil {
		return plan, err
	}
	plan.IsEncrypted = repo.IsEncrypting()

	client, err := c.Dial()
	if err != nil {
		return plan, err
	}
	defer client.Close()
	client.Follow(ctx)
	all, err := client.Status(ctx)
	if err != nil {
		return plan, err
	}
	if plan.Members, plan.Rejected = etcd.Choose(all); len(plan.Members) == 0 {
		return plan, &etcd.Unusable{Rejected: plan.Rejected}
	}
	return plan, nil
}

// Take is [Cluster.Backup] as a step of other work, such as a restore or a job of the service, which has opened the
// repository and settled the cluster's name.
func (c *Cluster) Take(ctx context.Context, repo *repository.Repository, r BackupRequest,
	reporter backup.Progress) (backup.Result, error) {
	repo, listed, err := c.listForWriting(ctx, repo)
	if err != nil {
		return backup.Result{}, err
	}
	if missed := c.DescribeMissedRotation(); missed != "" {
		c.Log().Warn(missed)
	}
	var client *etcd.Client
	if r.File == "" || len(c.Settings.Endpoints) > 0 {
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
		Listed: listed, Agents: facts, Files: files.Collect,
		Prove: r.Prove, Idle: time.Duration(c.Settings.Snapshot.StallTimeout), Config: sanitized, RefuseHeld: r.Held,
		Moments: r.Moments, File: r.File, ReplaceLine: r.ReplaceLine,
		Run: r.run, ID: r.ID, Command: c.Command(),
		Version: c.Session.Version, Host: Hostname(), User: DescribeUser(), Progress: reporter, Log: c.Log(),
	})
}

// listForWriting is [Cluster.ForWriting]. If the stored backups decide about encryption, it also returns their history,
// so that the backup need not list them again.
func (c *Cluster) listForWriting(ctx context.Context, repo *repository.Repository) (*repository.Repository,
	*history.History, error) {
	if !repo.FollowsBackups() {
		return repo, nil, nil
	}
	listed := history.Load(ctx, repo)
	writer, err := repo.ForWritingListed(ctx, listed.Snaps, listed.SnapsErr)
	return writer, listed, c.offerEncryption(err)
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
