package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/service"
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
			depth := setup.CheckReadiness
			switch {
			case fileOnly:
				depth = setup.CheckText
			case offline:
				depth = setup.CheckFiles
			case storesOnly:
				depth = setup.CheckStores
			}
			return runConfigCheck(cmd.Context(), env, depth)
		},
	}
	cmd.Flags().BoolVar(&offline, "offline", false, "connect to nothing")
	cmd.Flags().BoolVar(&fileOnly, "file-only", false,
		"connect to nothing, and need none of the files and variables that the configuration names")
	cmd.Flags().BoolVar(&storesOnly, "stores-only", false, "connect only to the stores, which must accept backups")
	return cmd
}

// checkedConfig is the JSON contract of config check.
type checkedConfig struct {
	File      string                 `json:"file"`
	OK        bool                   `json:"ok"`
	Problems  config.Problems        `json:"problems"`
	Readiness []*diagnosis.Readiness `json:"readiness"`
	service.Notices
}

func runConfigCheck(ctx context.Context, env *wiring.Env, depth setup.CheckDepth) error {
	path, err := config.Find(env.ConfigFile)
	if err == nil && depth != setup.CheckText {
		err = env.UseEnvironment(path)
	}
	var r setup.CheckResult
	if err == nil {
		display := readinessTerminal{Env: env, showsAll: true}
		r, err = setup.Check(ctx, env.Session, setup.CheckRequest{File: path, Depth: depth}, display)
	}
	if err != nil && !errors.As(err, &r.Problems) { // those of the variables
		return err
	}

	var notices service.Notices
	if r.Config != nil && len(r.Problems) == 0 && depth != setup.CheckStores {
		notices = service.FindNotices(r.Config)
	}
	for _, line := range notices.Lines() {
		env.PrintRoutine("%s", line)
	}

	if env.JSON() {
		err := env.PrintJSON(checkedConfig{File: path, OK: len(r.Problems) == 0, Notices: notices,
			Problems: append(config.Problems{}, r.Problems...), Readiness: append([]*diagnosis.Readiness{}, r.Readiness...)})
		if err != nil {
			return err
		}
	}
	switch {
	case len(r.Problems) > 0:
		if r.IsTextValid {
			env.PrintNote("The file itself has no mistake, and passes --file-only. On this machine:")
		}
		printProblems(env.App, path, r.Problems)
		return cli.CodeError{Code: exitcode.Usage}
	case !r.IsReady():
		env.PrintNote("%s has no mistake, but a restore would not work as it should", path)
		return cli.CodeError{Code: exitcode.Partly}
	case !env.JSON():
		fmt.Fprintf(env.Out, "%s: ok, %s\n", path, describePassed(r.Config, depth))
	}
	return nil
}

// printProblems prints the mistakes of a configuration.
func printProblems(a *cli.App, path string, problems config.Problems) {
	fmt.Fprintln(a.Prose(a.Err), problems.Error())
	a.PrintNote("%s: %s", path, catalog.Count(len(problems), "problem"))
}

// describePassed returns what a check without problems has shown.
func describePassed(cfg *config.Config, depth setup.CheckDepth) string {
	how := "every endpoint, host and store answers"
	switch {
	case depth == setup.CheckText:
		return "only the file itself was checked"
	case depth == setup.CheckStores:
		return "every store accepts backups"
	case depth == setup.CheckFiles:
		how = "nothing was connected to"
	case slices.ContainsFunc(cfg.Sorted(), cluster.IsRepairedOnNode):
		how = "every endpoint and store answers"
	case slices.ContainsFunc(cfg.Sorted(), setup.LacksMembers):
		how = "every endpoint and store answers, but members are not configured"
	}
	return catalog.Count(len(cfg.Clusters), "cluster") + ", " + catalog.Count(len(cfg.Stores), "store") + ", " + how
}

// readinessTerminal is the [setup.ReadinessDisplay] of a command.
type readinessTerminal struct {
	*wiring.Env
	showsAll bool // else only the remarks follow the verdict
	isBrief  bool // a cluster that is ready is left out
}

func (t readinessTerminal) ShowReadiness(c *cluster.Cluster, r *diagnosis.Readiness) {
	if t.JSON() || t.isBrief && r.Ready {
		return
	}
	message.SafeLinef(t.Prose(t.Out), "%s: %s", c.Settings.Name, r.Verdict())
	t.PrintReadiness(c, r, t.showsAll)
}
