package setup

import (
	"context"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

func newConfigRecoverCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var to string
	cmd := &cobra.Command{
		Use:   "recover [CLUSTER] --store URL",
		Short: "Write the configuration back from the newest backup in a store",
		Long: `On a fresh machine that has nothing but the bucket's URL, its credentials and the age key:
reads the newest manifest of CLUSTER and writes the configuration that it keeps. Secrets are not
in it; the file says which ones to fill in. Commands and templates need --identity-file, which
becomes identity_file. With it, a kubeadm cluster without members gets them from the backup. If the
store at URL is not among its stores, it is added. No other store is asked. Only a manifest counts
that --signer or a signer in --identity-file has signed, and these become the signers. Without one,
whoever can write to the store could have written the file: read it before you use it.

If backups are signed, this machine gets the signing key in --identity-file or in the Helm chart's Secret, or else a
new one. Alerts and heartbeats work again when their secret files are back. If the package is installed and has no
configuration, root writes that of the service: it gets a copy of the key, and what lacks another secret and is not
needed for backups is switched off.`,
		Args: env.ExactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("file") {
				to = setup.ChooseRecoveredFile(env.Operator)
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
		return message.Usage("--store is missing: the URL of the bucket or directory that contains the backups, such as " +
			"s3://bucket/prefix?region=…")
	}
	from.Role = cluster.Restorer
	stored, err := env.StoredCluster(ctx, &from, name)
	if err != nil {
		return err
	}
	c, err := env.ClusterFromFlags(&from, stored.Settings.Name)
	if err != nil {
		return err
	}
	got, err := setup.Recover(ctx, c, env.RecoverRequest(to))
	if err == nil {
		err = writeRecovered(env.App, got, to)
	}
	if err != nil {
		return err
	}

	if env.JSON() && to != "-" {
		missing := append([]string{}, got.Missing...)
		err = env.PrintJSON(map[string]any{"file": to, "from": got.Backup.ID, "missing": missing})
	} else {
		printRecovered(env.App, got, to)
		if got.Note.ChartSigns && got.Keys.NewSigner != "" {
			env.PrintNote("let requorum's Helm chart trust this machine after the restore. %s",
				setup.DescribeChartUpgrade(kube.Release{Namespace: got.Note.ChartNamespace}, got.Keys.Signers))
		}
	}
	got.WarnOfOutdatedKey(env.Operator, to)
	return err
}

// writeRecovered writes a configuration to stdout if to is "-", and otherwise to that file, with its keys.
func writeRecovered(a *cli.App, got setup.Recovered, to string) error {
	if to == "-" {
		_, err := message.RawWriter(a.Out).Write(got.Text)
		return err
	}

	err := got.Write(to)
	if err == nil && got.Keys.NewSigner != "" {
		a.PrintNote("IMPORTANT: %s", setup.DescribeNewSigner(got.Keys.IdentityFile, got.Keys.NewSigner))
	}
	return err
}

func printRecovered(a *cli.App, got setup.Recovered, to string) {
	m := got.Backup
	a.PrintNote("the configuration as it was at backup %s (%s)", m.ID, m.Time.Format(time.RFC3339))
	for _, key := range got.Missing {
		a.PrintNote("  fill in: %s", message.SafeLine(key))
	}
	if cfg, _ := config.ParseTolerant(to, got.Text, os.LookupEnv); cfg != nil { // config check reports its problems
		for _, f := range cfg.AwaitedFiles {
			a.PrintNote("  put back: %s (%s)", message.SafeLine(f.Path), message.SafeLine(f.Key))
		}
	}
	if to == "-" {
		return
	}
	if !m.Signed {
		a.PrintNote("warning: the file is untrusted: its head lists the commands and addresses in it")
	}
	if setup.ServiceFor(to) != nil {
		a.PrintNote("next, on the old machines or on new ones:\n  %s", message.QuoteCommand("requorum", "repair", m.Cluster))
		return
	}
	a.PrintNote("next, when you have read it: %s", message.QuoteCommand("requorum", "-c", to, "config", "check"))
	a.PrintNote("or, on new machines: %s", message.QuoteCommand("requorum", "-c", to, "repair", m.Cluster))
}
