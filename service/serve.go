package service

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/schedules"
	"github.com/requorum/requorum/storage"
)

// Options are what the service needs from the program.
type Options struct {
	Session *cluster.Session // its operator's log gets all events
	Commit  string           // of this program, for metrics

	Reload <-chan os.Signal // reads the configuration again for each signal; can be nil
	BackUp <-chan os.Signal // starts a backup of each cluster for each signal; can be nil
}

// Run serves the clusters of a configuration until ctx ends, and then waits for the current runs and for their
// notifications. load reads the configuration, at the start and for each reload. Run returns an error only if it cannot
// start.
func Run(ctx context.Context, load func() (*config.Config, error), o Options) error {
	var moments momentLog // outlasts reloads
	p := newProgram(o)
	p.Load = load
	p.Open = func(ctx context.Context, cfg *config.Config, cl *config.Cluster,
		stores map[string]storage.Store) (servedCluster, error) {
		c := o.Session.Of(cfg, cl)
		c.Stores = stores
		return newServedCluster(ctx, c, &moments)
	}
	return p.run(ctx)
}

// A program is the process that serves, with the way to its clusters. Tests replace Open by a simulated etcd.
type program struct {
	Options
	Host, User, Version string
	Log                 *slog.Logger

	Load func() (*config.Config, error)
	// Open returns a cluster of a configuration. stores are the open stores of that configuration, by name.
	Open func(ctx context.Context, cfg *config.Config, cl *config.Cluster,
		stores map[string]storage.Store) (servedCluster, error)
	// Complete adds what a suggested command needs to find the cluster. It can be nil.
	Complete func(message.Command) message.Command
}

func newProgram(o Options) program {
	return program{Options: o, Host: cluster.Hostname(), User: cluster.DescribeUser(), Version: o.Session.Version,
		Log: o.Session.Operator.Log()}
}

// server is one call of Run.
type server struct {
	program
	started *config.Config // the configuration at the start
	loaded  *loadedConfig
	service *service
	events  *events
	renewal *renewal                        // only supervise uses it
	opened  atomic.Pointer[[]servedCluster] // of the configuration in use
}

func (p program) run(ctx context.Context) error {
	ctx = etcd.WithoutSharedLogins(ctx) // the service outlasts restores

	cfg, err := p.Load()
	if err != nil {
		return err
	}
	s := &server{program: p, started: cfg, renewal: newRenewal(cfg)}
	if s.events, err = newEvents(p, cfg); err != nil {
		return err
	}
	clusters, err := s.clusters(ctx, cfg)
	if err != nil {
		return err
	}
	s.service = newService(serviceOptions{
		Elector: newElector(cfg.Election, p.Host, p.Log), AtOnce: cfg.Serve.RunsAtOnce,
		Grace: time.Duration(cfg.Serve.Grace), Classify: classify, Complete: p.Complete,
		Host: p.Host, Version: p.Version, Events: s.events, Log: p.Log,
	})
	s.events.service = s.service
	s.loaded = newLoadedConfig(cfg, p.Log)
	defer s.loaded.close()
	api := api{Service: s.service, Metrics: s.loaded.recordScrapes(s.events.metrics.Handler()), Token: cfg.Serve.Bearer(),
		Notices: func() []string { return s.loaded.notices().Lines() }}
	stopHTTP, err := listen(ctx, cfg.Serve, api.Handler(), p.Log)
	if err != nil {
		return err
	}
	defer stopHTTP()
	p.Log.Info("the service is running", "clusters", len(clusters), "version", p.Version, "configuration", cfg.File)

	notifications, stopNotifications := context.WithCancel(context.WithoutCancel(ctx))
	defer stopNotifications()
	var runs, notifier sync.WaitGroup
	runs.Go(func() { s.service.Run(ctx, clusters) })
	runs.Go(func() { s.sweepRegularly(ctx) })
	runs.Go(func() { s.deliverRegularly(ctx) })
	notifier.Go(func() { s.events.notifier.Run(notifications) })
	s.supervise(ctx)
	runs.Wait()
	stopNotifications() // after the last runs, so that people are notified of their problems
	notifier.Wait()
	p.Log.Info("stopped")
	return nil
}

// supervise reloads the configuration on request, follows renewed secrets, and reports the state of serve to systemd,
// until ctx ends.
func (s *server) supervise(ctx context.Context) {
	manager := systemd{log: s.Log}
	var watchdog <-chan time.Time
	if every := manager.watchdog(); every > 0 {
		tick := time.NewTicker(every / 3)
		defer tick.Stop()
		watchdog = tick.C
	}
	files := time.NewTicker(renewalInterval)
	defer files.Stop()
	select {
	case <-s.service.Begun():
		manager.ready()
	case <-ctx.Done():
	}
	for {
		select {
		case <-ctx.Done():
			manager.stopping()
			return
		case <-watchdog:
			if err := s.service.Alive(); err != nil {
				s.Log.Error("the service does not respond, so the watchdog of systemd is not notified", "error", err)
				continue
			}
			manager.alive()
		case <-s.Reload:
			manager.reloading()
			s.reload(ctx)
			manager.ready()
		case <-files.C:
			s.renew(ctx)
			s.loaded.compareFile()
		case <-s.BackUp:
			for name := range s.renewal.cfg.Clusters {
				if err := s.service.Demand(name); err != nil {
					s.Log.Info("no further backup is started: "+err.Error(), "cluster", name, "reason", err)
				}
			}
		}
	}
}

// reload applies the changed configuration. If it is invalid, reload reports this as a problem and applies nothing.
func (s *server) reload(ctx context.Context) {
	cfg, err := s.Load()
	var clusters []clusterJobs
	var to config.Receivers
	var files *renewal
	if err == nil {
		files = newRenewal(cfg)
		to, err = config.NewReceivers(cfg, s.Host, s.events.receivers)
	}
	if err == nil {
		clusters, err = s.clusters(ctx, cfg)
	}
	s.events.metrics.Reloaded(err == nil, time.Now())
	if err != nil {
		s.service.Raise("reload", message.Finding{Name: ReloadRefused, Severity: message.Warning,
			What:   "the changed configuration is refused, the one before stays: " + err.Error(),
			Advice: "correct it, try it with requorum config check, and reload again"})
		return
	}
	s.service.Clear("reload")
	s.renewal = files
	s.loaded.set(cfg)
	before := s.started.Serve
	// These settings apply immediately.
	before.Watch, before.RunsAtOnce, before.Grace = cfg.Serve.Watch, cfg.Serve.RunsAtOnce, cfg.Serve.Grace
	if !reflect.DeepEqual(cfg.Serve, before) || !reflect.DeepEqual(cfg.Election, s.started.Election) {
		s.service.Raise("restart", message.Finding{Name: RestartNeeded, Severity: message.Warning,
			What: "election, or where and how serve listens, has changed in the configuration: " +
				"that holds from the next start on",
			Advice: "restart serve when it suits"})
	} else {
		s.service.Clear("restart")
	}
	s.service.Limit(cfg.Serve.RunsAtOnce, time.Duration(cfg.Serve.Grace))
	s.events.setReceivers(to)
	s.events.setClusters(cfg)
	s.service.Apply(clusters)
	s.Log.Info("the configuration is reloaded", "clusters", len(clusters))
}

// listen serves metrics and the API until stop is called. It returns an error if the address is in use.
func listen(ctx context.Context, s config.Serve, api http.Handler, log *slog.Logger) (stop func(), err error) {
	secure, err := s.TLSConfig(time.Now)
	if err != nil {
		return nil, err
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", s.Listen)
	if err != nil {
		return nil, fmt.Errorf("listening for metrics and the API: %w; if an earlier serve has this address, "+
			"stop it; else use another address with --listen or serve.listen", err)
	}

	scheme := "http"
	if secure != nil {
		scheme = "https"
	}
	log.Info(fmt.Sprintf("the status page is at %s://%s", scheme, l.Addr()),
		"address", l.Addr().String(), "tls", secure != nil)
	if secure != nil {
		secure.NextProtos = []string{"h2", "http/1.1"}
		l = tls.NewListener(l, secure)
	}
	server := newServer(api)
	server.ErrorLog = slog.NewLogLogger(log.Handler(), slog.LevelDebug)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("metrics and the API are not served any more", "error", err)
		}
	}()
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		if err := server.Shutdown(ctx); err != nil {
			_ = server.Close()
		}
		<-done
	}, nil
}

// newElector returns the elector that shares the clusters among replicas, or nil if no election is configured.
func newElector(e *config.Election, host string, log *slog.Logger) elector {
	if e == nil {
		return nil
	}
	var endpoints []string
	for _, u := range e.Endpoints {
		endpoints = append(endpoints, string(u))
	}
	lease := time.Duration(e.Lease)
	return schedules.NewElector(schedules.ElectorOptions{
		Prefix: e.Prefix, ID: fmt.Sprintf("%s/%d", host, os.Getpid()), Lease: lease, Log: log,
		Connect: func(context.Context) (*clientv3.Client, error) {
			secure, err := e.TLSConfig(time.Now)
			if err != nil {
				return nil, err
			}
			username, password, err := e.Credentials()
			if err != nil {
				return nil, err
			}
			return clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: secure, Username: username,
				Password: password.Reveal(), DialTimeout: lease / 2, DialKeepAliveTime: 10 * time.Second,
				DialKeepAliveTimeout: 3 * time.Second, Logger: zap.NewNop()})
		},
	})
}

// sweepEvery is the interval in which serve sweeps the spool.
const sweepEvery = time.Minute

// sweepRegularly sweeps the spool of the configuration in use, until ctx ends.
func (s *server) sweepRegularly(ctx context.Context) {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.Session.Sweep(ctx, s.loaded.spoolDir())
		}
	}
}
