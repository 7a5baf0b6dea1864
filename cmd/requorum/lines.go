package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/storage/catalog"
)

func newLinesCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lines CLUSTER",
		Short: "Histories of a cluster, and which are confirmed",
		Long: `A line is one unbroken history of a cluster. If a backup meets a cluster with an unknown id at other
addresses, its line is unconfirmed: it may be another cluster whose configuration was copied. Its backups are
restored only by their ids, and nothing is expired because of it, until "requorum lines accept" confirms it.`,
		Args: a.exactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.lines(cmd.Context(), args[0]) },
	}
	cmd.AddCommand(&cobra.Command{
		Use:   "accept CLUSTER LINE",
		Short: "Confirm that a line is a history of this cluster",
		Args:  a.exactArgs("CLUSTER", "LINE"),
		RunE:  func(cmd *cobra.Command, args []string) error { return a.acceptLine(cmd.Context(), args[0], args[1]) },
	})
	return cmd
}

// knownLine is the JSON contract of lines.
type knownLine struct {
	Line      string    `json:"line"`
	ClusterID string    `json:"cluster_id"`
	Opened    time.Time `json:"opened"`
	Source    string    `json:"source"`
	Current   bool      `json:"current"`
	Confirmed bool      `json:"confirmed"`
	Reason    string    `json:"reason"`
}

func (a *app) lines(ctx context.Context, name string) error {
	t, err := a.target(name)
	if err != nil {
		return err
	}
	repo, err := t.repository(ctx)
	if err != nil {
		return err
	}
	lines, err := repo.Lines(ctx)
	current, _ := catalog.Current(lines)
	all := []knownLine{}
	var rows [][]string
	for _, l := range lines {
		k := knownLine{Line: l.Line, ClusterID: l.ClusterID, Opened: l.Time, Source: l.Source,
			Current: l.Line == current.Line, Confirmed: !l.Unconfirmed(), Reason: l.Reason}
		all = append(all, k)
		state := "confirmed"
		switch {
		case k.Current:
			state = "current"
		case !k.Confirmed:
			state = "UNCONFIRMED"
		}
		rows = append(rows, []string{k.Line, k.ClusterID, k.Opened.Format(time.RFC3339), k.Source, state, k.Reason})
	}
	if a.json() {
		return a.printResult(all, err)
	}
	if tableErr := a.table([]string{"LINE", "CLUSTER ID", "OPENED", "SOURCE", "STATE", "REASON"},
		rows); tableErr != nil {
		return tableErr
	}
	return err
}

func (a *app) acceptLine(ctx context.Context, name, id string) error {
	t, err := a.target(name)
	if err != nil {
		return err
	}
	repo, err := t.repository(ctx)
	if err != nil {
		return err
	}
	lines, err := repo.Lines(ctx)
	i := slices.IndexFunc(lines, func(l catalog.Line) bool { return l.Line == id })
	switch {
	case i < 0 && err != nil:
		return err
	case i < 0:
		return usage("cluster %s has no line %s: requorum lines %[1]s shows them", t.cluster.Name, id)
	case !lines[i].Unconfirmed():
		fmt.Fprintf(a.out, "line %s needs no confirmation\n", id)
		return nil
	}
	if err := repo.AcceptLine(ctx, lines[i]); err != nil {
		return err
	}
	fmt.Fprintf(a.out, "line %s is confirmed as a history of %s\n", id, t.cluster.Name)
	return nil
}
