package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/serve"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

type serveFlags struct {
	listen    string
	logFormat string
}

func newServeCommand(a *app) *cobra.Command {
	var f serveFlags
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run scheduled backups and drills, with alerts, metrics and a status page",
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
	cfg, err := a.loadWhole()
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
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	defer signal.Stop(hup)
	usr1 := make(chan os.Signal, 1)
	signal.Notify(usr1, syscall.SIGUSR1)
	defer signal.Stop(usr1)
	var moments momentLog // outlasts reloads
	return serve.Run(ctx, serve.Options{
		Load: func() (*config.Config, error) { return a.loadServe(f) }, Reload: hup, BackUp: usr1, Sweep: a.sweep,
		Open: func(ctx context.Context, cfg *config.Config, cl *config.Cluster,
			stores map[string]storage.Store) (serve.Cluster, error) {
			return (&target{app: a, cfg: cfg, cluster: cl, stores: stores}).served(ctx, &moments)
		},
		Progress: func(log *slog.Logger) backup.Progress { return &stageLog{log: log} },
		Host:     hostname(), User: username(), Version: a.build.Version, Commit: a.build.Commit, Log: log,
	})
}

// served returns the cluster for package serve.
func (t *target) served(ctx context.Context, moments *momentLog) (serve.Cluster, error) {
	name := t.cluster.Name
	repo, err := t.withLog(t.log().With("cluster", name)).repository(ctx)
	if err != nil {
		return serve.Cluster{}, err
	}
	return serve.Cluster{
		Config: t.cluster, Check: t.checkTarget(), Repository: repo, Spool: t.spool(), Defrag: t.defragScheduled,
		Agents: t.allAgents, ExpireOptions: t.expireOptions, Drill: t.drillWork(), LastDrill: t.lastDrill(repo),
		Observed: func(o health.Observation) { moments.observed(name, o, time.Now()) },
		Take: func(ctx context.Context, log *slog.Logger, run string) (backup.Result, error) {
			f := takeFlags{held: true, id: run,
				moments: func(clusterID string) catalog.Moments { return moments.of(name, clusterID) }}
			return t.withLog(log).take(ctx, repo.Logging(log), f, &stageLog{log: log})
		},
		Rows: func(snaps []catalog.Snapshot) any { return backupRows(name, snaps) },
	}, nil
}
