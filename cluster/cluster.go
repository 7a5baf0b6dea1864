// Package cluster opens one configured cluster: its stores, its keys, its clients and its hosts. It has the workflows
// of backup, restore and drill with their refusals, so that the commands, the service and Go programs meet the same
// ones. It knows no terminal and no flags.
//
// Its names can change. Programs use package requorum.
package cluster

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
	"github.com/requorum/requorum/cluster/names"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/repository"
)

// A Cluster is one cluster of a configuration. It connects to nothing until a method needs it.
type Cluster struct {
	Session  *Session
	Config   *config.Config
	Settings *config.Cluster // of this cluster

	// Stores are open already, by name, and shared with other clusters. It can be nil.
	Stores map[string]storage.Store
	NoPods error // why the members of a StatefulSet are unknown

	// HasDefaultEndpoint means that no flag or variable names endpoints, so the etcd there can be another cluster.
	HasDefaultEndpoint bool

	File         *history.Source       // replaces the backups; usually nil
	IdentityFile *archive.IdentityFile // if it was read already

	urls            []string        // of the stores, if a Source describes the cluster; nil: a configuration does
	isNameless      bool            // a Source describes the cluster, with neither a name nor a path
	alsoChosen      []string        // see Choosing
	configuredQueue archive.Queue   // see useConfiguredQueue
	kept            *keptRepository // see WithOneRepository
	buckets         *openBuckets    // see openStore; can be nil
	given           *given          // see OpenRepository; usually nil
}

// Open returns the cluster with a name. The name can be empty if the configuration has only one.
func (s *Session) Open(cfg *config.Config, name string) (*Cluster, error) {
	cl, err := cfg.Cluster(name)
	if err != nil {
		return nil, message.Usage("%v", err)
	}
	return s.Of(cfg, cl).WithPods(), nil
}

// Of is like [Session.Open], but does not ask Kubernetes for the members of a StatefulSet.
func (s *Session) Of(cfg *config.Config, cl *config.Cluster) *Cluster {
	return &Cluster{Session: s, Config: cfg, Settings: cl, buckets: new(openBuckets)}
}

// All returns the clusters of a configuration. They share their stores, so an unreachable one is waited for once.
func (s *Session) All(cfg *config.Config) (all []*Cluster) {
	stores := make(map[string]storage.Store)
	for _, cl := range cfg.Sorted() {
		c := s.Of(cfg, cl)
		c.Stores = stores
		all = append(all, c)
	}
	return all
}

// Log returns the operator's log.
func (c *Cluster) Log() *slog.Logger { return c.Session.Operator.Log() }

// Note shows the operator a line.
func (c *Cluster) Note(format string, args ...any) { c.Session.Operator.Note(format, args...) }

// Reporter returns the operator's progress bars. A nil result shows nothing.
func (c *Cluster) Reporter() *progress.Reporter { return c.Session.Operator.Progress() }

// WithLog returns the same cluster for a job of the service, whose log lines go to log.
func (c *Cluster) WithLog(log *slog.Logger) *Cluster {
	own := *c
	own.Session = c.Session.For(loggingOperator{c.Session.Operator, log})
	return &own
}

// WithOwnLogins is like WithLog, for a scheduled run that must not share its SSH logins with other runs.
func (c *Cluster) WithOwnLogins(log *slog.Logger) (own *Cluster, logOut func()) {
	own = c.WithLog(log)
	own.Session.SSH = nil
	return own, own.Session.LogOut
}

// WithOneRepository returns the same cluster, which opens its repository only once. Later listings then know the
// signatures that an earlier one has checked.
func (c *Cluster) WithOneRepository() *Cluster {
	own := *c
	own.kept = new(keptRepository)
	return &own
}

// Key returns the complete name of a key of the cluster.
func (c *Cluster) Key(name string) string { return "clusters." + c.Settings.Name + "." + name }

// WithPods adds the members of a StatefulSet. Backups work without them.
func (c *Cluster) WithPods() *Cluster {
	c.Settings, c.NoPods = c.Settings.WithPods(context.Background()) // which has a short limit
	return c
}

// waitWhileBusy returns a context in which a busy store is asked again for as long as a scheduled run may take. A
// person can stop the command earlier.
func (c *Cluster) waitWhileBusy(ctx context.Context) context.Context {
	limit := time.Duration(c.Settings.Schedules.Deadline)
	return storage.WhileBusy(ctx, limit, func(err error) { c.Note("%v: asked again for up to %s", err, limit) })
}

// breakerWait is how long an unreachable store is not asked again if there are other stores.
const breakerWait = 30 * time.Second

// A keptRepository is the repository of a target, once it is open.
type keptRepository struct {
	mu   sync.Mutex
	repo *repository.Repository
}

// Repository opens the backups of the cluster in its stores.
func (c *Cluster) Repository(ctx context.Context) (_ *repository.Repository, err error) {
	if c.kept == nil {
		return c.openRepository(ctx)
	}
	c.kept.mu.Lock()
	defer c.kept.mu.Unlock()
	if c.kept.repo == nil {
		c.kept.repo, err = c.openRepository(ctx)
	}
	return c.kept.repo, err
}

func (c *Cluster) openRepository(ctx context.Context) (*repository.Repository, error) {
	o, err := c.repositoryOptions(ctx)
	if err != nil {
		return nil, err
	}
	return repository.New(o)
}

// repositoryOptions opens the stores of the cluster, and returns them with its keys and signers.
func (c *Cluster) repositoryOptions(ctx context.Context) (repository.Options, error) {
	if c.given != nil {
		return c.given.repositoryOptions(names.FindEncrypted(c.Dial)), nil
	}

	o := repository.Options{Cluster: c.Settings.Name, Path: c.Settings.Path, Log: c.Log(),
		SweepAfter: time.Duration(c.Settings.SweepAfter), Identities: c.Identities, Trust: c.Settings.Trust()}
	o.Trust.AllowUnsigned = c.Session.AllowUnsigned
	o.Trust.UsesInventory, o.Trust.Cache = c.Session.UsesInventory, c.Session.Cache
	o.Unencrypted, o.FindEncrypted = c.Settings.Unencrypted, names.FindEncrypted(c.Dial)
	queue := c.Queue()
	isServedHere := c.IsByFlags() && queue.HasChanges(ctx) // only the flags of serve show that changes are captured
	if c.Settings.Capture > 0 || isServedHere {
		o.Queue = queue
	}
	for _, name := range c.Settings.Stores {
		s, open := c.Stores[name]
		if !open {
			var err error
			st := c.Config.Stores[name]
			if st == nil { // config check continues with a broken configuration
				return o, fmt.Errorf("there is no store %s", name)
			}
			if err := c.Config.Require("stores." + name); err != nil {
				return o, err
			}
			if s, err = c.openStore(ctx, st); err != nil {
				return o, err
			}
			if c.Stores != nil { // a command about all clusters waits only once for an unreachable store
				s = storage.Spare(s, breakerWait, nil)
				c.Stores[name] = s
			}
		}
		if len(c.Settings.Stores) > 1 {
			s = storage.Spare(s, breakerWait, nil)
		}
		o.Stores = append(o.Stores, repository.Named{Name: name, Store: s})
		if st := c.Config.Stores[name]; st != nil {
			o.Trust.Cache = o.Trust.Cache.Scoped(st.URL())
			if st.File == nil {
				o.Buckets = append(o.Buckets, name)
			}
		}
	}
	for _, r := range c.Settings.Recipients {
		to, err := archive.ParseRecipient(string(r))
		if err != nil {
			return o, err
		}
		o.Recipients = append(o.Recipients, to)
	}
	return o, nil
}

// Queue returns the queue that a capture of the cluster has on this machine. It need not exist.
func (c *Cluster) Queue() archive.Queue {
	return cmp.Or(c.configuredQueue, archive.QueueIn(c.Spool().Dir, c.Settings.QueueName()))
}

// Identities reads the secret keys. Only commands that decrypt backups need permission to read them.
func (c *Cluster) Identities() (ids []age.Identity, err error) {
	if c.Settings.IdentityFile == "" {
		return nil, nil
	}
	if c.IdentityFile != nil {
		ids, err = c.IdentityFile.Parse()
	} else {
		ids, err = archive.ReadIdentities(string(c.Settings.IdentityFile))
	}

	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, keyError{message.Usage("the key that decrypts the backups of %s is missing: %s does not exist",
			message.ClusterName(c.Settings.Name), c.Settings.IdentityFile), err}
	case err != nil:
		return nil, keyError{message.Usage("cluster %s: %v", c.Settings.Name, err), err}
	}
	return ids, nil
}

// A keyError is a usage error that keeps its cause, so that a missing right can be told from a lost key.
type keyError struct {
	error
	cause error
}

func (e keyError) Unwrap() []error { return []error{e.error, e.cause} }

// Is makes the error of a missing file a [ErrNoKeyFile].
func (e keyError) Is(target error) bool {
	return target == ErrNoKeyFile && errors.Is(e.cause, fs.ErrNotExist)
}

// Dial prepares clients of the endpoints. Nothing is sent yet.
func (c *Cluster) Dial() (*etcd.Client, error) {
	return c.DialTo(nil)
}

// DialTo is like Dial, with other endpoints. If the user has typed them, call [Cluster.Choosing] first.
func (c *Cluster) DialTo(endpoints []string) (*etcd.Client, error) {
	o, err := c.Connection(c.Settings.Connection)
	if err != nil {
		return nil, err
	}
	if endpoints != nil {
		o.Endpoints = endpoints
	} else {
		o.Memory = backup.MemberMemory(c.Repository, c.Settings.QueueName(), c.Spool().Dir)
		hasNoSigners := len(c.Settings.Signers) == 0 && c.given == nil
		if o.TLS == nil && hasNoSigners { // no manifest would count, so no store is waited for
			o.Memory.NewestBackup = nil
		}
	}
	if len(o.Endpoints) == 0 && c.IsByFlags() {
		return nil, message.Usage("--endpoints is missing: with --store, the configuration file is not read")
	}
	if len(o.Endpoints) == 0 {
		return nil, message.Usage("cluster %s has no endpoints: give them in the configuration", c.Settings.Name)
	}
	return etcd.Dial(o)
}

// Connection returns the options for a client of etcd. It reads the files of TLS and of the password.
func (c *Cluster) Connection(conn config.Connection) (etcd.Options, error) {
	if c.given != nil {
		return c.given.etcd, nil
	}

	o := etcd.Options{DialTimeout: time.Duration(c.Settings.Snapshot.DialTimeout),
		Dial: c.Settings.EtcdDialer(c.Tunnel()), Log: c.Log()}
	for _, e := range conn.Endpoints {
		o.Endpoints = append(o.Endpoints, string(e))
	}
	for _, m := range c.Settings.Members {
		o.Members = append(o.Members, etcd.KnownMember{PeerURL: string(m.PeerURL), ClientURL: string(m.ClientURL)})
	}
	err := c.Config.Require(c.Key("tls"), c.Key("password_file"))
	if err != nil {
		return o, err
	}
	if o.TLS, err = conn.TLSConfig(time.Now); err != nil {
		return o, err
	}
	username, password, err := conn.Credentials()
	if err != nil {
		return o, err
	}
	o.Username, o.Password = username, password.Reveal()
	c.protectPassword(&o)
	return o, nil
}

// Configured returns the members in the configuration, to compare them with the cluster that was reached.
func (c *Cluster) Configured() history.ConfiguredCluster { return c.Settings.Identity(c.DialTo) }

// Agents returns the agents of the cluster, and their deadlines by their names.
func (c *Cluster) Agents() ([]agents.Configured, map[string]time.Duration, error) {
	if err := c.Config.Require(c.Key("agents")); err != nil {
		return nil, nil, err
	}
	return c.Settings.NewAgents(c.Settings.AgentDialer(c.Tunnel()))
}

// PodFinder returns the finder of PostgreSQL in pods.
func (c *Cluster) PodFinder() *patroni.PodFinder {
	return &patroni.PodFinder{Prefixes: c.Settings.KubernetesPrefixes(), Dial: c.Settings.PodDialer(c.Tunnel())}
}

// AllAgents is like Agents, without the deadlines.
func (c *Cluster) AllAgents() ([]agents.Configured, error) {
	all, _, err := c.Agents()
	return all, err
}

// agentFacts returns how a backup records the agents.
func (c *Cluster) agentFacts() (backup.Agents, error) {
	configured, _, err := c.Agents()
	if err != nil {
		return backup.Agents{}, err
	}

	// A restore by flags holds every scope of Patroni, so none lacks a configuration.
	restore := agents.Options{KeepPrefixes: Prefixes(c.Settings.KeepLeased), OpenPaused: c.IsByFlags()}
	return backup.AgentFacts(configured, restore), nil
}

// ErrNoKeyFile means that the configured identity file does not exist.
var ErrNoKeyFile = errors.New("the identity file is missing")
