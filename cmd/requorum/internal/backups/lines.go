package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
)

func NewLinesCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	cmd := &cobra.Command{
		Use:   "lines [CLUSTER]",
		Short: "List the histories of etcd, such as before and after a restore",
		Long: `A line is one unbroken history of a cluster. If a backup meets a cluster with an unknown id at other
addresses, its line is unconfirmed: it may be another cluster whose configuration was copied. So is the line of
an etcd that was started empty in the place of a cluster with backups. The backups of such a line are restored
only by their ids, and nothing is expired because of it, until "requorum lines accept" confirms it.`,
		Args: env.ExactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error { return runLines(cmd.Context(), env, &from, args[0]) },
	}
	cmd.AddCommand(defineChange(env, check.Target.AcceptLine, &cobra.Command{
		Use:   "accept [CLUSTER] LINE",
		Short: "Confirm that a line is a history of this cluster",
	}), defineChange(env, check.Target.WithdrawLine, &cobra.Command{
		Use:   "withdraw [CLUSTER] LINE",
		Short: "Undo the confirmation of a line",
	}))
	from.AddStores(cmd)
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

func runLines(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name string) error {
	c, err := env.Cluster(from, name)
	if err != nil {
		return err
	}
	listing, err := c.ListLines(ctx)
	if err != nil {
		return err
	}

	all := []knownLine{}
	var rows [][]string
	for _, l := range listing.Lines {
		k := knownLine{Line: l.Line, ClusterID: l.ClusterID, Opened: l.Time, Source: l.Source,
			Current: l.Line == listing.Current, Confirmed: !l.Unconfirmed(), Reason: l.Reason}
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
	if env.JSON() {
		return env.PrintResult(all, listing.Unread)
	}
	err = env.Table([]string{"LINE", "CLUSTER ID", "OPENED", "SOURCE", "STATE", "REASON"}, rows)
	return cmp.Or(err, listing.Unread)
}

// changedLine is the JSON contract of lines accept and lines withdraw.
type changedLine struct {
	Cluster string `json:"cluster"`
	Line    string `json:"line"`
	Result  string `json:"result"` // for the operator
}

// defineChange completes a command with the arguments CLUSTER and LINE.
func defineChange(env *wiring.Env, change func(check.Target, context.Context, string) (string, error),
	cmd *cobra.Command) *cobra.Command {
	var from wiring.SourceFlags
	from.AddEndpoints(cmd)

	cmd.Args = env.ExactArgs("CLUSTER", "LINE")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := env.Cluster(&from, args[0])
		if err != nil {
			return err
		}
		result, err := change(check.TargetOf(c), cmd.Context(), args[1])
		if errors.Is(err, check.ErrNoLine) {
			return message.Usage("cluster %s has no line %s: %s shows them", c.Settings.Name, args[1],
				env.Mention("lines", c.Settings.Name))
		}
		if err != nil {
			return err
		}

		err = c.ReportEmptyStores(cmd.Context())
		if env.JSON() {
			return env.PrintResult(changedLine{c.Settings.Name, args[1], result}, err)
		}
		fmt.Fprintln(env.Out, result)
		return err
	}
	return cmd
}
