package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"filippo.io/age"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/identity"
	"github.com/requorum/requorum/internal/recovery/podpatroni"
	"github.com/requorum/requorum/internal/recovery/summary"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/internal/store/seal"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A target is a cluster with its configuration. Its methods turn the configuration into options of each package.
type target struct {
	*Env
	cfg     *config.Config
	cluster *config.Cluster
	// That are open already, by name, for several targets; nil: each repository opens its own.
	stores map[string]storage.Store
	urls   []string // of the stores, where flags describe the cluster; nil: a configuration does
	noPods error    // why the members of a StatefulSet are unknown

	identity *seal.IdentityFile // if it was read already
	progress restore.Progress   // of restores, if it is not the reporter
	brief    *summary.Writer    // see narrate; nil for other commands, and with -v
}

// withLog returns the same target with another log.
func (t *target) withLog(log *slog.Logger) *target {
	own := *t
	own.Env = t.clone()
	own.logger = log
	return &own
}

// withOwnLogins is like withLog, for a scheduled run that must not share its SSH logins with other runs.
func (t *target) withOwnLogins(log *slog.Logger) (own *target, logOut func()) {
	own = t.withLog(log)
	own.ssh = nil
	return own, own.closeSSH
}

// key returns the complete name of a key of the cluster.
func (t *target) key(name string) string { return "clusters." + t.cluster.Name + "." + name }

// withPods adds the members of a StatefulSet. Backups work without them.
func (t *target) withPods() *target {
	t.cluster, t.noPods = t.cluster.WithPods(context.Background()) // which has a short limit
	return t
}

// waitWhileBusy returns a context in which a busy store is asked again for as long as a scheduled run may take. A
// person can stop the command earlier.
func (t *target) waitWhileBusy(ctx context.Context) context.Context {
	limit := time.Duration(t.cluster.Schedules.Deadline)
	return storage.WhileBusy(ctx, limit, func(err error) { t.printNote("%v: asked again for up to %s", err, limit) })
}

// breakerWait is how long an unreachable store is not asked again if there are other stores.
const breakerWait = 30 * time.Second

// repository opens the backups of the cluster in its stores.
func (t *target) repository(ctx context.Context) (*repository.Repository, error) {
	o, err := t.repositoryOptions(ctx)
	if err != nil {
		return nil, err
	}
	return repository.New(o)
}

func (t *target) repositoryOptions(ctx context.Context) (repository.Options, error) {
	o := repository.Options{Cluster: t.cluster.Name, Path: t.cluster.Path, Log: t.log(),
		SweepAfter: time.Duration(t.cluster.SweepAfter), Identities: t.identities, Trust: t.cluster.Trust()}
	o.Trust.AllowUnsigned = t.allowUnsigned
	if t.cluster.Capture > 0 {
		o.Queue = changes.QueueIn(t.spool().Dir, t.cluster.Name)
	}
	for _, name := range t.cluster.Stores {
		s, open := t.stores[name]
		if !open {
			var err error
			st := t.cfg.Stores[name]
			if st == nil { // config check continues with a broken configuration
				return o, fmt.Errorf("there is no store %s", name)
			}
			if err := t.cfg.Require("stores." + name); err != nil {
				return o, err
			}
			if s, err = st.OpenRetrying(ctx); err != nil {
				return o, err
			}
			if t.stores != nil { // a command about all clusters waits only once for an unreachable store
				s = storage.Spare(s, breakerWait, nil)
				t.stores[name] = s
			}
		}
		if len(t.cluster.Stores) > 1 {
			s = storage.Spare(s, breakerWait, nil)
		}
		o.Stores = append(o.Stores, repository.Named{Name: name, Store: s})
	}
	for _, r := range t.cluster.Recipients {
		to, err := seal.ParseRecipient(string(r))
		if err != nil {
			return o, err
		}
		o.Recipients = append(o.Recipients, to)
	}
	return o, nil
}

// identities reads the secret keys. Only commands that decrypt backups need permission to read them.
func (t *target) identities() (ids []age.Identity, err error) {
	if t.cluster.IdentityFile == "" {
		return nil, nil
	}
	if t.identity != nil {
		ids, err = t.identity.Parse()
	} else {
		ids, err = seal.ReadIdentities(string(t.cluster.IdentityFile))
	}
	if err != nil {
		return nil, keyError{usage("cluster %s: %v", t.cluster.Name, err), err}
	}
	return ids, nil
}

// A keyError is a usage error that keeps its cause, so that a missing right can be told from a lost key.
type keyError struct {
	error
	cause error
}

func (e keyError) Unwrap() []error { return []error{e.error, e.cause} }

// dial prepares clients of the endpoints. Nothing is sent yet.
func (t *target) dial() (*cluster.Client, error) {
	return t.dialTo(nil)
}

// dialTo is like dial, with other endpoints.
func (t *target) dialTo(endpoints []string) (*cluster.Client, error) {
	o, err := t.connection(t.cluster.Connection)
	if err != nil {
		return nil, err
	}
	if endpoints != nil {
		o.Endpoints = endpoints
	}
	if len(o.Endpoints) == 0 && t.urls != nil {
		return nil, usage("--endpoints is missing: beside --store the configuration does not count")
	}
	if len(o.Endpoints) == 0 {
		return nil, usage("cluster %s has no endpoints: give them in the configuration", t.cluster.Name)
	}
	return cluster.Dial(o)
}

func (t *target) connection(c config.Connection) (cluster.Options, error) {
	o := cluster.Options{DialTimeout: time.Duration(t.cluster.Snapshot.DialTimeout),
		Dial: t.cluster.EtcdDialer(t.sshTunnel()), Log: t.log()}
	for _, e := range c.Endpoints {
		o.Endpoints = append(o.Endpoints, string(e))
	}
	for _, m := range t.cluster.Members {
		o.Members = append(o.Members, cluster.KnownMember{PeerURL: string(m.PeerURL), ClientURL: string(m.ClientURL)})
	}
	err := t.cfg.Require(t.key("tls"), t.key("password_file"))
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
	return o, nil
}

// configured returns the members in the configuration, to compare them with the cluster that was reached.
func (t *target) configured() identity.Configuration { return t.cluster.Identity(t.dialTo) }

// agents returns the agents of the cluster, and their deadlines by their names.
func (t *target) agents() ([]agents.Configured, map[string]time.Duration, error) {
	if err := t.cfg.Require(t.key("agents")); err != nil {
		return nil, nil, err
	}
	return t.cluster.NewAgents(t.cluster.AgentDialer(t.sshTunnel()))
}

// podFinder returns the finder of PostgreSQL in pods.
func (t *target) podFinder() *podpatroni.Finder {
	return &podpatroni.Finder{Prefixes: t.cluster.KubernetesPrefixes(), Dial: t.cluster.PodDialer(t.sshTunnel())}
}

// allAgents is like agents, without the deadlines.
func (t *target) allAgents() ([]agents.Configured, error) {
	all, _, err := t.agents()
	return all, err
}

// selection returns the keys without a lease that the agents read.
func selection(configured []agents.Configured) dbfile.Select {
	return dbfile.Select(agents.Selection(configured))
}

// agentFacts returns how a backup records the agents. It warns of leased keys about which a restore would ask.
func (t *target) agentFacts() (backup.Agents, error) {
	configured, _, err := t.agents()
	if err != nil {
		return backup.Agents{}, err
	}
	return backup.Agents{
		Select: selection(configured),
		Facts: func(ctx context.Context, kv backup.KeyReader) (catalog.Facts, []string, error) {
			facts, err := agents.Facts(ctx, kv, configured)
			decision, ghostErr := agents.Ghosts(kv, configured,
				agents.Options{KeepPrefixes: prefixes(t.cluster.KeepLeased)})
			early := agents.Keyless(configured, kv.Keys)
			for _, r := range decision.Refusals {
				if r.Configurable {
					early = append(early,
						"a restore will ask: "+r.What+" (agents or keep_leased in the configuration answer that now)")
				}
			}
			return facts, early, errors.Join(err, ghostErr)
		},
	}, nil
}
