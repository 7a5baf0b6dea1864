// Package drill has the commands that rehearse a restore and show the reports: drill and drills.
package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/summary"
	"github.com/requorum/requorum/storage/catalog"
)

// drillFlags are the flags of a drill.
type drillFlags struct {
	at      string
	lostAt  string
	compare bool
	live    bool
	confirm string
	dryRun  bool
	page    string
}

func NewDrillCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var f drillFlags
	cmd := &cobra.Command{
		Use:   "drill [CLUSTER]",
		Short: "Rehearse a restore, write the report",
		Long: `Restores the newest good backup in a sandbox on this machine, with as many members as the cluster has
and the same code as a real restore. Then it lets probes register as the clients would, compares every key with the
untouched backup, compares RPO and RTO with the objectives, and removes the sandbox. It changes nothing in the running
cluster; only --compare reads its keys. The report is stored beside the backups, as JSON and as an HTML page. It is
signed if drill_signing_key_file is configured.

Afterwards the drill asks the real hosts and clients, as config check does, whether a restore would work today. If it
would not, or if an objective was missed, the exit code is 3. With --store, it asks no hosts and clients.

The drill also applies the changes that serve has captured since the backup, and checks them as verify does. For the
RPO, it asks the running cluster whether it has more.

With --live, the drill runs on the real members of a cluster that has "live_drills: allowed": it takes a backup,
stops etcd, restores the cluster from that backup and the later writes in a member's raft log, and waits for the real
clients. Patroni's failsafe mode keeps PostgreSQL up meanwhile. Watches and leases end. The old data dirs are kept.`,
		Args: env.ExactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error { return runDrill(cmd.Context(), env, &from, args[0], f) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.at, "at", "",
		"`WHAT` to restore: an id, exactly this revision, or a time such as \"2h ago\" (default the newest state)")
	flags.StringVar(&f.lostAt, "lost-at", "",
		"`TIME` of the loss in the scenario, such as 15:10: RPO ends and the reaction time begins there (default now)")
	flags.BoolVar(&f.compare, "compare", false, "also compare with the running cluster, without writing to it")
	flags.BoolVar(&f.live, "live", false, "on the real members, with the real clients")
	flags.StringVar(&f.confirm, "confirm", "", "with --live: the `NAME` of the cluster, instead of typing it "+
		"when asked")
	cli.AddPlan(cmd, &f.dryRun, "show what would be done and change nothing")
	flags.StringVar(&f.page, "html", "", "also write the page to `FILE`")
	from.AddCluster(cmd)
	return cmd
}

func runDrill(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name string, f drillFlags) error {
	switch {
	case f.live && from.Given():
		return message.Usage("--live needs a configuration with the members: leave --store out")
	case f.live && (f.at != "" || f.compare):
		return message.Usage("--live takes a backup of its own and restores that: without --at and --compare")
	case f.lostAt != "" && (f.live || f.at != ""):
		return message.Usage("--lost-at restores the newest backup before that time: without --at and --live")
	case f.confirm != "" && !f.live:
		return message.Usage("--confirm belongs to --live")
	}
	if _, err := history.ParseRef(f.at, cli.Now()); err != nil {
		return err
	}
	lostAt, err := parseLoss(env.App, f.lostAt)
	if err != nil {
		return err
	}
	c, err := env.Cluster(from, name)
	if err != nil {
		return err
	}

	r := cluster.DrillRequest{At: f.at, LostAt: lostAt, Compare: f.compare, Plan: f.dryRun,
		Checks: check.ForDrill{Cluster: c}, Progress: env.Reporter}
	if !env.Quiet {
		r.Progress = summary.DrillWriter{Writer: &summary.Writer{Reporter: env.Reporter, Out: env.Prose(env.Err)}}
	}

	var report drills.Report
	switch {
	case f.live && f.dryRun:
		return showPlannedLive(ctx, env, c)
	case f.live:
		report, err = c.LiveDrill(ctx, r, liveOperator{env: env, cluster: c, confirmed: f.confirm})
	default:
		env.Reporter.EnterSandbox()
		if report, err = c.Drill(ctx, r); f.dryRun && err == nil {
			return showPlannedDrill(env, c, report)
		}
	}
	env.Reporter.Close()
	if f.dryRun {
		return err
	}
	return finishDrill(env, c, report, err, f.page)
}

// parseLoss parses the value of --lost-at, and reports how it understood a time without a zone. "" means the zero time.
func parseLoss(a *cli.App, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	at, err := history.ParseTime(text, cli.Now())
	switch {
	case err != nil:
		return at, message.Usage("--lost-at: %v", err)
	case at.After(cli.Now()):
		return at, message.Usage("--lost-at: %s is in the future", at.Format(time.RFC3339))
	}
	a.PrintNote("%s is %s", text, at.Format(time.RFC3339))
	return at, nil
}

// showPlannedDrill shows what a drill would do.
func showPlannedDrill(env *wiring.Env, c *cluster.Cluster, r drills.Report) error {
	if env.JSON() {
		return env.PrintJSON(r)
	}
	fmt.Fprintf(env.Out, "would restore backup %s of %s (revision %d, %s, %s) in a sandbox below %s: etcd %s, %s\n",
		r.Source.ID, r.Source.Time.Format(time.RFC3339), r.Source.Revision, summary.FormatKeys(r.Source.Keys),
		catalog.Size(r.Source.Bytes), c.Config.SpoolDir, r.Versions.Etcd, r.Settings.Program)
	for _, s := range r.Steps {
		for _, e := range s.Evidence {
			env.PrintNote("  %s", e)
		}
	}
	return nil
}

// finishDrill shows the report of a drill, also if the drill failed, and returns the exit code as an error.
func finishDrill(env *wiring.Env, c *cluster.Cluster, r drills.Report, err error, page string) error {
	if r.Ended.IsZero() { // refused or interrupted
		return err
	}
	var others error // that the report does not contain
	if stores, ok := errors.AsType[*drills.StoreFailure](err); ok {
		others = stores
	}
	if page != "" {
		text, pageErr := r.Page()
		if pageErr == nil {
			pageErr = os.WriteFile(page, text, 0o600)
		}
		err, others = errors.Join(err, pageErr), errors.Join(others, pageErr)
	}
	code := cli.ExitCode(cmp.Or(err, cluster.RequireReadiness(r)), 0)
	if r.Failure != nil {
		err, code = others, r.Failure.Code
	}
	if err != nil { // before the report, which ends with the result
		env.PrintError(err)
	}
	if env.JSON() {
		if printErr := env.PrintJSON(r); printErr != nil {
			return printErr
		}
	} else {
		showDrill(env, c, r)
	}
	if code == exitcode.OK {
		return nil
	}
	return cli.CodeError{Code: code}
}
