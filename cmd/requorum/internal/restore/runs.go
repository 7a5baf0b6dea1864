package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"strings"
	"time"

	"github.com/requorum/requorum/check/runs"
	"github.com/requorum/requorum/cluster"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// clusterRuns has the runs of one cluster. It is the JSON contract of runs.
type clusterRuns struct {
	Cluster    string           `json:"cluster"`
	Unfinished *restore.HostRun `json:"unfinished"` // as the hosts remember it
	Runs       []catalog.Run    `json:"runs"`       // as the stores remember them, oldest first
}

func NewRunsCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var since string
	var last int
	cmd := &cobra.Command{
		Use:   "runs [CLUSTER]",
		Short: "Past and unfinished runs",
		Args:  cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runRuns(cmd.Context(), env, &from, args, since, last)
		},
	}
	cmd.AddCommand(newPruneCommand(env), newAcknowledgeCommand(env))
	cmd.Flags().IntVar(&last, "last", 50, "how many to show of each cluster, 0 for all")
	cmd.Flags().StringVar(&since, "since", "30d ago", "a `MOMENT`: RFC 3339 with zone, or such as 2h ago")
	from.AddStores(cmd)
	from.AddIdentity(cmd)
	return cmd
}

func runRuns(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags,
	args []string, since string, last int) error {
	start, err := history.ParseTime(since, cli.Now())
	if err != nil {
		return message.Usage("--since: %v", err)
	}
	if last < 0 {
		return message.Usage("--last %d: it cannot be negative", last)
	}
	clusters, err := env.Clusters(from, args)
	if err != nil {
		return err
	}
	all := []clusterRuns{}
	for _, t := range clusters {
		found, err := readRuns(ctx, env.App, t, start, last)
		if err != nil {
			return err
		}
		all = append(all, found)
	}
	if env.JSON() {
		return env.PrintJSON(all)
	}
	var rows [][]string
	for _, c := range all {
		rows = append(rows, c.rows()...)
	}
	if len(rows) == 0 {
		env.PrintNote("no runs since %s", start.Format(time.RFC3339))
	}
	return env.Table([]string{"CLUSTER", "RUN", "KIND", "OUTCOME", "STARTED", "TOOK", "HOST", "WHAT"}, rows)
}

// readRuns returns the runs of a cluster, and prints what the table leaves out.
func readRuns(ctx context.Context, a *cli.App, c *cluster.Cluster, since time.Time, last int) (clusterRuns, error) {
	name := c.Settings.Name
	stored, earlier, err := runs.List(ctx, c, since, last)
	if err != nil {
		return clusterRuns{}, err
	}
	if earlier > 0 {
		a.PrintNote("%s: %s since %s not shown: --last 0 shows all", name, catalog.Count(earlier, "earlier run"),
			since.Format(time.RFC3339))
	}
	for _, path := range cli.FindHangupOutput(c.Spool().Dir, name) {
		if info, err := os.Stat(path); err == nil && info.ModTime().After(since) {
			a.PrintNote("%s: a command has lost its terminal, and its output is in %s", name, path)
		}
	}

	unfinished, err := runs.FindUnfinished(ctx, c)
	return clusterRuns{Cluster: name, Unfinished: unfinished, Runs: append([]catalog.Run{}, stored...)}, err
}

// rows returns the runs as rows of a table.
func (c clusterRuns) rows() (rows [][]string) {
	for _, r := range c.Runs {
		took := "-"
		if !r.Ended.IsZero() {
			took = r.Ended.Sub(r.Started).Round(100 * time.Millisecond).String()
		}
		rows = append(rows, []string{c.Cluster, r.ID, r.Kind, r.Outcome, r.Started.Format(time.RFC3339), took, r.Host,
			describeRun(r, c.Runs)})
	}
	if u := c.Unfinished; u != nil {
		rows = append(rows, []string{c.Cluster, u.Plan.Run, string(u.Plan.Kind), "UNFINISHED",
			u.Plan.Started.Format(time.RFC3339), "-", u.Plan.Members[0].Host,
			describeSource(u.Plan.Source.Kind, u.Plan.Source.ID)})
	}
	return rows
}

// kindMeanings explain the kinds of runs that are named after no command.
var kindMeanings = map[string]string{
	catalog.WatchRecords:  "serve has noted the revision of etcd",
	catalog.WritesRecords: "writes that a restore had missed are back, or were given up",
}

// describeRun returns what a run worked on, or its error. It adds what a restore did not prove or what is suspicious
// about a backup, and who acknowledged that. others are further runs of the cluster, which may have proved it later.
func describeRun(r catalog.Run, others []catalog.Run) string {
	open := cmp.Or(check.DescribeUnproven(r, others, nil), check.Suspicion(r))
	switch {
	case open == "":
		return cmp.Or(workedOn(r), kindMeanings[r.Kind])
	case r.Kind == catalog.DoubtRecords && r.Acknowledged == nil: // reported for a day only
		open = "suspicious backup: " + cli.Shorten(open, 80)
	case r.Acknowledged == nil:
		open = "NOT ACKNOWLEDGED: " + cli.Shorten(open, 80)
	default:
		open = "acknowledged " + acknowledgedBy(*r.Acknowledged) + ": " + cli.Shorten(open, 80)
	}
	if on := workedOn(r); on != "" {
		return on + "; " + open
	}
	return open
}

// workedOn returns the backup, member or source of a run, or its error.
func workedOn(r catalog.Run) string {
	var detail struct {
		Source  restore.ReportSource `json:"source"`
		Members []struct {
			Name string `json:"name"`
		} `json:"members"`
	}
	switch {
	case r.Error != "":
		return cli.Shorten(strings.Join(strings.Fields(r.Error), " "), 80) // some have several lines
	case r.Snapshot != "":
		return r.Snapshot
	case json.Unmarshal(r.Detail, &detail) != nil: // not one of a restore
		return ""
	case r.Kind == string(restore.PlanReplace) && len(detail.Members) > 0:
		return "member " + detail.Members[0].Name
	}
	return describeSource(detail.Source.Kind, detail.Source.ID)
}

// describeSource returns the source of a restore in words.
func describeSource(kind, id string) string {
	switch kind {
	case "before":
		return "the dirs before " + id
	case "survivor", "file", "cluster":
		return kind + " " + id
	}
	return id
}
