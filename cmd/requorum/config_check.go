package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/configcheck"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/history/readiness"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

func newConfigCheckCommand(env *Env) *cobra.Command {
	var offline bool
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check the configuration, and all endpoints, hosts and stores in it",
		Long: `Reads the whole configuration, opens every file that it names, asks every endpoint, compares which cluster
answers there with that of the members, logs in to every member's host, compares data_dir with what etcd uses there,
and tries to write to every store. It reports all mistakes at once, with file, line and key.

Then it answers for each cluster whether a restore would work today. For that it fetches the newest backup, and makes
the checks of a restore without changing the cluster. The answer is stored beside the backups, for check and serve.

Exit code 2 if the configuration has a mistake, 3 if it has none and a restore would not work.`,
		Args: env.exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return runConfigCheck(cmd.Context(), env, offline) },
	}
	cmd.Flags().BoolVar(&offline, "offline", false, "connect to nothing")
	return cmd
}

func runConfigCheck(ctx context.Context, env *Env, offline bool) error {
	if offline {
		return checkConfigTo(ctx, env, depthFiles)
	}
	return checkConfigTo(ctx, env, depthReadiness)
}

// A checkDepth is how far a configuration is checked. Each includes those before it.
type checkDepth int

const (
	depthFiles checkDepth = iota
	depthConnections
	depthReadiness
)

func checkConfigTo(ctx context.Context, env *Env, depth checkDepth) error {
	offline := depth == depthFiles
	path, err := config.Find(env.configFile)
	if err != nil {
		return err
	}
	var problems config.Problems
	cfg, err := config.Load(path, os.LookupEnv)
	if err != nil && !errors.As(err, &problems) {
		return err
	}
	results, isLoaded := []*readiness.Result{}, err == nil
	if cfg != nil {
		problems = configcheck.Run(ctx, cfg, problems, configcheck.Options{
			Offline: offline, Host: hostname(),
			PrepareHosts: func() error { return env.prepareHosts(cfg, env.reporter) },
			Cluster: func(cl *config.Cluster) configcheck.Cluster {
				t := &target{Env: env, cfg: cfg, cluster: cl}
				if !offline && t.withPods().noPods != nil {
					env.printNote("warning: %s cannot be restored from here: %v", cl.Name, t.noPods)
				}
				*cl = *t.cluster // so that its pods are checked
				return configcheck.Cluster{Target: t.checkTarget(),
					ProbeDrills: func(ctx context.Context) []config.Problem { return probeDrills(ctx, t) },
					Host:        func(m config.Member) (restore.Host, error) { return t.host(m, nil) }}
			},
			Say: env.printNote,
			Warn: func(format string, args ...any) {
				if ctx.Err() == nil { // after an interrupt, every check fails
					env.printNote("warning: "+format, args...)
				}
			},
		})
	}
	if isLoaded && depth == depthReadiness {
		results = checkReadiness(ctx, env, cfg, problems)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if env.json() {
		if err := env.printJSON(map[string]any{"ok": len(problems) == 0, "file": path,
			"problems": append(config.Problems{}, problems...), "readiness": results}); err != nil {
			return err
		}
	}
	switch {
	case len(problems) > 0:
		fmt.Fprintln(env.prose(env.err), problems.Error())
		env.printNote("%s: %s", path, catalog.Count(len(problems), "problem"))
		return codeError{code: exitUsage}
	case slices.ContainsFunc(results, (*readiness.Result).HasFailed):
		env.printNote("%s has no mistake, but a restore would not work as it should", path)
		return codeError{code: exitPartly}
	case env.json():
		return nil
	}
	how := "every endpoint, host and store answers"
	if offline {
		how = "nothing was connected to"
	}
	fmt.Fprintf(env.out, "%s: ok, %s, %s, %s\n", path, catalog.Count(len(cfg.Clusters), "cluster"),
		catalog.Count(len(cfg.Stores), "store"), how)
	return nil
}

// checkReadiness returns and prints the readiness of each cluster whose stores, spool and SSH settings can be used.
func checkReadiness(ctx context.Context, env *Env, cfg *config.Config, known config.Problems) []*readiness.Result {
	results := []*readiness.Result{}
	for _, cl := range cfg.Sorted() {
		isBroken := func(store string) bool { return known.Within("stores." + store) }
		if known.Within("spool_dir") || known.Within("ssh") || slices.ContainsFunc(cl.Stores, isBroken) {
			continue
		}
		t := &target{Env: env, cfg: cfg, cluster: cl}
		r := t.restorersReadiness(ctx)
		t.preparePatroniMachines(ctx)
		if results = append(results, r); !env.json() && ctx.Err() == nil {
			safetext.Linef(env.prose(env.out), "%s: %s", cl.Name, r.Verdict())
			r.Write(env.prose(env.out), t.adviceProgram())
		}
		if missed := t.describeMissedRotation(); missed != "" {
			env.printNote("warning: %s", missed)
		}
		for _, warning := range setup.DescribeUnshared(ctx, cfg, cl) {
			env.printNote("warning: %s", warning)
		}
	}
	return results
}
