package wiring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"filippo.io/age"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/setup"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/repository"
)

// A Target is a cluster with its configuration. Its methods turn the configuration into options of each package.
type Target struct {
	*Env
	Config  *config.Config
	Cluster *config.Cluster
	// That are open already, by name, for several targets; nil: each repository opens its own.
	Stores map[string]storage.Store
	urls   []string // of the stores, where flags describe the cluster; nil: a configuration does
	NoPods error    // why the members of a StatefulSet are unknown

	// HasDefaultEndpoint means that no flag or variable names endpoints, so the etcd there can be another cluster.
	HasDefaultEndpoint bool

	File         *history.Source       // replaces the backups; see [SourceFlags.UseFile]
	IdentityFile *archive.IdentityFile // if it was read already
	Progress     restore.Progress      // of restores, if it is not the reporter
	Summary      *restore.Summary      // see Narrate; nil for other commands

	alsoChosen      []string        // see Choosing
	configuredQueue archive.Queue   // see UseConfiguredQueue
	kept            *keptRepository // see TargetWithOneRepository
}

// WithLog returns the same target with another log.
func (t *Target) WithLog(log *slog.Logger) *Target {
	own := *t
	own.Env = t.Clone()
	own.Logger, own.diskWarnings = log, &sync.Map{}
	return &own
}

// WithOwnLogins is like WithLog, for a scheduled run that must not share its SSH logins with other runs.
func (t *Target) WithOwnLogins(log *slog.Logger) (own *Target, logOut func()) {
	own = t.WithLog(log)
	own.SSH = nil
	return own, own.closeSSH
}

// Key returns the complete name of a key of the cluster.
func (t *Target) Key(name string) string { return "clusters." + t.Cluster.Name + "." + name }

// WithPods adds the members of a StatefulSet. Backups work without them.
func (t *Target) WithPods() *Target {
	t.Cluster, t.NoPods = t.Cluster.WithPods(context.Background()) // which has a short limit
	return t
}

// WaitWhileBusy returns a context in which a busy store is asked again for as long as a scheduled run may take. A
// person can stop the command earlier.
func (t *Target) WaitWhileBusy(ctx context.Context) context.Context {
	limit := time.Duration(t.Cluster.Schedules.Deadline)
	return storage.WhileBusy(ctx, limit, func(err error) { t.PrintNote("%v: asked again for up to %s", err, limit) })
}

// breakerWait is how long an unreachable store is not asked again if there are other stores.
const breakerWait = 30 * time.Second

// A keptRepository is the repository of a target, once it is open.
type keptRepository struct {
	mu   sync.Mutex
	repo *repository.Repository
}

// TargetWithOneRepository returns a target that opens its repository only once, so that later listings know the
// signatures that an earlier one has checked.
func TargetWithOneRepository(env *Env, cfg *config.Config, cl *config.Cluster) *Target {
	return &Target{Env: env, Config: cfg, Cluster: cl, kept: new(keptRepository)}
}

// Repository opens the backups of the cluster in its stores.
func (t *Target) Repository(ctx context.Context) (_ *repository.Repository, err error) {
	if t.kept == nil {
		return openRepository(ctx, t)
	}
	t.kept.mu.Lock()
	defer t.kept.mu.Unlock()
	if t.kept.repo == nil {
		t.kept.repo, err = openRepository(ctx, t)
	}
	return t.kept.repo, err
}

func openRepository(ctx context.Context, t *Target) (*repository.Repository, error) {
	o, err := t.RepositoryOptions(ctx)
	if err != nil {
		return nil, err
	}
	return repository.New(o)
}

// RepositoryOptions opens the stores of the cluster, and returns them with its keys and signers.
func (t *Target) RepositoryOptions(ctx context.Context) (repository.Options, error) {
	o := repository.Options{Cluster: t.Cluster.Name, Path: t.Cluster.Path, Log: t.Log(),
		SweepAfter: time.Duration(t.Cluster.SweepAfter), Identities: t.Identities, Trust: t.Cluster.Trust()}
	o.Trust.AllowUnsigned, o.Trust.UsesInventory, o.Trust.Cache = t.AllowUnsigned, t.usesInventory, t.cache
	o.Unencrypted, o.FindEncrypted = t.Cluster.Unencrypted, setup.FindEncrypted(t.Dial)
	queue := QueueOf(t)
	isServedHere := t.IsByFlags() && queue.HasChanges(ctx) // only the flags of serve show that changes are captured
	if t.Cluster.Capture > 0 || isServedHere {
		o.Queue = queue
	}
	for _, name := range t.Cluster.Stores {
		s, open := t.Stores[name]
		if !open {
			var err error
			st := t.Config.Stores[name]
			if st == nil { // config check continues with a broken configuration
				return o, fmt.Errorf("there is no store %s", name)
			}
			if err := t.Config.Require("stores." + name); err != nil {
				return o, err
			}
			if s, err = st.OpenRetrying(ctx); err != nil {
				return o, err
			}
			if st.File == nil { // a directory remembers by itself that it hangs
				s = storage.BreakOnTimeout(s, t.hanging, st.URL())
			}
			if t.Stores != nil { // a command about all clusters waits only once for an unreachable store
				s = storage.Spare(s, breakerWait, nil)
				t.Stores[name] = s
			}
		}
		if len(t.Cluster.Stores) > 1 {
			s = storage.Spare(s, breakerWait, nil)
		}
		o.Stores = append(o.Stores, repository.Named{Name: name, Store: s})
		if st := t.Config.Stores[name]; st != nil {
			o.Trust.Cache = o.Trust.Cache.Scoped(st.URL())
			if st.File == nil {
				o.Buckets = append(o.Buckets, name)
			}
		}
	}
	for _, r := range t.Cluster.Recipients {
		to, err := archive.ParseRecipient(string(r))
		if err != nil {
			return o, err
		}
		o.Recipients = append(o.Recipients, to)
	}
	return o, nil
}

// QueueOf returns the queue that a capture of the cluster has on this machine. It need not exist.
func QueueOf(t *Target) archive.Queue {
	return cmp.Or(t.configuredQueue, archive.QueueIn(t.Spool().Dir, t.Cluster.QueueName()))
}

// Identities reads the secret keys. Only commands that decrypt backups need permission to read them.
func (t *Target) Identities() (ids []age.Identity, err error) {
	if t.Cluster.IdentityFile == "" {
		return nil, nil
	}
	if t.IdentityFile != nil {
		ids, err = t.IdentityFile.Parse()
	} else {
		ids, err = archive.ReadIdentities(string(t.Cluster.IdentityFile))
	}

	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, keyError{cli.Usage("the key that decrypts the backups of %s is missing: %s does not exist",
			message.ClusterName(t.Cluster.Name), t.Cluster.IdentityFile), err}
	case err != nil:
		return nil, keyError{cli.Usage("cluster %s: %v", t.Cluster.Name, err), err}
	}
	return ids, nil
}

// A keyError is a usage error that keeps its cause, so that a missing right can be told from a lost key.
type keyError struct {
	error
	cause error
}

func (e keyError) Unwrap() []error { return []error{e.error, e.cause} }

// Is makes the error of a missing file a [cli.ErrNoKeyFile].
func (e keyError) Is(target error) bool {
	return target == cli.ErrNoKeyFile && errors.Is(e.cause, fs.ErrNotExist)
}

// Dial prepares clients of the endpoints. Nothing is sent yet.
func (t *Target) Dial() (*etcd.Client, error) {
	return t.DialTo(nil)
}

// DialTo is like Dial, with other endpoints. If the user has typed them, call [Choosing] first.
func (t *Target) DialTo(endpoints []string) (*etcd.Client, error) {
	o, err := t.Connection(t.Cluster.Connection)
	if err != nil {
		return nil, err
	}
	if endpoints != nil {
		o.Endpoints = endpoints
	} else {
		o.Memory = backup.MemberMemory(t.Repository, t.Cluster.QueueName(), t.Spool().Dir)
		if o.TLS == nil && len(t.Cluster.Signers) == 0 { // no manifest would count, so no store is waited for
			o.Memory.NewestBackup = nil
		}
	}
	if len(o.Endpoints) == 0 && t.IsByFlags() {
		return nil, cli.Usage("--endpoints is missing: with --store, the configuration file is not read")
	}
	if len(o.Endpoints) == 0 {
		return nil, cli.Usage("cluster %s has no endpoints: give them in the configuration", t.Cluster.Name)
	}
	return etcd.Dial(o)
}

// Connection returns the options for a client of etcd. It reads the files of TLS and of the password.
func (t *Target) Connection(c config.Connection) (etcd.Options, error) {
	o := etcd.Options{DialTimeout: time.Duration(t.Cluster.Snapshot.DialTimeout),
		Dial: t.Cluster.EtcdDialer(t.sshTunnel()), Log: t.Log()}
	for _, e := range c.Endpoints {
		o.Endpoints = append(o.Endpoints, string(e))
	}
	for _, m := range t.Cluster.Members {
		o.Members = append(o.Members, etcd.KnownMember{PeerURL: string(m.PeerURL), ClientURL: string(m.ClientURL)})
	}
	err := t.Config.Require(t.Key("tls"), t.Key("password_file"))
	if err != nil {
		return o, err
	}
	if o.TLS, err = c.TLSConfig(time.Now); err != nil {
		return o, err
	}
	username, password, err := c.Credentials()
	if err != nil {
		return o, err
	}
	o.Username, o.Password = username, password.Reveal()
	protectPassword(t, &o)
	return o, nil
}

// Configured returns the members in the configuration, to compare them with the cluster that was reached.
func (t *Target) Configured() history.ConfiguredCluster { return t.Cluster.Identity(t.DialTo) }

// Agents returns the agents of the cluster, and their deadlines by their names.
func (t *Target) Agents() ([]agents.Configured, map[string]time.Duration, error) {
	if err := t.Config.Require(t.Key("agents")); err != nil {
		return nil, nil, err
	}
	return t.Cluster.NewAgents(t.Cluster.AgentDialer(t.sshTunnel()))
}

// PodFinder returns the finder of PostgreSQL in pods.
func (t *Target) PodFinder() *patroni.PodFinder {
	return &patroni.PodFinder{Prefixes: t.Cluster.KubernetesPrefixes(), Dial: t.Cluster.PodDialer(t.sshTunnel())}
}

// AllAgents is like Agents, without the deadlines.
func (t *Target) AllAgents() ([]agents.Configured, error) {
	all, _, err := t.Agents()
	return all, err
}

// agentFacts returns how a backup records the agents.
func (t *Target) agentFacts() (backup.Agents, error) {
	configured, _, err := t.Agents()
	if err != nil {
		return backup.Agents{}, err
	}

	// A restore by flags holds every scope of Patroni, so none lacks a configuration.
	restore := agents.Options{KeepPrefixes: Prefixes(t.Cluster.KeepLeased), OpenPaused: t.IsByFlags()}
	return backup.AgentFacts(configured, restore), nil
}
