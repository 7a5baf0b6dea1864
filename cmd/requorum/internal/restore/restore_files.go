package restore

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/files"
	"github.com/requorum/requorum/storage/catalog"
)

func NewRestoreFilesCommand(env *wiring.Env) *cobra.Command {
	var f cluster.FilesRequest
	cmd := &cobra.Command{
		Use:   "restore-files [CLUSTER]",
		Short: "Write the certificates and keys of a backup on the cluster's machines",
		Long: `Writes the files that are stored with a backup on each machine under control_plane, or else on the host of
each member, but only those that the configuration lists under files. It shows the paths and asks, keeps a copy of
each file that it replaces, and restarts nothing. A new machine of a kubeadm control plane with its own etcd also
gets a configuration for kubeadm init.`,
		Example: "  requorum restore-files\n  requorum restore-files --at \"2d ago\" --plan",
		Args:    env.ExactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := env.Configured(args[0])
			if err != nil {
				return err
			}
			return RunRestoreFiles(cmd.Context(), env.App, t, f, Typed)
		},
	}
	wiring.AddAt(cmd, &f.At)
	cmd.Flag("at").Usage = "`REVISION`, moment or ID of the backup (default the newest)" // capture has no files
	flags := cmd.Flags()
	flags.BoolVarP(&f.Yes, "yes", "y", false, "skip the confirmation; all safety checks still apply")
	cli.AddPlan(cmd, &f.Plan, "show the paths, and write nothing")
	flags.StringArrayVar(&f.Without, "without", nil, "leave the member or the machine `NAME` out; may be repeated")
	flags.BoolVar(&f.OtherCA, "other-ca", false, "replace the CA of a control plane that is set up")
	return cmd
}

// RunRestoreFiles writes the files of a backup, and prints the result.
func RunRestoreFiles(ctx context.Context, a *cli.App, c *cluster.Cluster, r cluster.FilesRequest, role Role) error {
	plan, err := c.RestoreFiles(ctx, r, filesTerminal{a, c.Settings.Name})
	if plan == nil {
		return err
	}
	if !r.Plan && role == Typed { // a repair takes these steps
		printNextSteps(a, c, plan, r)
	}
	if a.JSON() {
		return a.PrintResult(plan, err)
	}

	if len(plan.Files) == 0 {
		fmt.Fprintf(a.Out, "the hosts have the files of backup %s already\n", plan.Backup)
	} else {
		fmt.Fprintf(a.Out, "%d of %s written\n", plan.Written, catalog.Count(len(plan.Files), "file"))
	}
	if r.Plan {
		fmt.Fprintln(a.Out, "Nothing was changed.")
	}
	return err
}

// filesTerminal is the [cluster.FilesOperator] of the command.
type filesTerminal struct {
	*cli.App
	cluster string
}

func (t filesTerminal) ShowFiles(plan *files.Plan) { fmt.Fprint(t.Err, plan.Text()) }

func (t filesTerminal) ConfirmFiles(ctx context.Context) (bool, error) {
	if !cli.IsTerminal(t.In) {
		return false, message.NeedsYes("these files must be confirmed: there is no terminal to ask on, so give --yes")
	}
	return t.AskName(ctx, t.cluster)
}

// printNextSteps prints how new machines become a control plane.
func printNextSteps(a *cli.App, c *cluster.Cluster, plan *files.Plan, r cluster.FilesRequest) {
	const harm = "workers would trust its empty cluster, and end all their pods"
	switch {
	case plan.StartOver != "":
		a.PrintNote("warning: no one can log in to Kubernetes until this CA has issued its certificates and kubeconfigs "+
			"again. Or %s", plan.StartOver)
	case len(plan.NewMachines) > 0:
		a.PrintNote("warning: run no other kubeadm init: " + harm)
		a.PrintNote("Next, on %s:\n  %s\nthen here:\n  %s\nthen on %[1]s:\n  %[4]s", strings.Join(plan.NewMachines, ", "),
			kube.InitCommand, c.SpellRestoreAfter(r), kube.FinalizeCommand)
	case len(plan.Uninstalled) > 0:
		a.PrintNote("warning: install no control plane before etcd has its data: " + harm)
		a.PrintNote("Next, if etcd is new and empty:\n  %s\nthen install the control plane on %s with its installer",
			c.SpellRestoreAfter(r, "--replace-healthy", c.Settings.Name), strings.Join(plan.Uninstalled, ", "))
		if len(plan.Uninstalled) > 1 {
			a.PrintNote("Begin with one machine: kubeadm join refuses the others until kubectl shows them as NotReady.")
		}
	}
}
