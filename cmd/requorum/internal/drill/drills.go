package drill

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/service"
	"github.com/requorum/requorum/storage/catalog"
)

// clusterDrills are the past and the next drills of one cluster.
type clusterDrills struct {
	Cluster string        `json:"cluster"`
	Drills  []drills.Past `json:"drills"` // the oldest first
	Last    *time.Time    `json:"last_proven"`
	Due     *time.Time    `json:"due"`  // when objectives.drill_age asks for the next; null: no such objective
	Next    *time.Time    `json:"next"` // when serve runs the next; null: no schedule

	unknown bool // whether a drill was ever successful, because a store does not answer
}

func NewDrillsCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var count int
	cmd := &cobra.Command{
		Use:   "drills [CLUSTER]",
		Short: "Past drills and trends, and when the next is due",
		Args:  cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runDrills(cmd.Context(), env, &from, args, count)
		},
	}
	cmd.Flags().IntVar(&count, "last", 20, "how many to show of each cluster")
	cmd.AddCommand(newDrillsShowCommand(env), newDrillsQuarterCommand(env), newDrillsVerifyCommand(env),
		newDrillsExportCommand(env))
	from.AddStores(cmd)
	return cmd
}

func runDrills(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, args []string, count int) error {
	clusters, err := env.Clusters(from, args)
	if err != nil {
		return err
	}
	all := []clusterDrills{}
	var storeErr error
	for _, t := range clusters {
		repo, err := t.Repository(ctx)
		if err != nil {
			return err
		}
		of := clusterDrills{Cluster: t.Settings.Name}
		of.Drills, err = drills.Trend(ctx, repo, max(count, 1))
		storeErr = errors.Join(storeErr, err)
		var last time.Time
		for _, d := range of.Drills {
			if d.Outcome.Restored() {
				last = d.Started
				of.Last = &last
			}
		}
		of.unknown = err != nil && of.Last == nil
		if age := time.Duration(t.Settings.Objectives.DrillAge); age > 0 && !of.unknown {
			due := cli.Now().UTC()
			if !last.IsZero() {
				due = last.Add(age)
			}
			of.Due = &due
		}
		rows, err := service.Upcoming(ctx, t.Settings, repo, cli.Now(), 1)
		storeErr = errors.Join(storeErr, err)
		for _, s := range rows {
			if s.Kind == string(service.KindDrill) && len(s.Next) > 0 {
				of.Next = &s.Next[0]
			}
		}
		all = append(all, of)
	}
	partly := env.WarnUnread(storeErr)
	if env.JSON() {
		return errors.Join(env.PrintJSON(all), partly)
	}
	if err := showDrills(env.App, all); err != nil {
		return err
	}
	return partly
}

// showDrills prints a table of the drills, and a line about each cluster.
func showDrills(a *cli.App, all []clusterDrills) error {
	var rows [][]string
	for _, of := range all {
		var before *drills.Past
		for i, d := range of.Drills {
			rto, trend := "-", ""
			if d.Outcome.Restored() {
				rto = fmt.Sprintf("%.1f s", d.RTOSeconds)
				if before != nil {
					trend = percentChange(before.RTOSeconds, d.RTOSeconds)
				}
				before = &of.Drills[i]
			}
			outcome := string(d.Outcome)
			switch {
			case d.Failed != "" && d.Outcome == drills.Failed:
				outcome = "FAILED at " + strconv.Quote(message.StepTitle(d.Failed))
			case d.Failed == objectiveStep:
				outcome = "objective missed"
			case d.Outcome == drills.Missed:
				outcome = "partly done"
			}
			rows = append(rows, []string{of.Cluster, d.ID, string(d.Kind), d.Started.Format(time.RFC3339), rto, trend,
				catalog.Age(timeout.Seconds(d.RPOSeconds)),
				catalog.Size(d.Bytes), fmt.Sprint(d.Keys), outcome})
		}
	}
	columns := []string{"CLUSTER", "DRILL", "KIND", "STARTED", "RTO", "CHANGE", "RPO", "DATABASE", "KEYS", "OUTCOME"}
	if err := a.Table(columns, rows); err != nil {
		return err
	}
	for _, of := range all {
		words := []string{"no restore of " + of.Cluster + " was ever rehearsed with success"}
		switch {
		case of.unknown:
			words[0] = "whether a restore of " + of.Cluster + " was ever rehearsed with success is unknown"
		case of.Last != nil:
			words[0] = fmt.Sprintf("%s was last rehearsed with success %s ago", of.Cluster, cli.AgeOf(cli.Now(), *of.Last))
		}
		if of.Due != nil {
			word := "due at " + of.Due.Format(time.RFC3339)
			if !of.Due.After(cli.Now()) {
				word = "a drill is overdue"
			}
			words = append(words, word)
		}
		if of.Next != nil {
			words = append(words, "serve runs the next at "+of.Next.Format(time.RFC3339))
		}
		a.PrintNote("%s", strings.Join(words, "; "))
	}
	return nil
}

// percentChange returns the difference between two durations in percent, or "" if the first is unknown.
func percentChange(before, after float64) string {
	if before <= 0 {
		return ""
	}
	return fmt.Sprintf("%+.0f %%", 100*(after-before)/before)
}
