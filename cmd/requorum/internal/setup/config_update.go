package setup

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
	"github.com/requorum/requorum/storage/catalog"
)

func newConfigUpdateCommand(env *wiring.Env) *cobra.Command {
	var r setup.UpdateRequest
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
			c, err := openToEdit(env, args)
			if err != nil {
				return err
			}
			return runConfigUpdate(cmd.Context(), env, c, r)
		},
	}
	flags := cmd.Flags()
	cli.AddPlan(cmd, &r.IsPlan, "show the difference, and change nothing")
	flags.StringSliceVar(&r.Endpoints, "endpoints", nil, "client `URLS` to ask, if no configured member is left")
	flags.BoolVar(&r.OtherCluster, "other-cluster", false, "take the members although none of them is configured")
	flags.StringArrayVar(&r.Forget, "forget", nil, "REST `URL` of a Patroni node that is gone for ever; may be repeated")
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

func runConfigUpdate(ctx context.Context, env *wiring.Env, c *cluster.Cluster, r setup.UpdateRequest) error {
	r.IsInteractive = !env.JSON() && cli.IsTerminal(env.In)
	done, err := setup.UpdateConfig(ctx, c, r, updateTerminal{env.App})
	if err != nil {
		return err
	}
	if done.Backup.IsMissing || len(done.Unknown) > 0 {
		err = cli.CodeError{Code: exitcode.Partly}
	}

	file, changes := c.Config.File, catalog.Count(len(done.Changes), "change")
	switch {
	case env.JSON():
		return env.PrintResult(updated{File: file, Cluster: c.Settings.Name, Update: done.Update,
			Written: done.IsWritten, Backup: done.Backup.ID}, err)
	case done.IsWritten:
		fmt.Fprintf(env.Out, "%s: %s. Next: %sconfig check\n", file, changes, env.CommandPrefix())
	case len(done.Changes) > 0:
		fmt.Fprintf(env.Out, "%s: would make %s\n", file, changes)
	default:
		fmt.Fprintf(env.Out, "%s: nothing to change for %s\n", file, c.Settings.Name)
	}
	return err
}

// updateTerminal is the [setup.UpdateOperator] of the command.
type updateTerminal struct{ *cli.App }

func (t updateTerminal) ConfirmSigningKey(ctx context.Context, identityFile string) (bool, error) {
	return askYes(ctx, t.App, "Add the signing key to "+identityFile+"?")
}

func (t updateTerminal) ShowUpdate(update *setup.Update) {
	if !t.JSON() {
		for _, change := range update.Changes {
			fmt.Fprintln(t.Out, message.SafeLine(change.String()))
		}
	}
	for _, unknown := range update.Unknown {
		t.PrintNote("warning: %s", unknown)
	}
	for _, note := range update.Notes {
		t.PrintNote("note: %s", note)
	}
}
