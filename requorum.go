// Package requorum lets a Go program back up etcd and restore a data dir, with the code of the command requorum. The
// command reads what this package stores, and the other way round.
//
// A program begins with [RunChild]. It opens a store of package storage/file or storage/s3, and gives that to
// [repository.New]. [repository.Repository.Snapshots] lists the backups. This package signs nothing; a restore checks
// signatures if it has [RestoreOptions.Signers].
package requorum

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"os"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster/names"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/embedded"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/datadir"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// RunChild must be the first statement of main, and of TestMain. A damaged database can kill the process that reads it,
// so databases are opened by a child process of the same program. In that process, RunChild does the work and exits.
// Otherwise it returns at once. Without this call, the other functions return an error, and start nothing.
func RunChild() {
	dbfile.RunChild()
	embedded.RunChild()
}

// Backup takes a snapshot of a cluster, checks it, and stores it, as "requorum backup" does. Of etcd, it uses
// Endpoints, TLS, Username, Password and DialTimeout. The database passes through spoolDir in plain text.
//
// The error is [repository.ErrPlainText] if the first backup in a bucket, or one after an encrypted backup, would be
// plain text: set Recipients or Unencrypted in [repository.Options].
// The other errors are those of [backup.Take].
func Backup(ctx context.Context, repo *repository.Repository, config clientv3.Config, spoolDir string) (
	backup.Result, error,
) {
	if err := checkCall(repo, spoolDir); err != nil {
		return backup.Result{}, err
	}

	open := func(context.Context) (*repository.Repository, error) { return repo, nil }
	memory := backup.MemberMemory(open, repo.Cluster(), spoolDir)
	dial := func() (*etcd.Client, error) {
		return etcd.Dial(etcd.Options{Endpoints: config.Endpoints, TLS: config.TLS, Username: config.Username,
			Password: config.Password, DialTimeout: config.DialTimeout, Memory: memory})
	}
	repo, err := forWriting(ctx, repo, names.FindEncrypted(dial))
	if err != nil {
		return backup.Result{}, err
	}

	client, err := dial()
	if err != nil {
		return backup.Result{}, err
	}
	defer client.Close()
	client.Follow(ctx)

	host, _ := os.Hostname() // a backup does not need it
	allScopes := new(patroni.Config).Unconfigured(nil, nil)
	return backup.Take(ctx, backup.TakeOptions{
		Cluster: repo.Cluster(), Client: client, Repository: repo, Host: host,
		Spool:  backup.Spool{Dir: spoolDir, AllowMemory: true},
		Agents: backup.AgentFacts([]agents.Configured{allScopes}, agents.Options{OpenPaused: true}),
	})
}

// forWriting is [repository.Repository.ForWriting] for the stores of a program. A store of an unknown type counts as a
// bucket.
func forWriting(ctx context.Context, repo *repository.Repository, find repository.EncryptedFinder) (
	*repository.Repository, error,
) {
	o := repo.Options()
	o.FindEncrypted, o.Buckets = find, nil
	for _, s := range o.Stores {
		switch s.Store.(type) {
		case *file.Store, *memory.Store:
		default:
			o.Buckets = append(o.Buckets, s.Name)
		}
	}

	repo, err := repository.New(o)
	if err != nil {
		return nil, err
	}
	return repo.ForWriting(ctx)
}

// RestoreOptions configure [RestoreDataDir]. Each is the flag of "requorum restore" with the same name. Only the first
// two are needed.
type RestoreOptions struct {
	DataDir  string // must be empty, or not exist
	SpoolDir string // the database passes through it in plain text

	At string // the ID of a backup, a revision, or a moment such as "10m ago"; default the newest state
	As string // makes a copy with one member under this name, also while the cluster runs

	// Signers are public keys, as "requorum keygen --signing" prints them. With any, a state that none of them has
	// signed is refused.
	Signers []string

	WALDir                   string
	Name                     string // of the member; default from the backup
	InitialAdvertisePeerURLs string // default from the backup

	KeepLeased, DropLeased []string // prefixes of leased keys that keep their leases, and that are removed
}

// RestoreDataDir writes the data dir of a cluster with one member, as "requorum restore --data-dir" does, and returns
// what it has restored. It only reads the repository, and neither stops nor starts etcd.
//
// The error is a [restore.Refusal] if data could be lost, as when the old member answers, the directory has data, or
// the other one of the clusters default and etcd has later writes of the same etcd. If that is unknown, the plan has a
// note. A backup of several members, or with Patroni, needs As or the command, because a person must answer questions.
func RestoreDataDir(ctx context.Context, repo *repository.Repository, o RestoreOptions) (restore.Plan, error) {
	if err := checkCall(repo, o.SpoolDir); err != nil {
		return restore.Plan{}, err
	}
	if o.DataDir == "" {
		return restore.Plan{}, errors.New("the data dir is missing")
	}
	repo, err := withSigners(repo, o.Signers)
	if err != nil {
		return restore.Plan{}, err
	}

	var notes []string
	options := datadir.Options{
		Cluster: repo.Cluster(), Repository: repo, At: o.At, SpoolDir: o.SpoolDir, Predict: dbfile.PredictHash,
		KeepLeased: o.KeepLeased, DropLeased: o.DropLeased,
		Finder: &patroni.PodFinder{Prefixes: kube.KnownPrefixes()},
		CheckPlan: func(ctx context.Context, plan restore.Plan) (err error) {
			notes, err = refuseLaterWrites(ctx, repo, plan)
			return err
		},
	}
	result, err := datadir.Begin(ctx, options, datadir.Request{
		Layout: datadir.Layout{Name: o.Name, PeerURLs: o.InitialAdvertisePeerURLs},
		As:     o.As, DataDir: o.DataDir, WALDir: o.WALDir,
	})
	if errors.Is(err, datadir.ErrNeedsDecision) {
		err = fmt.Errorf("%w: run requorum restore --data-dir, or set As for a copy with one member", err)
	}
	result.Plan.Notes = append(result.Plan.Notes, notes...)
	return result.Plan, err
}

// refuseLaterWrites refuses a plan that lacks writes which the other usual name has. notes are what the command warns
// of.
func refuseLaterWrites(ctx context.Context, repo *repository.Repository, plan restore.Plan) (notes []string, _ error) {
	o := repo.Options()
	later, err := names.Place{Stores: o.Stores, Path: cmp.Or(o.Path, o.Cluster)}.FindLaterWrites(ctx, plan)
	if err != nil {
		notes = append(notes, err.Error())
	}
	if later == nil || later.NamesRevision {
		return notes, nil
	}
	return notes, agents.Refusal{What: later.String(), Risk: "if that is this etcd, these writes are lost"}.Offering(
		message.After("set At to "+later.OwnRef), message.After("restore cluster "+later.Path))
}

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
