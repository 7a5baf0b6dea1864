package setup

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/internal/text/setting"
	"github.com/requorum/requorum/storage/catalog"
)

func newConfigRecoverCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var to string
	cmd := &cobra.Command{
		Use:   "recover CLUSTER --store URL",
		Short: "Write the configuration back from the newest backup in a store",
		Long: `On a fresh machine that has nothing but the bucket's URL, its credentials and the age key:
reads the newest manifest of CLUSTER and writes the configuration that it keeps. Secrets are not
in it; the file says which ones to fill in. Commands and templates need --identity-file, which
becomes identity_file. With it, a kubeadm cluster without members gets them from the backup. If the
store at URL is not among its stores, it is added. No other store is asked. Only a manifest counts
that --signer or a signer in --identity-file has signed, and these become the signers. Without one,
whoever can write to the store could have written the file: read it before you use it.

If backups are signed, this machine gets a signing key of its own. If the package is installed and has no
configuration, root writes that of the service: it gets a copy of the key, and what lacks a secret and is not needed
for backups, such as a webhook, is switched off.`,
		Args: env.ExactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			named, service := os.Getenv(config.FileVariable), setup.DefaultFile()
			switch {
			case cmd.Flags().Changed("file"):
			case named != "":
				to = named
			case setup.ServiceFor(service) != nil:
				if _, err := os.Lstat(service); err != nil {
					to = service
				} else {
					env.PrintNote("warning: %s exists, so ./%s is written, and counts instead while you are in this directory",
						service, to)
				}
			}
			return runConfigRecover(cmd.Context(), env, args[0], from, to)
		},
	}
	from.AddStores(cmd)
	from.AddIdentity(cmd)
	cmd.Flags().StringVarP(&to, "file", "f", "requorum.yaml",
		"`FILE` to write, - for stdout; an existing one is not overwritten")
	return cmd
}

func runConfigRecover(ctx context.Context, env *wiring.Env, name string, from wiring.SourceFlags, to string) error {
	if len(from.Stores) == 0 {
		return cli.Usage("--store is missing: the URL of the bucket or directory that contains the backups, such as " +
			"s3://bucket/prefix?region=…")
	}
	t, err := env.ClusterFromFlags(&from, name)
	if err != nil {
		return err
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return err
	}
	m, err := setup.NewestConfigured(ctx, repo, func(err error) {
		env.PrintNote("warning: %v; the backup before it is read", err)
	})
	if err != nil {
		return t.AddOtherClusters(ctx, err)
	}
	ids, err := t.Identities()
	if err != nil {
		return err
	}
	username, password, err := wiring.ReadEtcdctlUser(env.App)
	if err != nil {
		return err
	}
	got, err := setup.Recovery{
		Found: t.Config, Cluster: t.Cluster, Repository: repo, Identities: ids, IdentityFile: t.IdentityFile, To: to,
		Username: username, Password: password,
		FindPoint: func(ctx context.Context, r state.Request) (*state.Finder, state.Point, error) {
			return t.FindPointIn(ctx, repo, r)
		},
		Note: env.PrintNote,
	}.Recover(ctx, m)
	if err == nil {
		err = writeRecovered(env.App, got, to)
	}
	if err != nil {
		return err
	}
	if env.JSON() && to != "-" {
		missing := append([]string{}, got.Missing...)
		err = env.PrintJSON(map[string]any{"file": to, "from": m.ID, "missing": missing})
	} else {
		printRecovered(env.App, m, got.Missing, to)
		printPodSigners(env.App, m, got.Keys)
	}
	warnOutdatedKey(env.App, repo.Changes().Trust.Last().Newer(), to)
	return err
}

// writeRecovered writes a configuration to stdout if to is "-", and otherwise to that file, followed by its keys.
func writeRecovered(a *cli.App, got setup.Recovered, to string) error {
	if to == "-" {
		_, err := safetext.Raw(a.Out).Write(got.Text)
		return err
	}
	if err := disk.WriteNew(to, got.Text); err != nil {
		return err
	}
	err := got.Keys.Write()
	if err == nil && got.Keys.NewSigner != "" {
		recordSigner(a, got.Keys.IdentityFile, got.Keys.NewSigner)
	}
	return err
}

func printRecovered(a *cli.App, m catalog.Manifest, missing []string, to string) {
	a.PrintNote("the configuration as it was at backup %s (%s)", m.ID, m.Time.Format(time.RFC3339))
	for _, key := range missing {
		a.PrintNote("  fill in: %s", safetext.Line(key))
	}
	if to == "-" {
		return
	}
	if !m.Signed {
		a.PrintNote("warning: the file is untrusted: its head lists the commands and addresses in it")
	}
	if setup.ServiceFor(to) != nil {
		printRestoreSteps(a, m, to)
		return
	}
	a.PrintNote("next, when you have read it: %s", safetext.Command("requorum", "-c", to, "config", "check"))
	if len(m.Files) > 0 {
		a.PrintNote("or, on new machines: %s", safetext.Command("requorum", "-c", to, "restore-files", m.Cluster))
	}
}

// printRestoreSteps prints what follows when the service has its configuration back.
func printRestoreSteps(a *cli.App, m catalog.Manifest, file string) {
	a.PrintNote("next, if machines of the cluster still exist:\n  %s", safetext.Command("requorum", "repair", m.Cluster))
	a.PrintNote("or, if all are lost and stay off, %s", describeNewMachines(m, file))
	a.PrintNote("then start the service:\n  %s", safetext.Command("requorum", "init", m.Cluster))
}

// describeNewMachines returns the steps that bring a backup to new machines. Its files come before its data.
func describeNewMachines(m catalog.Manifest, file string) string {
	restoreFiles := "\n  " + safetext.Command("requorum", "restore-files", m.Cluster)
	if hasKubeadmFiles(m) {
		return "give the new ones the old names and addresses. Before you install a control plane, run this command, " +
			"and the steps that it prints:" + restoreFiles
	}
	steps := "write the new ones under members in " + file + ", and run:"
	if len(m.Files) > 0 {
		steps += restoreFiles
	}
	restore := []string{"requorum", "restore", m.Cluster}
	for _, member := range m.Members {
		if !member.Learner && member.Name != "" { // one that has never started has no name
			restore = append(restore, "--fenced", member.Name)
		}
	}
	return steps + "\n  " + safetext.Command(restore...)
}

func hasKubeadmFiles(m catalog.Manifest) bool {
	return slices.ContainsFunc(m.Files, func(file string) bool { return strings.HasPrefix(file, "/etc/kubernetes/") })
}

// printPodSigners prints how the Helm chart gets to trust the new signing key. Until then, its pod reports the backup
// after the restore as that of an intruder.
func printPodSigners(a *cli.App, m catalog.Manifest, files setup.RecoveredKeys) {
	const chartKey = "/run/requorum/signing/" // where the chart mounts it
	if hasKubeadmFiles(m) && strings.Contains(string(m.Config), chartKey) && files.NewSigner != "" {
		a.PrintNote("let requorum's Helm chart trust this machine after the restore:\n"+
			"  helm upgrade RELEASE CHART -n NAMESPACE --reuse-values --set 'signers={%s}'",
			strings.Join(setting.Texts(files.Signers), ","))
	}
}

// warnOutdatedKey warns of newer backups that no given signer has signed. They are no error, because anyone who can
// write to the store can put them there. to is the recovered configuration.
func warnOutdatedKey(a *cli.App, unsigned []catalog.Snapshot, to string) {
	if len(unsigned) == 0 {
		return
	}
	again := "remove " + to + ", and repeat"
	switch {
	case to == "-":
		again = "repeat"
	case setup.ServiceFor(to) != nil:
		again = "move all files out of " + filepath.Dir(to) + ", and repeat"
	}
	a.PrintNote("warning: your key file may be outdated: the store has %s with no valid signature, such as %s. FIRST "+
		"look for a newer copy of the file. If you find one, %s this command with it. Otherwise an intruder may have "+
		"written to the store", catalog.Count(len(unsigned), "newer backup"), unsigned[0].ID, again)
}
