package requorum

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/cluster"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/repository"
)

// This file is for programs that build their repository themselves, as with a store of their own type.

// Backup is [Cluster.Backup] for a repository. Of config, it uses Endpoints, TLS, Username, Password and DialTimeout.
// The database passes through spoolDir in plain text.
//
// The error is [repository.ErrPlainText] if the first backup in a bucket, or one after an encrypted backup, would be
// plain text: set Recipients or Unencrypted in [repository.Options].
func Backup(ctx context.Context, repo *repository.Repository, config clientv3.Config, spoolDir string) (
	backup.Result, error,
) {
	if err := checkCall(repo, spoolDir); err != nil {
		return backup.Result{}, err
	}
	session := newSession(cluster.Unattended{Logger: repo.Options().Log})
	defer session.Close()

	c, err := session.OpenRepository(repo, etcd.Options{Endpoints: config.Endpoints, TLS: config.TLS,
		Username: config.Username, Password: config.Password, DialTimeout: config.DialTimeout}, spoolDir)
	if err != nil {
		return backup.Result{}, err
	}
	return c.Backup(ctx, cluster.BackupRequest{})
}

// RestoreDataDir is [Cluster.RestoreDataDir] for a repository. It needs o.SpoolDir. The notes of the plan say if later
// writes are unknown.
func RestoreDataDir(ctx context.Context, repo *repository.Repository, o RestoreOptions) (restore.Plan, error) {
	if err := checkCall(repo, o.SpoolDir); err != nil {
		return restore.Plan{}, err
	}
	repo, err := withSigners(repo, o.Signers)
	if err != nil {
		return restore.Plan{}, err
	}
	op := &warningCollector{Logger: repo.Options().Log}
	session := newSession(op)
	defer session.Close()

	c, err := session.OpenRepository(repo, etcd.Options{}, o.SpoolDir)
	if err != nil {
		return restore.Plan{}, err
	}
	result, err := o.restoreOn(ctx, c)
	result.Plan.Notes = append(result.Plan.Notes, op.warnings...)
	return result.Plan, err
}

// A warningCollector keeps the warnings that planning gives, one after the other.
type warningCollector struct {
	cluster.Unattended
	warnings []string
}

func (w *warningCollector) Warn(n progress.FailureNote) { w.warnings = append(w.warnings, n.Text) }

// withSigners returns a repository that also requires the signature of one of these public keys.
func withSigners(repo *repository.Repository, signers []string) (*repository.Repository, error) {
	o := repo.Options()
	o.Trust.Signers, o.Trust.UsesInventory = slices.Clone(o.Trust.Signers), true
	for _, text := range signers {
		key, err := drills.ParsePublicKey([]byte(text))
		if err != nil {
			return nil, fmt.Errorf("signer: %w", err)
		}
		o.Trust.Signers = append(o.Trust.Signers, ed25519.PublicKey(key))
	}
	return repository.New(o)
}

// checkCall returns an error if something is missing that every function needs.
func checkCall(repo *repository.Repository, spoolDir string) error {
	switch {
	case repo == nil:
		return errors.New("the repository is missing: see repository.New")
	case spoolDir == "":
		return errors.New("the spool dir is missing: name a directory with space for two databases")
	}
	return dbfile.CheckMain()
}
