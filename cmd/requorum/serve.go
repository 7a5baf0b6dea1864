package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"reflect"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/requorum/requorum/internal/config"
	"github.com/requorum/requorum/internal/problem"
	"github.com/requorum/requorum/internal/service"
	"github.com/requorum/requorum/schedules"
)

type serveFlags struct {
	listen    string
	logFormat string
}

func newServeCommand(a *app) *cobra.Command {
	var f serveFlags
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Scheduler, watching, metrics, JSON API, a page for people",
		Long: `Runs the scheduled work of all clusters, watches the clusters, and serves metrics, a JSON API and, at /, a page
for people, until SIGTERM. Then current runs have serve.grace to end, or are undone. The exit code is 0.

SIGHUP reloads the configuration. A valid one applies immediately and stops no run. An invalid one is rejected with an
alert, and the old one stays in use. Several replicas share the clusters if election is configured.`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.serve(cmd.Context(), f) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.listen, "listen", "", "`ADDR` for metrics and the API (default serve.listen of the "+
		"configuration)")
	flags.StringVar(&f.logFormat, "log-format", "text", "`FORMAT` of the log on stderr: text or json")
	return cmd
}

// serveLogger returns the logger of serve, which also logs ordinary events, unless --quiet is set.
func (a *app) serveLogger(format string) (*slog.Logger, error) {
	o := &slog.HandlerOptions{Level: slog.LevelInfo, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		switch v := a.Value; {
		case v.Kind() == slog.KindString && v.String() == "":
			return slog.Attr{}
		case v.Kind() == slog.KindDuration && format == "json": // the default is nanoseconds
			return slog.Float64(a.Key, v.Duration().Seconds())
		}
		return a
	}}
	switch {
	case a.quiet:
		o.Level = slog.LevelWarn
	case a.verbose:
		o.Level = slog.LevelDebug
	}
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(a.err, o)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(a.err, o)), nil
	}
	return nil, usage("--log-format %s: the format is text or json", format)
}

// loadServe loads the configuration and applies the flags to it.
func (a *app) loadServe(f serveFlags) (*config.Config, error) {
	cfg, err := a.load()
	if err != nil {
		return nil, err
	}
	for _, w := range cfg.Warnings {
		a.logger.Warn(w.Error())
	}
	if f.listen == "" {
		return cfg, nil
	}
	if err := cfg.Serve.Guard(f.listen); err != nil {
		return nil, usage("--listen %v", err)
	}
	cfg.Serve.Listen = f.listen
	return cfg, nil
}

func (a *app) serve(ctx context.Context, f serveFlags) error {
	log, err := a.serveLogger(f.logFormat)
	if err != nil {
		return err
	}
	a.logger = log
	cfg, err := a.loadServe(f)
	if err != nil {
		return err
	}
	events, err := newServeEvents(a, cfg)
	if err != nil {
		return err
	}
	clusters, err := a.serviceClusters(ctx, cfg, events)
	if err != nil {
		return err
	}
	elector, err := a.newElector(cfg.Election)
	if err != nil {
		return err
	}
	svc := service.New(service.Options{
		Elector: elector, AtOnce: cfg.Serve.RunsAtOnce, Grace: time.Duration(cfg.Serve.Grace), Classify: classify,
		Host: hostname(), Version: version, Events: events, Log: log,
	})
	events.service = svc
	stopHTTP, err := a.listen(ctx, svc, cfg.Serve, events)
	if err != nil {
		return err
	}
	defer stopHTTP()

	notifications, stopNotifications := context.WithCancel(context.WithoutCancel(ctx))
	defer stopNotifications()
	var runs, notifier sync.WaitGroup
	runs.Go(func() { svc.Run(ctx, clusters) })
	runs.Go(func() { a.sweepRegularly(ctx, string(cfg.SpoolDir)) })
	notifier.Go(func() { events.run(notifications) })
	log.Info("serving", "clusters", len(clusters), "version", version, "configuration", cfg.File)
	a.handleSignals(ctx, svc, f, cfg, events)
	runs.Wait()
	stopNotifications() // after the last runs, so that people are notified of their problems
	notifier.Wait()
	log.Info("stopped")
	return nil
}

// handleSignals reloads the configuration on SIGHUP, and reports the state of serve to systemd, until ctx ends.
func (a *app) handleSignals(
	ctx context.Context, svc *service.Service, f serveFlags, cfg *config.Config, events *serveEvents,
) {
	manager := systemd{log: a.log()}
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	defer signal.Stop(hup)
	var watchdog <-chan time.Time
	if every := manager.watchdog(); every > 0 {
		tick := time.NewTicker(every / 3)
		defer tick.Stop()
		watchdog = tick.C
	}
	select {
	case <-svc.Begun():
		manager.ready()
	case <-ctx.Done():
	}
	for {
		select {
		case <-ctx.Done():
			manager.stopping()
			return
		case <-watchdog:
			if err := svc.Alive(); err != nil {
				a.log().Error("the service does not respond, so the watchdog of systemd is not notified", "error", err)
				continue
			}
			manager.alive()
		case <-hup:
			manager.reloading()
			a.reload(ctx, svc, f, cfg, events)
			manager.ready()
		}
	}
}

// reload applies the changed configuration. running is the configuration at the start of serve. If the changed one is
// invalid, reload reports this as a problem and applies nothing.
func (a *app) reload(
	ctx context.Context, svc *service.Service, f serveFlags, running *config.Config, events *serveEvents,
) {
	cfg, err := a.loadServe(f)
	var clusters []service.Cluster
	var receivers receiverSet
	if err == nil {
		receivers, err = newReceivers(cfg, events.receivers)
	}
	if err == nil {
		clusters, err = a.serviceClusters(ctx, cfg, events)
	}
	events.reloaded(err == nil)
	if err != nil {
		svc.Raise("reload", problem.Problem{Name: service.ReloadRefused, Severity: problem.Warning,
			What:   "the changed configuration is refused, the one before stays: " + err.Error(),
			Advice: "correct it, try it with requorum config check, and reload again"})
		return
	}
	svc.Clear("reload")
	before := running.Serve
	// These settings apply immediately.
	before.Watch, before.RunsAtOnce, before.Grace = cfg.Serve.Watch, cfg.Serve.RunsAtOnce, cfg.Serve.Grace
	if !reflect.DeepEqual(cfg.Serve, before) || !reflect.DeepEqual(cfg.Election, running.Election) {
		svc.Raise("restart", problem.Problem{Name: service.RestartNeeded, Severity: problem.Warning,
			What: "election, or where and how serve listens, has changed in the configuration: " +
				"that holds from the next start on",
			Advice: "restart serve when it suits"})
	} else {
		svc.Clear("restart")
	}
	svc.Limit(cfg.Serve.RunsAtOnce, time.Duration(cfg.Serve.Grace))
	events.setReceivers(receivers)
	events.setClusters(cfg)
	svc.Apply(clusters)
	a.log().Info("the configuration is reloaded", "clusters", len(clusters))
}

// listen serves metrics and the API until stop is called. It returns an error if the address is in use.
func (a *app) listen(
	ctx context.Context, svc *service.Service, s config.Serve, events *serveEvents,
) (stop func(), err error) {
	secure, err := s.TLSConfig(time.Now)
	if err != nil {
		return nil, err
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", s.Listen)
	if err != nil {
		return nil, fmt.Errorf("listening for metrics and the API: %w; use another address with --listen "+
			"or serve.listen", err)
	}
	a.log().Info("listening", "address", l.Addr().String(), "tls", secure != nil)
	if secure != nil {
		secure.NextProtos = []string{"h2", "http/1.1"}
		l = tls.NewListener(l, secure)
	}
	server := service.NewServer(service.API{Service: svc, Metrics: events.handler(), Token: s.Bearer()}.Handler())
	server.ErrorLog = slog.NewLogLogger(a.log().Handler(), slog.LevelDebug)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			a.log().Error("metrics and the API are not served any more", "error", err)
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
func (a *app) newElector(e *config.Election) (service.Elector, error) {
	if e == nil {
		return nil, nil
	}
	var endpoints []string
	for _, u := range e.Endpoints {
		endpoints = append(endpoints, string(u))
	}
	lease := time.Duration(e.Lease)
	return schedules.NewElector(schedules.ElectorOptions{
		Prefix: e.Prefix, ID: fmt.Sprintf("%s/%d", hostname(), os.Getpid()), Lease: lease, Log: a.log(),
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
	}), nil
}
