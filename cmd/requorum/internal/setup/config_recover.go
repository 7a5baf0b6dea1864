package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/recovery/restorefiles"
	"github.com/requorum/requorum/internal/store/seal"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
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
			if service := setup.DefaultFile(); !cmd.Flags().Changed("file") && setup.ServiceFor(service) != nil {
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
	if err == nil {
		m.Config, err = config.Unseal(m.Config, ids)
	}
	if err != nil {
		return err
	}
	if len(ids) > 0 && len(m.Recipients) > 0 && !seal.Fits(ids, m.Recipients) {
		return fmt.Errorf("backup %s: %w: --identity-file has no key for %s. If the key was replaced, use your newest "+
			"copy of the file. To get only the configuration, leave --identity-file out",
			m.ID, seal.ErrCannotDecrypt, safetext.Line(strings.Join(m.Recipients, " or ")))
	}
	var files recoveredKeys
	text, missing, err := recoverText(ctx, t, repo, m, to, &files)
	if err != nil {
		return fmt.Errorf("backup %s of %s: %w", m.ID, name, err)
	}
	if m.Signed {
		text = config.MarkSigned(text)
	}
	if to == "-" {
		_, err = safetext.Raw(env.Out).Write(text)
	} else if err = disk.WriteNew(to, text); err == nil {
		err = writeRecoveredKeys(env.App, files)
	}
	if err != nil {
		return err
	}
	if env.JSON() && to != "-" {
		if missing == nil {
			missing = []string{}
		}
		err = env.PrintJSON(map[string]any{"file": to, "from": m.ID, "missing": missing})
	} else {
		printRecovered(env.App, m, missing, to)
		printPodSigners(env.App, m, files)
	}
	warnOutdatedKey(env.App, repo.Changes().Trust.Last().Newer(), to)
	return err
}

func printRecovered(a *cli.App, m catalog.Manifest, missing []string, to string) {
	a.PrintNote("the configuration as it was at backup %s (%s)", m.ID, m.Time.Format(time.RFC3339))
	for _, key := range missing {
		a.PrintNote("  fill in: %s", safetext.Line(key))
	}
	if to != "-" {
		if !m.Signed {
			a.PrintNote("warning: the file is untrusted: its head lists the commands and addresses in it")
		}
		if setup.ServiceFor(to) != nil {
			printRestoreSteps(a, m, to)
		} else {
			a.PrintNote("next, when you have read it: %s", safetext.Command("requorum", "-c", to, "config", "check"))
		}
		if len(m.Files) > 0 {
			a.PrintNote("or, on new machines: %s", safetext.Command("requorum", "-c", to, "restore-files", m.Cluster))
		}
	}
}

// printRestoreSteps prints what follows when the service has its configuration back.
func printRestoreSteps(a *cli.App, m catalog.Manifest, file string) {
	restore := []string{"requorum", "restore", m.Cluster}
	for _, member := range m.Members {
		if !member.Learner && member.Name != "" { // one that has never started has no name
			restore = append(restore, "--fenced", member.Name)
		}
	}
	a.PrintNote("next, if machines of the cluster still exist:\n  %s", safetext.Command("requorum", "repair", m.Cluster))
	a.PrintNote("or, if all are lost and stay off, write the new ones under members in %s, and run:\n  %s", file,
		safetext.Command(restore...))
	a.PrintNote("then start the service:\n  %s", safetext.Command("requorum", "init", m.Cluster))
}

// recoverText returns the configuration of a manifest for this machine, and the keys of its missing secrets.
func recoverText(ctx context.Context, t *wiring.Target, repo *repository.Repository, m catalog.Manifest,
	to string, files *recoveredKeys) (text []byte, missing []string, err error) {
	var keyErr error
	raw, err := config.Amend(m.Config, func(top, keys map[string]any) {
		recoverIdentity(t, keys, to, files)
		keyErr = recoverSigners(t, keys, to, files)
		config.DropListedEndpoints(keys)
		setup.ListStoredFiles(keys, m)
		if keys["members"] == nil {
			if err := recoverMembers(ctx, t, repo, m, top, keys); err != nil {
				t.PrintNote("warning: it has no members, and the backup cannot supply them: %v", err)
			}
		}
	})
	if err = cmp.Or(err, keyErr); err == nil {
		text, _, err = config.FromManifest(raw)
	}
	if err != nil {
		return nil, nil, err
	}
	recovered, _ := config.Parse(to, text, os.LookupEnv) // config check reports what is wrong with it
	if !setup.UsesStores(recovered, t.Config) {
		if raw, err = addGivenStores(t, raw, recovered); err != nil {
			return nil, nil, err
		}
	}
	return adaptRecovered(t, raw, to)
}

// addGivenStores adds the stores of --store to raw, in the place of those that they can stand for. recovered is raw
// after parsing, or nil.
func addGivenStores(t *wiring.Target, raw json.RawMessage, recovered *config.Config) (json.RawMessage, error) {
	unplaced, err := config.UnplacedStores(raw, os.LookupEnv)
	if err != nil {
		return nil, err
	}
	if raw, err = t.Config.AddStores(raw, t.Cluster.Name); err != nil {
		return nil, err
	}
	if moved := setup.FindMovedDirectory(recovered, t.Config); moved != nil && len(unplaced) == 0 {
		t.PrintNote("the directory of --store replaces %s, which this machine does not have. If --store names a copy, "+
			"the original can have newer backups", safetext.Line(string(moved.File.Path)))
		return config.DropStores(raw, moved.Name)
	}
	t.PrintNote("warning: the store with this backup was not among its stores, and is added as recovered; look " +
		"through them before the next backup")
	for _, name := range unplaced {
		t.PrintNote("warning: store %s is left out, because the variables of its place are not set", safetext.Line(name))
	}
	return config.DropStores(raw, unplaced...)
}

// adaptRecovered returns the text of a configuration, without the secrets that this machine lacks and can do without.
func adaptRecovered(t *wiring.Target, raw json.RawMessage, to string) (text []byte, missing []string, err error) {
	if text, missing, err = config.FromManifest(raw); err != nil {
		return nil, nil, err
	}
	cfg, err := config.Parse(to, text, os.LookupEnv)
	problems, _ := errors.AsType[config.Problems](err)
	if cfg == nil {
		return text, missing, nil
	}
	recovery, err := config.NewRecovery(raw, problems)
	if err != nil {
		return nil, nil, err
	}
	reached := map[string]bool{}
	for name, store := range cfg.Stores {
		for _, given := range t.Config.Stores {
			if reached[name] = reached[name] || store.Same(given); store.Same(given) && recovery.UseLoginOf(name, given) {
				t.PrintNote("store %s gets its credentials from the environment, like this command", safetext.Line(name))
			}
		}
	}
	if setup.ServiceFor(to) != nil {
		recovery.SetAside(func(store string) bool { return reached[store] })
	}
	if len(recovery.Aside) > 0 {
		t.PrintNote("warning: this machine lacks files or secrets for these keys, which are a comment at the end of the "+
			"file: %s", safetext.Line(strings.Join(recovery.Aside, ", ")))
	}
	return recovery.Text()
}

// recoverMembers adds the members to the keys of a cluster, if kubeadm runs them. It fetches the database only if API
// servers are registered in it.
func recoverMembers(ctx context.Context, t *wiring.Target, repo *repository.Repository, m catalog.Manifest,
	top, keys map[string]any) error {
	finder, point, err := t.FindPointIn(ctx, repo, state.Request{At: m.ID, Whole: true})
	if err != nil {
		return err
	}
	defer finder.Close()
	facts, err := repo.Facts(ctx, point.Backup, m)
	isAPIServers := func(l catalog.LeasedPrefix) bool { return strings.Contains(l.Prefix, "/masterleases/") }
	if err != nil || !slices.ContainsFunc(facts.Leased, isAPIServers) {
		return err
	}
	c, err := restorefiles.ReadKubeadm(ctx, finder, point, facts.Files)
	if c != nil {
		setup.AddKubeadm(top, keys, c, m)
		t.PrintNote("it had no members, and is changed for a machine of the control plane: with kubeadm's members and " +
			"tls, without serve and election")
	}
	return err
}
