package setup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
	"github.com/requorum/requorum/storage/catalog"
)

type updateFlags struct {
	endpoints, forget    []string
	dryRun, otherCluster bool
}

func newConfigUpdateCommand(env *wiring.Env) *cobra.Command {
	var f updateFlags
	cmd := &cobra.Command{
		Use:   "update [CLUSTER]",
		Short: "Write the cluster's present members and Patroni nodes into the configuration",
		Long: `Asks the cluster for its members and Patroni's nodes, and inspects the hosts as init does. It shows the
difference, and updates members, endpoints and the clients under "agents". Comments and all other settings stay, and
the old file is kept beside the new one. Then it reloads the installed service, and takes a backup, which has the
new configuration.
If identity_file lacks the signing key, it offers once to add that.

It changes nothing in etcd. The exit code is 3 if a host could not be inspected: repeat the command later.`,
		Args: cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := targetToEdit(env, args)
			if err != nil {
				return err
			}
			return updateConfig(cmd.Context(), t, f)
		},
	}
	flags := cmd.Flags()
	cli.AddPlan(cmd, &f.dryRun, "show the difference, and change nothing")
	flags.StringSliceVar(&f.endpoints, "endpoints", nil, "client `URLS` to ask, if no configured member is left")
	flags.BoolVar(&f.otherCluster, "other-cluster", false, "take the members although none of them is configured")
	flags.StringArrayVar(&f.forget, "forget", nil, "REST `URL` of a Patroni node that is gone for ever; may be repeated")
	return cmd
}

// updated is the JSON contract of config update.
type updated struct {
	File    string `json:"file"`
	Cluster string `json:"cluster"`
	*setup.Update
	Written bool   `json:"written"`
	Backup  string `json:"backup,omitempty"`
}

func updateConfig(ctx context.Context, t *wiring.Target, f updateFlags) error {
	old, err := disk.ReadFile(t.Config.File)
	if err != nil {
		return err
	}
	if err := t.PrepareHosts(t.Config, t.Reporter); err != nil {
		return err
	}
	update, err := setup.FindUpdate(ctx, old, setup.UpdateOptions{
		Cluster: t.Settings, Connect: t.Choosing(f.endpoints).DialTo, Hosts: t.SSH, User: cluster.Username(),
		Endpoints: f.endpoints, OtherCluster: f.otherCluster, Forget: f.forget, Holds: readHolds(ctx, t),
		HasEndpoints: slices.Contains(t.Config.Positions(), t.Key("endpoints")),
	})
	if err != nil {
		return err
	}
	showUpdate(t.App, update)
	result := updated{File: t.Config.File, Cluster: t.Settings.Name, Update: update}
	if len(update.Changes) > 0 && !f.dryRun {
		var text []byte
		if text, err = update.Text(); err == nil {
			err = saveConfig(ctx, t, old, text)
		}
		if err != nil {
			return err
		}
		result.Written = true
		result.Backup, err = storeConfig(ctx, t)
	}
	if err := offerSigningKey(ctx, t, !f.dryRun && !t.JSON() && cli.IsTerminal(t.In)); err != nil {
		return err
	}
	if len(update.Unknown) > 0 {
		err = cli.CodeError{Code: exitcode.Partly}
	}
	changes := catalog.Count(len(update.Changes), "change")
	switch {
	case t.JSON():
		return t.PrintResult(result, err)
	case result.Written:
		fmt.Fprintf(t.Out, "%s: %s. Next: %sconfig check\n", result.File, changes, t.CommandPrefix())
	case len(update.Changes) > 0:
		fmt.Fprintf(t.Out, "%s: would make %s\n", result.File, changes)
	default:
		fmt.Fprintf(t.Out, "%s: nothing to change for %s\n", result.File, result.Cluster)
	}
	return err
}

// readHolds returns the holds in the stores that answer soon. The hosts know the same runs.
func readHolds(ctx context.Context, t *wiring.Target) []catalog.Hold {
	repo, err := t.Repository(ctx)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	holds, _ := repo.Holds(ctx)
	return holds
}

func showUpdate(a *cli.App, update *setup.Update) {
	if !a.JSON() {
		for _, change := range update.Changes {
			fmt.Fprintln(a.Out, message.SafeLine(change.String()))
		}
	}
	for _, unknown := range update.Unknown {
		a.PrintNote("warning: %s", unknown)
	}
	for _, note := range update.Notes {
		a.PrintNote("note: %s", note)
	}
}
