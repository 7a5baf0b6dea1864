package setup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/backup/capture"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/demo"
	"github.com/requorum/requorum/cmd/requorum/internal/keys"
	restorecmd "github.com/requorum/requorum/cmd/requorum/internal/restore"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/setup"
	"github.com/requorum/requorum/storage/catalog"
)

func NewDemoCommand(env *wiring.Env) *cobra.Command {
	var store string
	var keep bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Show a backup, a disaster and a restore on this machine, in a minute",
		Long: `Starts three embedded etcd members, a handful of clients that elect a leader, and an application. The
scheduler takes a backup. Then the leader changes, a key is written, and seconds later all three members
and their data are destroyed. The restore rebuilds the cluster from the backup and its captured changes, and
the demo checks its promises: no outdated locks, every client back, the last leader still leads, and this key
and all earlier writes are there. Then a few keys are deleted by mistake, found in the backups, and put back.
Nothing needs to be installed, and nothing is left behind.`,
		Args: env.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return runDemo(cmd.Context(), env, store, keep) },
	}
	cmd.Flags().StringVar(&store, "store", "", "`URL` of another store than a directory of the demo's own")
	cmd.Flags().BoolVar(&keep, "keep", false, "keep the demo's directory, with configuration, keys, store "+
		"and data dirs")
	return cmd
}

func runDemo(ctx context.Context, env *wiring.Env, storeURL string, keep bool) (err error) {
	shown := env.Clone() // shows the report of the restore where the story is, which is stderr for -o json
	shown.Output = "table"
	switch {
	case env.Quiet:
		shown.Out = io.Discard
	case env.JSON():
		shown.Out = env.Err
	default:
		env.Reporter = env.NewReporter(env.Out)
		shown.Reporter = env.Reporter
	}
	dir, err := os.MkdirTemp("", "requorum-demo-")
	if err != nil {
		return fmt.Errorf("the demo needs a temporary directory, which TMPDIR can name: %w", err)
	}
	defer func() {
		if keep {
			fmt.Fprintf(shown.Out, "Everything is in %s; its requorum.yaml works with the other commands while "+
				"members run.\n",
				dir)
		} else {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}()
	o := demo.Options{Dir: dir, Out: shown.Prose(shown.Out), Log: env.Log()}
	o.Open = func(ctx context.Context, file string) (demo.Product, error) { return demoProduct(ctx, shown, file) }
	if storeURL != "" {
		store, err := config.ParseStoreURL(storeURL)
		if err != nil {
			return err
		}
		if o.Store, err = store.Inline(); err != nil {
			return err
		}
	}
	result, err := demo.Run(ctx, o)
	if err == nil && !result.OK {
		err = cli.CodeError{Code: exitcode.Error}
	}
	if env.JSON() {
		line, jsonErr := json.Marshal(result)
		if jsonErr != nil {
			return jsonErr
		}
		fmt.Fprintf(env.Out, "%s\n", line)
		if err != nil && !errors.Is(err, cli.ErrReported) {
			fmt.Fprintf(env.Err, "requorum: %v\n", err)
			err = cli.CodeError{Code: cli.ExitCode(err, 0)}
		}
	}
	return err
}

// demoProduct returns what the commands do with the configuration of the demo.
func demoProduct(ctx context.Context, env *wiring.Env, configFile string) (p demo.Product, err error) {
	cfg, err := config.Load(configFile, os.LookupEnv)
	if err != nil {
		return p, err
	}
	if problems := setup.ProbeStores(ctx, cfg); len(problems) > 0 { // capture would only keep trying
		return p, errors.New(strings.TrimSpace(problems[0].What + "\n  " + problems[0].Advice))
	}

	c, err := env.Open(cfg, "demo")
	if err != nil {
		return p, err
	}
	p.Healthy = func(ctx context.Context) error {
		client, err := c.Dial()
		if err != nil {
			return err
		}
		defer client.Close()
		for _, h := range client.Health(ctx) {
			if !h.OK {
				return h.Err
			}
		}
		return nil
	}
	p.Backup = func(ctx context.Context) (backup.Result, error) {
		defer c.Reporter().Close()
		repo, err := c.Repository(ctx)
		if err != nil {
			return backup.Result{}, err
		}
		return c.Take(ctx, repo, cluster.BackupRequest{Prove: true, Held: true}, c.Reporter())
	}
	captured, err := c.Repository(ctx)
	if err != nil {
		return p, err
	}
	p.Capture = func(ctx context.Context, needsBackup func(), stored func(time.Time)) {
		capture.Run(ctx, capture.Options{
			Interval: time.Duration(c.Settings.Capture), Connect: c.Dial, Repository: captured,
			Queue: captured.Changes().Queue,
			Backup: func(context.Context) bool {
				needsBackup()
				return false // the demo's scheduler takes it
			},
			// The capture ends before the restore.
			WentBack: func(context.Context, *etcd.Client, catalog.Seen) error { return nil },
			Report:   func(s capture.Status) { stored(s.Stored) },
			Log:      slog.New(slog.DiscardHandler),
		})
	}
	p.Restore = func(ctx context.Context) (restore.Report, error) {
		return restorecmd.RunDemoRestore(ctx, env.App, c)
	}
	history := env.Clone() // the history commands load the configuration themselves
	history.ConfigFile = configFile
	p.Log = func(ctx context.Context, prefix string) error {
		history.Args = []string{"-c", configFile, "log", "demo", prefix, "--prefix"} // for its advice
		return keys.RunLog(ctx, history, keys.LogFlags{}, "demo", dbfile.WithPrefix(prefix))
	}
	p.RestoreKeys = func(ctx context.Context, prefix string, revision int64) error {
		f := keys.RestoreKeysFlags{Prefixes: []string{prefix}, At: fmt.Sprint(revision), Yes: true}
		return keys.RunRestoreKeys(ctx, history, f, "demo")
	}
	return p, nil
}
