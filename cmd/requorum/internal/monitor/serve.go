package monitor

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/service"
)

type serveFlags struct {
	from      wiring.SourceFlags
	listen    string
	logFormat string
}

func NewServeCommand(env *wiring.Env) *cobra.Command {
	f := serveFlags{from: wiring.SourceFlags{Role: cluster.Writer}}
	cmd := &cobra.Command{
		Use:   "serve [CLUSTER]",
		Short: "Run scheduled backups and drills, with alerts, metrics and a status page",
		Long: `Takes backups on a schedule, and captures changes in between. It also watches etcd, and serves a status page,
metrics and a JSON API. "requorum schedules" shows the next runs.

After init, it needs no flags. These settings in the configuration file control it:
  schedules   when it backs up (hourly), verifies (daily), or tests a restore
  retention   which backups it keeps
  capture     how often it captures changes

SIGHUP reloads the file; if it is invalid, you get an alert, and the old settings stay.

Without a configuration, give --store; --schedule sets the times of backups. It then verifies daily, and keeps all
backups, unless --keep sets a limit.

To spread the load, a backup starts up to a minute later than scheduled; schedules.jitter changes that limit.

The deb and rpm packages have a systemd unit for serve. Without them, start it with a unit of your own, or with a line
like this in your crontab:
  @reboot cd DIR && /usr/local/bin/requorum serve [flags] 2>>serve.log

SIGTERM or Ctrl-C stops it, with exit code 0. It waits up to a minute for running work (setting: serve.grace).`,
		Example: "  requorum serve --store /backups --keep within=1d,hourly=48,daily=14",
		Args:    cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runServe(cmd.Context(), env, f, strings.Join(args, ""))
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.listen, "listen", "",
		"`ADDR` for metrics and the API (default: serve.listen, or 127.0.0.1:9379)")
	flags.StringVar(&f.logFormat, "log-format", "text", "`FORMAT` of the log on stderr: text or json")
	addSchedule(cmd, &f.from)
	f.from.AddKeep(cmd)
	f.from.AddCluster(cmd)
	f.from.AddUnencrypted(cmd)
	return cmd
}

// serveLogger returns the logger of serve, which also logs ordinary events, unless --quiet is set.
func serveLogger(app *cli.App, format string) (*slog.Logger, error) {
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
	case app.Quiet:
		o.Level = slog.LevelWarn
	case app.IsDetailed():
		o.Level = slog.LevelDebug
	}
	switch format {
	case "text":
		return cmp.Or(app.ScreenLog(o.Level.Level()), slog.New(slog.NewTextHandler(app.Err, o))), nil
	case "json":
		return slog.New(slog.NewJSONHandler(app.Err, o)), nil
	}
	return nil, message.Usage("--log-format %s: the format is text or json", format)
}

// loadServe loads the configuration and applies the flags to it.
func loadServe(env *wiring.Env, f serveFlags) (*config.Config, error) {
	cfg, err := env.LoadWhole()
	if err != nil {
		return nil, err
	}
	if err := cfg.RefuseDefaultSchedules(); err != nil {
		return nil, err
	}
	for _, cl := range cfg.Clusters {
		if err := f.from.Override(env.Of(cfg, cl)); err != nil {
			return nil, err
		}
	}
	return cfg, f.apply(cfg, env.Logger)
}

// apply logs the warnings of a configuration, and gives it the address of --listen.
func (f serveFlags) apply(cfg *config.Config, log *slog.Logger) error {
	for _, w := range cfg.Warnings {
		log.Warn(w.Error())
	}
	if f.listen == "" {
		return nil
	}
	if err := cfg.Serve.Guard(f.listen); err != nil {
		return message.Usage("--listen %v", err)
	}
	cfg.Serve.Listen = f.listen
	return nil
}

func runServe(ctx context.Context, env *wiring.Env, f serveFlags, name string) error {
	log, err := serveLogger(env.App, f.logFormat)
	if err != nil {
		return err
	}
	env.Logger = log

	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	defer signal.Stop(hup)
	usr1 := make(chan os.Signal, 1)
	signal.Notify(usr1, syscall.SIGUSR1)
	defer signal.Stop(usr1)

	o := service.Options{Session: env.Session, Commit: env.Build.Commit, Reload: hup, BackUp: usr1}
	if f.from.Given() {
		return serveByFlags(ctx, env, f, name, o)
	}
	if name != "" {
		return message.Usage("too many arguments: serve works for all clusters of a configuration; %s needs --store", name)
	}
	if err := f.from.RefuseWithoutStore(); err != nil {
		return err
	}

	return service.Run(ctx, func() (*config.Config, error) { return loadServe(env, f) }, o)
}

// serveByFlags serves the cluster that the flags describe.
func serveByFlags(ctx context.Context, env *wiring.Env, f serveFlags, name string, o service.Options) error {
	setDefaultSchedule(&f.from)
	c, err := env.Cluster(&f.from, name)
	if err != nil {
		return err
	}
	if err := f.apply(c.Config, env.Logger); err != nil {
		return err
	}

	return env.OfferNames(service.RunByFlags(ctx, c, f.from.Source, o))
}
