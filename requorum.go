// Package requorum lets a Go program do what the command requorum does: back up etcd, list, verify and expire the
// backups, check the cluster, read past keys, restore a data dir, and drill. It runs the code of the commands, so it
// has their defaults, refusals and signatures, and each reads what the other has stored.
//
// A program begins with [RunChild], and gets a [Cluster] from [Open] or [OpenConfig]. It needs no other import.
package requorum

import (
	"context"
	"errors"
	"log/slog"
	"runtime/debug"
	"slices"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/config"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/embedded"
	"github.com/requorum/requorum/internal/etcd"
)

// RunChild must be the first statement of main, and of TestMain. A damaged database can kill the process that reads it,
// so databases are opened by a child process of the same program. In that process, RunChild does the work and exits.
// Otherwise it returns at once. Without this call, the other functions return an error, and start nothing.
func RunChild() {
	dbfile.RunChild()
	embedded.RunChild()
}

// Options describe a cluster without a configuration file. Each is the flag with the same name, and none is required.
// Unlike the commands, [Open] reads neither etcdctl's variables nor requorum's.
type Options struct {
	Cluster string // the name in the store; without one, as for a command without CLUSTER
	Path    string // of the backups inside the store; default the name

	Endpoints                        []string // default 127.0.0.1:2379, unless a requorum.yaml has this name
	CA, Cert, Key                    string   // files for TLS
	ServerName                       string
	Username, Password, PasswordFile string

	IdentityFile string   // decrypts backups, and names their signers
	Recipients   []string // public keys that encrypt backups
	Unencrypted  bool     // allows plain text in a new bucket, and after an encrypted backup
	Signers      []string // public keys; with any, a state that none of them has signed is refused

	Keep []string // the retention, such as "within=1d" and "daily=14"; default every backup

	SpoolDir        string // databases pass through it in plain text
	AllowTmpfsSpool bool
}

// A Cluster is an etcd together with its backups. It keeps no connection and no listing between calls, so it needs no
// Close, and its methods can be called at the same time.
type Cluster struct {
	// Log gets what a command would print as notes and warnings. If it is nil, they are dropped.
	Log *slog.Logger

	open func(context.Context, *cluster.Session, cluster.Role) (*cluster.Cluster, error)
}

// Open returns a cluster by the URL of its store, such as s3://bucket/prefix?region=…, or by a directory. It is what
// the commands work on with --store. It checks the options, and sends no request to the store.
//
// Only a configuration can sign backups: see [OpenConfig].
func Open(ctx context.Context, store string, o Options) (*Cluster, error) {
	source := cluster.Source{
		Stores: []string{store}, Path: o.Path, Endpoints: slices.Clone(o.Endpoints), MayUseLocalEtcd: true,
		CA: o.CA, Cert: o.Cert, Key: o.Key, ServerName: o.ServerName,
		Username: o.Username, Password: o.Password, PasswordFile: o.PasswordFile,
		IdentityFile: o.IdentityFile, Recipients: o.Recipients, Unencrypted: o.Unencrypted, Signers: o.Signers,
		Keep: o.Keep, SpoolDir: o.SpoolDir, AllowTmpfsSpool: o.AllowTmpfsSpool,
	}
	if err := source.CompleteURLs(); err != nil {
		return nil, err
	}

	return newCluster(ctx, func(ctx context.Context, s *cluster.Session, role cluster.Role) (*cluster.Cluster, error) {
		own := source
		name, err := own.ChooseName(ctx, s, o.Cluster, role)
		if err != nil {
			return nil, err
		}
		c, err := s.OpenSource(own, name)
		if err == nil {
			s.Sweep(ctx, c.Spool().Dir)
		}
		return c, err
	})
}

// OpenConfig returns a cluster of a configuration file, which each call reads again. An empty file is searched as by
// the commands, and an empty name means the only cluster. The variables of the configuration's environment file are set
// in this process, unless it has them.
func OpenConfig(ctx context.Context, file, name string) (*Cluster, error) {
	path, err := config.Find(file)
	if err != nil {
		return nil, err
	}

	return newCluster(ctx, func(_ context.Context, s *cluster.Session, _ cluster.Role) (*cluster.Cluster, error) {
		switch err := config.UseEnvironment(path); {
		case errors.As(err, new(config.Problems)):
			return nil, err
		case err != nil:
			s.Operator.Log().Warn(err.Error())
		}
		cfg, err := s.LoadConfig(path, config.LoadTolerant)
		if err != nil {
			return nil, err
		}
		return s.Open(cfg, name)
	})
}

// newCluster opens a cluster once, so that a mistake in the options is reported early.
func newCluster(ctx context.Context,
	open func(context.Context, *cluster.Session, cluster.Role) (*cluster.Cluster, error)) (*Cluster, error) {
	c := &Cluster{open: open}
	nothing := func(context.Context, *cluster.Cluster) error { return nil }
	if err := c.call(ctx, "backup", cluster.Writer, nothing); err != nil {
		return nil, err
	}
	return c, nil
}

// call does the work of one method in a session of its own, as the command with this name does.
func (c *Cluster) call(ctx context.Context, command string, role cluster.Role,
	work func(context.Context, *cluster.Cluster) error) error {
	if err := dbfile.CheckMain(); err != nil {
		return err
	}
	session := newSession(cluster.Unattended{Logger: c.Log})
	defer session.Close()
	session.ChooseSurvey(command)

	ctx = etcd.WithSharedLogins(ctx)
	opened, err := c.open(ctx, session, role)
	if err != nil {
		return err
	}
	return work(ctx, opened)
}

// newSession returns a session whose records name the version of this module.
func newSession(op cluster.Operator) *cluster.Session {
	version := "dev"
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == "github.com/requorum/requorum" && module.Version != "(devel)" {
				version = module.Version
			}
		}
	}
	return cluster.NewSession(op, cluster.Unattended{}, version)
}

// A Refusal is an error which means that the call could have lost data, and has changed nothing. Its text names the
// flag of the command that accepts the risk.
type Refusal = agents.Refusal

// ExitCode returns the exit code with which a command reports an error: 0 for nil, 2 for a wrong option, 3 if the work
// is partly done, 10 if there is no such backup, 12 if the key is missing, 13 for damage, and 14 for a [Refusal].
func ExitCode(err error) int { return exitcode.Of(err) }
