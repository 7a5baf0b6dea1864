package restore

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/files"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

func NewRestoreFilesCommand(env *wiring.Env) *cobra.Command {
	var f wiring.RestoreFlags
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
			t, err := env.Target(args[0])
			if err != nil {
				return err
			}
			return runRestoreFiles(cmd.Context(), t, f)
		},
	}
	wiring.AddAt(cmd, &f.At)
	cmd.Flag("at").Usage = "`REVISION`, moment or ID of the backup (default the newest)" // capture has no files
	flags := cmd.Flags()
	flags.BoolVarP(&f.Yes, "yes", "y", false, "skip the confirmation; all safety checks still apply")
	cli.AddPlan(cmd, &f.Plan, "show the paths, and write nothing")
	flags.StringArrayVar(&f.Without, "without", nil, "leave the member or the machine `NAME` out; may be repeated")
	flags.BoolVar(&f.ControlPlane.OtherCA, "other-ca", false, "replace the CA of a control plane that is set up")
	return cmd
}

func runRestoreFiles(ctx context.Context, t *wiring.Target, f wiring.RestoreFlags) error {
	plan, err := planFiles(ctx, t, f)
	t.Reporter.Close()
	if err != nil {
		return err
	}
	fmt.Fprint(t.Err, plan.Text())
	if !f.Plan && !f.Yes && len(plan.Files) > 0 {
		if !cli.IsTerminal(t.In) {
			return message.NeedsYes("these files must be confirmed: there is no terminal to ask on, so give --yes")
		}
		if yes, err := t.AskName(ctx); !yes {
			return cmp.Or(err, restore.ErrDeclined)
		}
	}
	if !f.Plan {
		if err := plan.Apply(ctx); err != nil {
			return err
		}
		if !t.IsRemedy { // repair takes these steps
			printNextSteps(t, plan, f)
		}
	}
	if len(plan.Missing) > 0 && !f.Plan {
		err = fmt.Errorf("%w: backup %s lacks %s", restore.ErrPartly, plan.Backup, strings.Join(plan.Missing, ", "))
	}
	if t.JSON() {
		return t.PrintResult(plan, err)
	}
	if len(plan.Files) == 0 {
		fmt.Fprintf(t.Out, "the hosts have the files of backup %s already\n", plan.Backup)
	} else {
		fmt.Fprintf(t.Out, "%d of %s written\n", plan.Written, catalog.Count(len(plan.Files), "file"))
	}
	if f.Plan {
		fmt.Fprintln(t.Out, "Nothing was changed.")
	}
	return err
}

func planFiles(ctx context.Context, t *wiring.Target, f wiring.RestoreFlags) (*files.Plan, error) {
	if len(t.Settings.Files) == 0 {
		return nil, message.Usage("cluster %s has no files in the configuration, and only those are written; "+
			"%s lists the files of a backup", t.Settings.Name, t.Mention("show"))
	}
	members, err := placeFileMachines(t, f)
	if err != nil {
		return nil, err
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return nil, err
	}
	finder, point, err := t.FindPointIn(ctx, repo, history.Request{At: f.At, Stored: true, Installs: true})
	if err != nil {
		return nil, err
	}
	defer finder.Close()
	snap := kube.NearestBackup(finder.Snaps, point.Backup, point.Line, point.Revision)
	if f.At == "" {
		snap = mindRestore(ctx, t, repo, finder, snap)
	}
	if _, err := finder.Resolve(ctx, history.Request{At: snap.ID, Whole: true, Installs: true}); err != nil {
		return nil, err
	}
	stored, earlier, err := kube.LoadAllFiles(ctx, repo, kube.Ancestry(finder.Lines, finder.Snaps, snap.ID))
	if err != nil {
		return nil, err
	}
	if earlier.ID != "" {
		t.PrintNote("the files that backup %s could not read are taken from backup %s", snap.ID, earlier.ID)
	}
	var etcdCA string
	if t.Settings.TLS != nil {
		etcdCA = string(t.Settings.TLS.CA)
	}
	again := []string{"restore-files", t.Settings.Name}
	if f.At != "" { // the id of the backup would lead to a restore without its captured changes
		again = append(again, "--at", f.At)
	}
	return files.Request{Members: members, Paths: setting.Texts(t.Settings.Files), Backup: snap.ID, Stored: stored,
		OtherCA: f.ControlPlane.OtherCA, EtcdCA: etcdCA, AreControlPlane: len(t.Settings.ControlPlane) > 0,
		Restore: spellRestore(t, f, "--replace-healthy", t.Settings.Name),
		Command: t.Command() + " " + message.QuoteCommand(again...),
		Kubeadm: sync.OnceValues(func() (*kube.KubeadmConfig, error) {
			return files.ReadKubeadm(ctx, finder, point, stored)
		})}.Plan(ctx)
}

// mindRestore returns the backup whose files are written by default. The backups after a restore on new machines have
// the files of these machines. Only a person knows whether other contents are intended.
func mindRestore(ctx context.Context, t *wiring.Target, backups kube.Backups, finder *history.Finder,
	latest catalog.Snapshot) catalog.Snapshot {
	before := kube.FilesBeforeRestore(finder.Lines, finder.Snaps, latest)
	if kube.FilesMissingSince(ctx, backups, finder.Snaps, before, latest) {
		t.PrintNote("the backups since the restore lack files, so those of the last backup before it are used")
		return before
	}
	old, _ := kube.LoadFiles(ctx, backups, before) // what cannot be read cannot be offered
	now, _ := kube.LoadFiles(ctx, backups, latest)
	maps.DeleteFunc(old, func(path string, data []byte) bool { return now[path] == nil || bytes.Equal(now[path], data) })
	if len(old) > 0 {
		// The id of the backup would lead to a restore without its captured changes.
		t.PrintNote("warning: before the last restore, the files had OTHER contents. Unless you have changed them on "+
			"purpose, write those: %s", t.Mention("restore-files", t.Settings.Name, "--at", before.Line))
	}
	return latest
}

// placeFileMachines returns the machines that get the files.
func placeFileMachines(t *wiring.Target, f wiring.RestoreFlags) ([]hostapi.Placed, error) {
	if t.Settings.Distribution != "" { // it has no members, and needs its files on the server that restores
		return t.Place([]config.Member{{Name: cluster.Hostname(), Host: hostapi.HostLocal}})
	}
	machines, err := t.Place(t.Settings.FileMachines())
	if err != nil {
		return nil, err
	}
	isMachine := func(name string) bool {
		return slices.ContainsFunc(machines, func(m hostapi.Placed) bool { return m.Name == name })
	}
	members := slices.DeleteFunc(slices.Clone(f.Without), isMachine)
	if err := t.ValidateRestore(cluster.RestoreRequest{Without: members}); err != nil {
		return nil, err
	}
	machines = slices.DeleteFunc(machines, func(m hostapi.Placed) bool { return slices.Contains(f.Without, m.Name) })
	if len(machines) == 0 {
		return nil, message.Usage("every machine is left out with --without")
	}
	return machines, nil
}

// spellRestore returns the restore that belongs to the files, with further words.
func spellRestore(t *wiring.Target, f wiring.RestoreFlags, more ...string) string {
	words := []string{"restore", t.Settings.Name}
	if f.At != "" {
		words = append(words, "--at", f.At)
	}
	if t.AllowUnsigned {
		words = append(words, archive.UnsignedFlag)
	}
	for _, name := range f.Without {
		if slices.ContainsFunc(t.Settings.Members, func(m config.Member) bool { return m.Name == name }) {
			words = append(words, "--without", name)
		}
	}
	return t.Command() + " " + message.QuoteCommand(append(words, more...)...)
}

// printNextSteps prints how new machines become a control plane.
func printNextSteps(t *wiring.Target, plan *files.Plan, f wiring.RestoreFlags) {
	const harm = "workers would trust its empty cluster, and end all their pods"
	switch {
	case plan.StartOver != "":
		t.PrintNote("warning: no one can log in to Kubernetes until this CA has issued its certificates and kubeconfigs "+
			"again. Or %s", plan.StartOver)
	case len(plan.NewMachines) > 0:
		t.PrintNote("warning: run no other kubeadm init: " + harm)
		t.PrintNote("Next, on %s:\n  %s\nthen here:\n  %s\nthen on %[1]s:\n  %[4]s", strings.Join(plan.NewMachines, ", "),
			kube.InitCommand, spellRestore(t, f), kube.FinalizeCommand)
	case len(plan.Uninstalled) > 0:
		t.PrintNote("warning: install no control plane before etcd has its data: " + harm)
		t.PrintNote("Next, if etcd is new and empty:\n  %s\nthen install the control plane on %s with its installer",
			spellRestore(t, f, "--replace-healthy", t.Settings.Name), strings.Join(plan.Uninstalled, ", "))
		if len(plan.Uninstalled) > 1 {
			t.PrintNote("Begin with one machine: kubeadm join refuses the others until kubectl shows them as NotReady.")
		}
	}
}
