package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/rotation"
	"github.com/requorum/requorum/internal/recovery/restorefiles"
	"github.com/requorum/requorum/internal/sys/copies"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/text/setting"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/restore/ssh"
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
		Version: t.build.Version, Host: hostname(), User: username(), Progress: reporter, Log: t.log(),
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

func (t *target) importOptions(ctx context.Context) (o backup.TakeOptions, err error) {
	repo, err := t.repository(ctx)
	if err != nil {
		return o, err
	}
	sanitized, err := t.manifestConfig()
	if err != nil {
		return o, err
	}
	facts, err := t.agentFacts()
	if err != nil {
		return o, err
	}
	return backup.TakeOptions{Cluster: t.cluster.Name, Repository: repo, Spool: t.spool(), Agents: facts,
		Config:  sanitized,
		Command: t.command(),
		Version: t.build.Version, Host: hostname(), User: username(), Progress: t.reporter, Log: t.log()}, nil
}

// describeMissedRotation returns that the identity file has a new key which the recipients lack, or "". So it is on a
// machine that has got the file from another one.
func (t *target) describeMissedRotation() string {
	file := string(t.cluster.IdentityFile)
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return ""
	}
	keys, err := rotation.Read(file)
	if err != nil { // a backup needs no identity file
		return ""
	}
	recipients := setting.Texts(t.cluster.Recipients)
	r := keys.Last(recipients)
	if !r.IsOpen() || slices.Contains(recipients, r.New) {
		return ""
	}
	return fmt.Sprintf("this machine still encrypts backups for an old key, and not for the new key in %s. To change "+
		"that, run `%sconfig rotate-key %s`", file, t.commandPrefix(), t.cluster.Name)
}

// collectFiles reads the files for a backup: those of files, and those that the API server of files_from names.
func (t *target) collectFiles(ctx context.Context) (map[string][]byte, map[string]error) {
	manifest := string(t.cluster.FilesFrom)
	api, err := restorefiles.ReadAPIServer(ctx, local.New(local.Options{}), manifest)
	var found map[string][]byte
	var failed map[string]error
	if listed := setting.Texts(t.cluster.Files); len(t.cluster.Recipients) > 0 {
		found, failed = t.readFiles(ctx, slices.Concat(listed, api.Shared))
	} else { // new certificates can be made, but no new key for the Secrets
		failed = restorefiles.FailAll(slices.Concat(listed, api.EncryptionFiles),
			errors.New("files are only stored encrypted, and there are no recipients"))
	}
	if err != nil {
		failed[manifest] = err
	}
	return found, failed
}

// readFiles reads files on the members' hosts, this machine first, or here if there are no members. It has its own
// connections, because serve takes several backups at once.
func (t *target) readFiles(ctx context.Context, paths []string) (map[string][]byte, map[string]error) {
	if len(paths) == 0 {
		return nil, map[string]error{}
	}
	remote, err := ssh.New(t.sshOptions(t.cfg))
	if err != nil {
		return nil, restorefiles.FailAll(paths, err)
	}
	defer remote.Close()
	open := func(host string) (restore.Host, error) {
		if host == restore.HostLocal {
			return local.New(local.Options{}), nil
		}
		return remote.Host(host)
	}
	copied := copies.In(filepath.Dir(t.cfg.File)).Read(paths)
	paths = slices.DeleteFunc(paths, func(path string) bool { return copied[path] != nil })
	found, failed := restorefiles.Collect(ctx, config.Restored(t.cluster.Members), paths, open)
	maps.Copy(found, copied)
	return found, failed
}

// refuseUnencrypted rejects an unencrypted backup if the newest backup of the cluster is encrypted: the configuration
// lacks the recipients, perhaps because it is an old copy.
func (t *target) refuseUnencrypted(ctx context.Context, repo *repository.Repository, f takeFlags) error {
	if len(t.cluster.Recipients) > 0 || f.unencrypted {
		return nil
	}
	snaps, _ := repo.Marked(ctx) // what cannot be listed is reported by the backup itself
	var newest catalog.Snapshot
	for _, s := range snaps {
		// Times are in whole seconds.
		if !s.Imported && (s.Time.After(newest.Time) || s.Time.Equal(newest.Time) && !s.Encrypted) {
			newest = s
		}
	}
	if !newest.Encrypted {
		return nil
	}
	return agents.Refusal{
		What: fmt.Sprintf("the newest backup of %s, %s, is encrypted, and this configuration has no recipients",
			t.cluster.Name, newest.ID),
		Risk: "stored unencrypted, everything in etcd can be read by whoever reads the store; set recipients, as the " +
			"configuration that took that backup has them",
	}.Offering(advice.After("set recipients in the configuration"),
		advice.Repeat(advice.Switch("--unencrypted")).OnlyIf("whoever reads the store may read all keys"))
}
