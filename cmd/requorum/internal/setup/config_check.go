package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/setup"
	"github.com/requorum/requorum/storage/catalog"
)

func newConfigCheckCommand(env *wiring.Env) *cobra.Command {
	var offline, fileOnly, storesOnly bool
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check the configuration, and all endpoints, hosts and stores in it",
		Long: `Reads the whole configuration, opens every file that it names, asks every endpoint, compares which cluster
answers there with that of the members, logs in to every member's host, compares data_dir with what etcd uses there,
and tries to write to every store. It reports all mistakes at once, with file, line and key.

Then it answers for each cluster whether a restore would work today. For that it fetches the newest backup, and makes
the checks of a restore without changing the cluster. The answer is stored beside the backups, for check and serve.

Exit code 2 if the configuration has a mistake, 3 if it has none and a restore would not work.`,
		Args: env.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case fileOnly:
				return checkFileAlone(env)
			case storesOnly && !offline:
				return checkStoresAlone(cmd.Context(), env)
			case offline:
				return checkConfigTo(cmd.Context(), env, depthFiles)
			}
			return checkConfigTo(cmd.Context(), env, depthReadiness)
		},
	}
	cmd.Flags().BoolVar(&offline, "offline", false, "connect to nothing")
	cmd.Flags().BoolVar(&fileOnly, "file-only", false,
		"connect to nothing, and need none of the files and variables that the configuration names")
	cmd.Flags().BoolVar(&storesOnly, "stores-only", false, "connect only to the stores, which must accept backups")
	return cmd
}

// checkFileAlone checks only the text of the configuration, as for a template on another machine.
func checkFileAlone(env *wiring.Env) error {
	path, err := config.Find(env.ConfigFile)
	if err != nil {
		return err
	}
	return reportPartialCheck(env, path, config.CheckAlone(path), "only the file itself was checked")
}

// checkStoresAlone checks the configuration, its files and its stores. It passes while etcd is down.
func checkStoresAlone(ctx context.Context, env *wiring.Env) error {
	path, err := config.Find(env.ConfigFile)
	if err != nil {
		return err
	}
	if err := env.UseEnvironment(path); err != nil {
		return reportPartialCheck(env, path, err, "")
	}

	cfg, err := config.Load(path, os.LookupEnv)
	if err == nil {
		warn := func(format string, args ...any) { env.PrintNote("warning: "+format, args...) }
		problems := cfg.CheckFiles(cli.Now())
		if len(problems) == 0 {
			problems = setup.RequireStores(ctx, cfg, warn)
		}
		if len(problems) > 0 {
			err = problems
		}
	}

	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return reportPartialCheck(env, path, err, "every store accepts backups")
}

// reportPartialCheck prints the problems in err, or what has passed.
func reportPartialCheck(env *wiring.Env, path string, err error, passed string) error {
	var problems config.Problems
	if err != nil && !errors.As(err, &problems) {
		return err
	}

	if env.JSON() {
		if err := env.PrintJSON(newCheckedConfig(path, problems, nil)); err != nil {
			return err
		}
	}
	if len(problems) > 0 {
		return reportProblems(env, path, problems)
	}
	if !env.JSON() {
		fmt.Fprintf(env.Out, "%s: ok, %s\n", path, passed)
	}
	return nil
}

// checkedConfig is the JSON contract of config check.
type checkedConfig struct {
	File      string                 `json:"file"`
	OK        bool                   `json:"ok"`
	Problems  config.Problems        `json:"problems"`
	Readiness []*diagnosis.Readiness `json:"readiness"`
}

func newCheckedConfig(path string, problems config.Problems, results []*diagnosis.Readiness) checkedConfig {
	return checkedConfig{File: path, OK: len(problems) == 0, Problems: append(config.Problems{}, problems...),
		Readiness: append([]*diagnosis.Readiness{}, results...)}
}

// reportProblems prints the mistakes of a configuration, and returns their exit code.
func reportProblems(env *wiring.Env, path string, problems config.Problems) error {
	fmt.Fprintln(env.Prose(env.Err), problems.Error())
	env.PrintNote("%s: %s", path, catalog.Count(len(problems), "problem"))
	return cli.CodeError{Code: exitcode.Usage}
}

// A checkDepth is how far a configuration is checked. Each includes those before it.
type checkDepth int

const (
	depthFiles checkDepth = iota
	depthConnections
	depthReadiness
)

// errMemberAway is the result at depthConnections if backups work in spite of the problems.
var errMemberAway = errors.New("backups are taken, but not every member answers: see the warning above")

func stopsBackups(p config.Problem) bool { return !p.IsOfOneMember }

func checkConfigTo(ctx context.Context, env *wiring.Env, depth checkDepth) error {
	offline := depth == depthFiles
	path, err := config.Find(env.ConfigFile)
	if err != nil {
		return err
	}
	if err := env.UseEnvironment(path); err != nil {
		return reportPartialCheck(env, path, err, "")
	}
	var problems config.Problems
	cfg, err := config.Load(path, os.LookupEnv)
	if err != nil && !errors.As(err, &problems) {
		return err
	}
	results, isLoaded := []*diagnosis.Readiness{}, err == nil
	if cfg != nil {
		targets := map[*config.Cluster]*wiring.Target{}
		for _, cl := range cfg.Sorted() {
			targets[cl] = env.Bridge(env.Of(cfg, cl).WithOneRepository())
		}
		problems = setup.CheckConfig(ctx, cfg, problems, setup.CheckOptions{
			Offline: offline, Host: cluster.Hostname(),
			PrepareHosts: func() error { return env.PrepareHosts(cfg, env.Reporter) },
			Cluster: func(cl *config.Cluster) setup.CheckedCluster {
				t := new(*targets[cl]) // WithPods changes it
				if !offline && t.WithPods().NoPods != nil {
					env.PrintNote("warning: %s cannot be restored from here: %v", cl.Name, t.NoPods)
				}
				*cl = *t.Settings // so that its pods are checked
				return setup.CheckedCluster{Target: check.TargetOf(t.Cluster),
					ProbeDrills: t.ProbeDrills,
					Host:        func(m config.Member) (hostapi.Host, error) { return t.Host(m, nil) }}
			},
			Say: func(format string, args ...any) { narrate(env, format, args...) },
			Report: func(cluster string, f message.Finding) {
				if depth == depthReadiness { // init has just described the members
					env.PrintNote("warning: cluster %s: %s", cluster, strings.TrimSuffix(f.What+"; "+f.Advice, "; "))
				}
			},
			Warn: func(format string, args ...any) {
				if ctx.Err() == nil { // after an interrupt, every check fails
					env.PrintNote("warning: "+format, args...)
				}
			},
		})
	}
	if isLoaded && depth == depthReadiness {
		results = checkReadiness(ctx, env, cfg, problems, depth)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if env.JSON() {
		if err := env.PrintJSON(newCheckedConfig(path, problems, results)); err != nil {
			return err
		}
	}
	switch {
	case len(problems) > 0 && depth == depthConnections && !slices.ContainsFunc(problems, stopsBackups):
		env.PrintNote("warning: %v", problems)
		return errMemberAway
	case len(problems) > 0:
		if offline && config.CheckAlone(path) == nil {
			env.PrintNote("The file itself has no mistake, and passes --file-only. On this machine:")
		}
		return reportProblems(env, path, problems)
	case slices.ContainsFunc(results, (*diagnosis.Readiness).HasFailed):
		env.PrintNote("%s has no mistake, but a restore would not work as it should", path)
		return cli.CodeError{Code: exitcode.Partly}
	case env.JSON():
		return nil
	case depth == depthConnections && !env.IsDetailed(): // init goes on to its result
		return nil
	}
	how := "every endpoint, host and store answers"
	switch {
	case offline:
		how = "nothing was connected to"
	case slices.ContainsFunc(cfg.Sorted(), cluster.IsRepairedOnNode):
		how = "every endpoint and store answers"
	case slices.ContainsFunc(cfg.Sorted(), lacksMembers):
		how = "every endpoint and store answers, but members are not configured"
	}
	fmt.Fprintf(env.Out, "%s: ok, %s, %s, %s\n", path, catalog.Count(len(cfg.Clusters), "cluster"),
		catalog.Count(len(cfg.Stores), "store"), how)
	return nil
}

// checkReadiness returns and prints the readiness of each cluster whose stores, spool and SSH settings can be used.
// depth is what the person has asked for. Below depthReadiness, only the remarks follow the verdict.
func checkReadiness(ctx context.Context, env *wiring.Env, cfg *config.Config,
	known config.Problems, depth checkDepth) []*diagnosis.Readiness {
	results := []*diagnosis.Readiness{}
	for _, cl := range cfg.Sorted() {
		isBroken := func(store string) bool { return known.Within("stores." + store) }
		if known.Within("spool_dir") || known.Within("ssh") || slices.ContainsFunc(cl.Stores, isBroken) {
			continue
		}
		t := env.Bridge(env.Of(cfg, cl).WithOneRepository())
		r := check.RestorersReadiness(ctx, t.Cluster)
		t.PreparePatroniMachines(ctx)
		isShown := !env.IsRemedy || env.IsDetailed() || !r.Ready
		if results = append(results, r); isShown && !env.JSON() && ctx.Err() == nil {
			message.SafeLinef(env.Prose(env.Out), "%s: %s", cl.Name, r.Verdict())
			wiring.PrintReadiness(t, r, depth == depthReadiness)
		}
		if missed := t.DescribeMissedRotation(); missed != "" {
			env.PrintNote("warning: %s", missed)
		}
		for _, warning := range setup.DescribeUnshared(ctx, cfg, cl) {
			env.PrintNote("warning: %s", warning)
		}
	}
	return results
}
