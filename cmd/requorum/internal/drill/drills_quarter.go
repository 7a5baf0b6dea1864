package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

func newDrillsQuarterCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var page string
	cmd := &cobra.Command{
		Use:   "quarter [QUARTER]",
		Short: "Summarize the drills of all clusters in a quarter",
		Long: `Summarizes the drills of all clusters in a quarter of a year, such as 2026-Q4 (default the current
one), for management and auditors. It names the clusters without a drill, and the requirements of SOC 2, DORA and ISO
22301 for which the reports are evidence.

It states the data, the real hosts and the real clients apart. With drill_signing_key_file, --html NAME.html also writes
NAME.json and NAME.sig, which "requorum drills verify --file NAME.json" checks.

Exit code 3 if a store does not answer. The clusters whose drills are unknown for this reason are marked.`,
		Args: cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := ""
			if len(args) == 1 {
				name = args[0]
			}
			return drillsOfQuarter(cmd.Context(), env, &from, name, page)
		},
	}
	cmd.Flags().StringVar(&page, "html", "", "write the summary as a page to `FILE`")
	from.AddStores(cmd)
	return cmd
}

func drillsOfQuarter(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name, page string) error {
	quarter, err := drills.ParseQuarter(name, cli.Now())
	if err != nil {
		return message.Usage("%v", err)
	}
	clusters, err := env.Clusters(from, nil)
	if err != nil {
		return err
	}
	var storeErr error
	keyFile := ""
	for _, t := range clusters {
		repo, err := t.Repository(ctx)
		if err != nil {
			return err
		}
		past, err := drills.Trend(ctx, repo, 0)
		storeErr = errors.Join(storeErr, err)
		quarter.Add(t.Settings.Name, past, err)
		quarter.AddReadiness(check.CurrentReadiness(ctx, t, repo))
		keyFile = cmp.Or(keyFile, string(t.Settings.DrillSigning))
	}
	partly := env.WarnUnread(storeErr)
	if page != "" {
		if err := writeQuarter(env.App, &quarter, page, keyFile); err != nil {
			return err
		}
	}
	if env.JSON() {
		return errors.Join(env.PrintJSON(quarter), partly)
	}
	var rows [][]string
	for _, c := range quarter.Clusters {
		last, rto := "-", "-"
		if d := c.Last(); d != nil {
			last, rto = d.Started.Format(time.DateOnly), fmt.Sprintf("%.1f s (%s)", d.RTOSeconds, d.Kind)
		}
		rows = append(rows, []string{c.Cluster, fmt.Sprint(len(c.Drills)), last, rto, c.Text()})
	}
	if err := env.Table([]string{"CLUSTER", "DRILLS", "LAST PROVEN", "RTO", "RESULT"}, rows); err != nil {
		return err
	}
	for _, c := range quarter.Clusters {
		message.SafeLinef(env.Prose(env.Out), "%s: %s", c.Cluster, c.Readiness.Summary())
		if why := c.Readiness.Failures(); why != "" {
			message.SafeLinef(env.Prose(env.Out), "  failed: %s", why)
		}
	}
	env.PrintNote("%s: %s", quarter.Name, quarter.Headline())
	return partly
}

// writeQuarter writes the page of a quarter. With a signing key, it writes the JSON and its signature beside it.
func writeQuarter(a *cli.App, quarter *drills.Quarter, page, keyFile string) error {
	stem, isHTML := strings.CutSuffix(page, "."+catalog.DrillHTML)
	if keyFile == "" || !isHTML {
		a.PrintNote("%s is not signed: that needs drill_signing_key_file, and a name that ends with .html", page)
		html, err := quarter.Page()
		if err != nil {
			return err
		}
		return os.WriteFile(page, html, 0o600)
	}
	signer, err := drills.ReadSigner(keyFile)
	if err != nil {
		return fmt.Errorf("drill_signing_key_file: %w", err)
	}
	files, err := quarter.Files(signer)
	if err != nil {
		return err
	}
	for kind, data := range files {
		if err := os.WriteFile(stem+"."+kind, data, 0o600); err != nil {
			return err
		}
	}
	a.PrintNote("%s is signed; to check it: %s", page, a.Mention("drills verify", "--file",
		stem+"."+catalog.DrillJSON, "--public-key", quarter.SignedBy))
	return nil
}
