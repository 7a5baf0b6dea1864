package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/k8s/files"
	"github.com/requorum/requorum/internal/k8s/kubeadm"
	"github.com/requorum/requorum/internal/recovery/restorefiles"
	"github.com/requorum/requorum/internal/store/trust"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/internal/text/setting"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

func newRestoreFilesCommand(env *Env) *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "restore-files CLUSTER",
		Short: "Write the certificates and keys of a backup on the members' hosts",
		Long: `Writes the files that are stored with a backup on the host of each member, but only those that the
configuration lists under files. It shows the paths and asks, keeps a copy of each file that it replaces, and
restarts nothing. A new machine of a kubeadm control plane also gets a configuration for kubeadm init.`,
		Example: "  requorum restore-files dcs\n  requorum restore-files dcs --at \"2d ago\" --dry-run",
		Args:    env.exactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := env.target(args[0])
			if err != nil {
				return err
			}
			return runRestoreFiles(cmd.Context(), t, f)
		},
	}
	addAt(cmd, &f.at)
	flags := cmd.Flags()
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask for the name of the cluster; overrides no refusal")
	flags.BoolVar(&f.dryRun, "dry-run", false, "show the paths, and write nothing")
	flags.StringArrayVar(&f.without, "without", nil, "leave the member `NAME` out; may be repeated")
	flags.BoolVar(&f.controlPlane.OtherCA, "other-ca", false, "replace the CA of a control plane that is set up")
	return cmd
}

func runRestoreFiles(ctx context.Context, t *target, f restoreFlags) error {
	plan, err := planFiles(ctx, t, f)
	t.reporter.Close()
	if err != nil {
		return err
	}
	fmt.Fprint(t.err, plan.Text())
	if !f.dryRun && !f.yes && len(plan.Files) > 0 {
		if !isTerminal(t.in) {
			return needsYes("these files must be confirmed: there is no terminal to ask on, so give --yes")
		}
		if yes, err := t.askName(ctx); !yes {
			return cmp.Or(err, restore.ErrDeclined)
		}
	}
	if !f.dryRun {
		if err := plan.Apply(ctx); err != nil {
			return err
		}
		printKubeadmSteps(t, plan.NewMachines, f)
	}
	if len(plan.Missing) > 0 && !f.dryRun {
		err = fmt.Errorf("%w: backup %s lacks %s", restore.ErrPartly, plan.Backup, strings.Join(plan.Missing, ", "))
	}
	if t.json() {
		return t.printResult(plan, err)
	}
	if len(plan.Files) == 0 {
		fmt.Fprintf(t.out, "the hosts have the files of backup %s already\n", plan.Backup)
	} else {
		fmt.Fprintf(t.out, "%d of %s written\n", plan.Written, catalog.Count(len(plan.Files), "file"))
	}
	return err
}

func planFiles(ctx context.Context, t *target, f restoreFlags) (*restorefiles.Plan, error) {
	if len(t.cluster.Files) == 0 {
		return nil, usage("cluster %s has no files in the configuration, and only those are written; requorum show "+
			"lists the files of a backup", t.cluster.Name)
	}
	if err := t.validateRestore(f); err != nil {
		return nil, err
	}
	members, err := t.memberHosts()
	if err != nil {
		return nil, err
	}
	members = slices.DeleteFunc(members, func(m restore.Placed) bool { return slices.Contains(f.without, m.Name) })
	if len(members) == 0 {
		return nil, usage("every member is left out with --without")
	}
	repo, err := t.repository(ctx)
	if err != nil {
		return nil, err
	}
	finder, point, err := t.findPointIn(ctx, repo, state.Request{At: f.at, Stored: true, Installs: true})
	if err != nil {
		return nil, err
	}
	defer finder.Close()
	snap := files.Nearest(finder.Snaps, point.Backup, point.Line, point.Revision)
	if _, err := finder.Resolve(ctx, state.Request{At: snap.ID, Whole: true, Installs: true}); err != nil {
		return nil, err
	}
	stored, err := files.Load(ctx, repo, snap)
	if err != nil {
		return nil, err
	}
	return restorefiles.Request{Members: members, Paths: setting.Texts(t.cluster.Files), Backup: snap.ID, Stored: stored,
		OtherCA: f.controlPlane.OtherCA,
		Command: t.command() + " " + safetext.Command("restore-files", t.cluster.Name, "--at", snap.ID),
		Kubeadm: sync.OnceValues(func() (*kubeadm.Config, error) {
			return restorefiles.ReadKubeadm(ctx, finder, point, stored)
		})}.Plan(ctx)
}

// printKubeadmSteps prints how new machines become a control plane.
func printKubeadmSteps(t *target, machines []string, f restoreFlags) {
	if len(machines) == 0 {
		return
	}
	words, on := []string{"restore", t.cluster.Name}, strings.Join(machines, ", ")
	if f.at != "" {
		words = append(words, "--at", f.at)
	}
	if t.allowUnsigned {
		words = append(words, trust.Flag)
	}
	for _, name := range f.without {
		words = append(words, "--without", name)
	}
	t.printNote("warning: run no other kubeadm init: workers would trust its empty cluster, and end all their pods")
	t.printNote("Next, on %s:\n  %s\nthen here:\n  %s %s\nthen on %[1]s:\n  %[5]s", on, kubeadm.InitCommand, t.command(),
		safetext.Command(words...), kubeadm.FinalizeCommand)
}
