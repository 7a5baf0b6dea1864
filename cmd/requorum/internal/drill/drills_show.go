package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/repository"
)

func newDrillsShowCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var page string
	cmd := &cobra.Command{
		Use:   "show DRILL",
		Short: "Show the report of a drill",
		Long: `Shows the stored report of a drill of any cluster. DRILL is an id, at least its first four characters,
or latest. With --html it also writes the page of the report, for a browser.`,
		Args: env.ExactArgs("DRILL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return showStoredDrill(cmd.Context(), env, &from, args[0], page)
		},
	}
	cmd.Flags().StringVar(&page, "html", "", "write the page to `FILE`")
	from.AddStores(cmd)
	from.AddIdentity(cmd)
	return cmd
}

// storedDrill is a drill with the cluster and the repository that it belongs to.
type storedDrill struct {
	repository.StoredDrill
	of   *cluster.Cluster
	repo *repository.Repository
}

// storedDrills returns the drills of a cluster, the oldest first, also if some stores do not answer.
func storedDrills(ctx context.Context, c *cluster.Cluster) ([]storedDrill, error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return nil, err
	}
	all, err := repo.Drills(ctx)
	var found []storedDrill
	for _, d := range all {
		found = append(found, storedDrill{d, c, repo})
	}
	return found, err
}

// findDrill returns the drill of any cluster to which ref refers. An error of a store counts only if no drill is found.
func findDrill(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, ref string) (storedDrill, error) {
	clusters, err := env.Clusters(from, nil)
	if err != nil {
		return storedDrill{}, err
	}
	var found []storedDrill
	var storeErr error
	for _, c := range clusters {
		all, err := storedDrills(ctx, c)
		found, storeErr = append(found, all...), errors.Join(storeErr, err)
	}
	one, err := pickDrill(env.App, found, ref)
	if err != nil && storeErr != nil {
		return one, fmt.Errorf("find drill %s: %w", ref, storeErr)
	}
	return one, err
}

func showStoredDrill(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, ref, page string) error {
	d, err := findDrill(ctx, env, from, ref)
	if err != nil {
		return err
	}
	report, err := drills.ReadReport(ctx, d.repo, d.Drill)
	if err != nil {
		return err
	}
	if page != "" {
		html, err := drills.ReadPage(ctx, d.repo, d.Drill)
		if err != nil {
			return err
		}
		if err := os.WriteFile(page, html, 0o600); err != nil {
			return err
		}
	}
	if env.JSON() {
		return env.PrintJSON(report)
	}
	if f := report.Failure; f != nil && !message.IsOwnCommand(f.Try) { // any writer of the store can have changed it
		f.Try = message.QuoteCommand(f.Try)
	}
	showDrill(env, d.of, report)
	return nil
}

// pickDrill returns the drill to which ref refers: an id, at least its first four characters, or "latest".
func pickDrill(a *cli.App, all []storedDrill, ref string) (storedDrill, error) {
	if ref == "latest" && len(all) > 0 {
		return slices.MaxFunc(all, func(a, b storedDrill) int { return a.Time.Compare(b.Time) }), nil
	}
	var found []storedDrill
	for _, d := range all {
		if len(ref) >= 4 && strings.HasPrefix(d.ID, ref) {
			found = append(found, d)
		}
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return storedDrill{}, message.Usage("there is no report of a drill %q; to list all drills: %s", ref,
			a.Mention("drills"))
	}
	return storedDrill{}, message.Usage("%q matches %d drills: write more of the id", ref, len(found))
}
