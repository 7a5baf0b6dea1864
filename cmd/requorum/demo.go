package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/demo"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/upkeep/capture"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

func newDemoCommand(env *Env) *cobra.Command {
	var store string
	var keep bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Show a backup, a disaster and a restore on this machine, in a minute",
		Long: `Starts three embedded etcd members, a handful of agents that elect a leader, and an application. The
scheduler takes a proven backup. Then the leader changes, a key is written, and seconds later all three members
and their data are destroyed. The restore rebuilds the cluster from the backup and the captured changes, and
the demo checks its promises: no outdated locks, every agent back, the last leader still leads, and this key
and all earlier writes are there. Then a few keys are deleted by mistake, found in the backups, and put back.
Nothing needs to be installed, and nothing is left behind.`,
		Args: env.exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return runDemo(cmd.Context(), env, store, keep) },
	}
	cmd.Flags().StringVar(&store, "store", "", "`URL` of another store than a directory of the demo's own")
	cmd.Flags().BoolVar(&keep, "keep", false, "keep the demo's directory, with configuration, keys, store "+
		"and data dirs")
	return cmd
}

func runDemo(ctx context.Context, env *Env, storeURL string, keep bool) (err error) {
	shown := env.clone() // shows the report of the restore where the story is, which is stderr for -o json
	shown.output = "table"
	switch {
	case env.quiet:
		shown.out = io.Discard
	case env.json():
		shown.out = env.err
	default:
		env.reporter = env.newReporter(env.out)
		shown.reporter = env.reporter
	}
	dir, err := os.MkdirTemp("", "requorum-demo-")
	if err != nil {
		return err
	}
	defer func() {
		if keep {
			fmt.Fprintf(shown.out, "Everything is in %s; its requorum.yaml works with the other commands while "+
				"members run.\n",
				dir)
		} else {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}()
	o := demo.Options{Dir: dir, Out: shown.prose(shown.out), Log: env.log()}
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
		err = codeError{code: exitError}
	}
	if env.json() {
		line, jsonErr := json.Marshal(result)
		if jsonErr != nil {
			return jsonErr
		}
		fmt.Fprintf(env.out, "%s\n", line)
		if err != nil && !errors.Is(err, errReported) {
			fmt.Fprintf(env.err, "requorum: %v\n", err)
			err = codeError{code: exitCode(err, 0)}
		}
	}
	return err
}

// demoProduct returns what the commands do with the configuration of the demo.
func demoProduct(ctx context.Context, env *Env, configFile string) (p demo.Product, err error) {
	cfg, err := config.Load(configFile, os.LookupEnv)
	if err != nil {
		return p, err
	}
	t, err := env.targetIn(cfg, "demo")
	if err != nil {
		return p, err
	}
	p.Healthy = func(ctx context.Context) error {
		client, err := t.dial()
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
		defer t.reporter.Close()
		repo, err := t.repository(ctx)
		if err != nil {
			return backup.Result{}, err
		}
		return t.take(ctx, repo, takeFlags{prove: true, held: true}, t.reporter)
	}
	captured, err := t.repository(ctx)
	if err != nil {
		return p, err
	}
	p.Capture = func(ctx context.Context, needsBackup func(), stored func(time.Time)) {
		capture.Run(ctx, capture.Options{
			Interval: time.Duration(t.cluster.Capture), Connect: t.dial, Repository: captured,
			Queue: captured.Changes().Queue,
			Backup: func(context.Context) bool {
				needsBackup()
				return false // the demo's scheduler takes it
			},
			// The capture ends before the restore.
			WentBack: func(context.Context, *cluster.Client, catalog.Seen) error { return nil },
			Report:   func(s capture.Status) { stored(s.Stored) },
			Log:      slog.New(slog.DiscardHandler),
		})
	}
	p.Restore = func(ctx context.Context) (restore.Report, error) {
		t.narrate()
		r, err := t.restorer(ctx, restoreFlags{yes: true})
		if err != nil {
			return restore.Report{}, err
		}
		report, err := r.Run(ctx)
		t.reporter.Close()
		if report.Run != "" {
			showReport(t, report)
		}
		return report, err
	}
	history := t.clone() // the history commands load the configuration themselves
	history.configFile = configFile
	p.Log = func(ctx context.Context, prefix string) error {
		history.args = []string{"log", "demo", prefix, "--prefix"} // for its advice
		return runLog(ctx, history, changesFlags{}, "demo", dbfile.WithPrefix(prefix))
	}
	p.RestoreKeys = func(ctx context.Context, prefix string, revision int64) error {
		f := restoreKeysFlags{prefixes: []string{prefix}, at: fmt.Sprint(revision), yes: true}
		return runRestoreKeys(ctx, history, f, "demo")
	}
	return p, nil
}
