// Package setup has the commands for the first steps and for the configuration: demo, init, config and keygen.
package setup

import (
	"cmp"
	"context"
	"errors"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

// initFlags are the flags of init. They replace questions, and what init would find out.
type initFlags struct {
	wiring.SourceFlags
	encrypt            bool
	shareSecrets, cron bool
	dailyCheck         bool
	pods               *config.StatefulSet // nil if the command has no such flags
	dataDir, sshUser   string

	isRemedy bool // of a repair, which names what is left to do
}

func NewInitCommand(env *wiring.Env) *cobra.Command {
	var f initFlags
	cmd := &cobra.Command{
		Use:   "init [CLUSTER]",
		Short: "Write the configuration for the etcd here, and take the first backup",
		Long: `Sets up backups: it writes requorum.yaml, checks it, and takes the first backup. It changes nothing in etcd.

Run it on a machine with an etcd member, or give --endpoints. It finds the other members, and inspects them by SSH. It
asks where to store backups, and whether to encrypt them. Without CLUSTER, the name is etcd. If the store has only other
names, init asks whether one of them is this etcd.

It creates two key files. requorum.key decrypts backups, if you encrypt them; a restore needs it. requorum-signing.key
only signs new backups.

If you run init as root, and requorum is installed from its deb or rpm package, it writes /etc/requorum/requorum.yaml
and enables the systemd service. The service gets the store's credentials and etcd's TLS files only if you agree.
init also offers a systemd timer that checks daily, without changing anything, whether a restore would work.

Exit code 3 means that the configuration is written, but something would not work yet: the service, the daily check,
or a restore.

You can repeat init: it keeps the key files and settings, and does only what is missing. To add a second cluster, run
it with another CLUSTER name. Both clusters then share the stores and key files, unless you give others.`,
		Example: `  requorum init
  requorum init --store /mnt/backups --encrypt
  requorum init --store s3://backups --encrypt
  requorum init --statefulset db/etcd --image registry.example/requorum:1
  requorum init --endpoints https://10.0.0.1:2379 \
    --ca ca.pem --cert me.pem --key me-key.pem`,
		Args: cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runInit(cmd.Context(), env, strings.Join(args, ""), f)
		},
	}
	f.AddForInit(cmd)
	flags := cmd.Flags()
	flags.Lookup("endpoints").Usage = "client `URLS` of the cluster (default that of the etcd on this machine)"
	flags.Lookup("store").Usage = "the `STORE` for the backups. Give a directory, or a URL such as " +
		"s3://bucket/prefix?region=… (for MinIO, add &endpoint=…); may be repeated"
	flags.Lookup("recipient").Usage = "encrypt to this age `RECIPIENT` instead of a new key; may be repeated"
	flags.BoolVar(&f.encrypt, "encrypt", false, "encrypt backups with requorum.key, which is created unless it exists")
	flags.BoolVar(&f.Unencrypted, "unencrypted", false, "do not encrypt backups")
	flags.BoolVar(&f.shareSecrets, "share-secrets", false,
		"do not ask before saving the store's credentials and etcd's TLS files for the service, cron or a new shell")
	flags.BoolVar(&f.dailyCheck, "daily-check", false,
		"do not ask before enabling the daily check, which runs as root")
	flags.BoolVar(&f.cron, "cron", false,
		"print lines for your crontab; unlike serve, cron captures no changes between backups")
	flags.StringVar(&f.sshUser, "ssh-user", "", "`USER` to log in as on the other members (default yours, then root)")
	wiring.AddDataDir(flags, &f.dataDir)
	f.addStatefulSet(cmd)
	return cmd
}

func (f *initFlags) addStatefulSet(cmd *cobra.Command) {
	f.pods = new(config.StatefulSet)
	flags := cmd.Flags()
	flags.StringVar(&f.pods.Name, "statefulset", "", "the members are the pods of the StatefulSet `NAMESPACE/NAME`")
	flags.StringVar(&f.pods.Image, "image", "requorum:latest", "with --statefulset: `IMAGE` of this requorum")
	flags.StringVar((*string)(&f.pods.Kubeconfig), "kubeconfig", "", "with --statefulset: the kubeconfig `FILE`")
	flags.StringVar(&f.pods.Context, "context", "", "with --statefulset: `NAME` of the kubectl context")
	flags.StringArrayVar(&f.pods.Flags, "etcd-flag", nil,
		"with --statefulset: a `FLAG` of etcd that its template does not show; may be repeated")
}

func runInit(ctx context.Context, env *wiring.Env, name string, f initFlags) error {
	env.ConfigFile = cmp.Or(env.ConfigFile, os.Getenv(config.FileVariable), setup.DefaultFile())
	if f.dailyCheck && setup.ServiceFor(env.ConfigFile) == nil {
		return message.Usage("--daily-check needs root, the package, and its configuration /etc/requorum/requorum.yaml")
	}
	if err := env.UseEnvironment(env.ConfigFile); err != nil {
		return err
	}
	mode := setup.FindInitMode(env.ConfigFile, name)
	if err := f.complete(env, mode, name); err != nil {
		return err
	}

	t := initTerminal{readinessTerminal: readinessTerminal{Env: env, isBrief: f.isBrief(env)}, flags: f}
	result, err := setup.Init(ctx, env.Session, f.request(env, name), t, t)
	return initReport{InitResult: result, app: env.App, flags: f, mode: mode}.print(ctx, err)
}

// isBrief reports whether init leaves out what needs no action.
func (f *initFlags) isBrief(env *wiring.Env) bool { return f.isRemedy && !env.IsDetailed() }

// request returns what the flags ask for.
func (f *initFlags) request(env *wiring.Env, name string) setup.InitRequest {
	r := setup.InitRequest{Source: f.Source, File: env.ConfigFile, Name: name, Load: env.Load, Encrypt: f.encrypt,
		DataDir: f.dataDir, SSHUser: f.sshUser, Cron: f.cron, DailyCheck: f.dailyCheck, ShareSecrets: f.shareSecrets,
		IsInteractive: cli.IsTerminal(env.In), IsBrief: f.isBrief(env)}
	if f.pods != nil && f.pods.Name != "" {
		r.StatefulSet = f.pods
	}
	return r
}

// complete checks the flags, and completes their URLs. A cluster that is not configured yet gets etcdctl's variables.
func (f *initFlags) complete(env *wiring.Env, mode setup.InitMode, name string) error {
	if mode == setup.InitAgain {
		return f.CompleteURLs()
	}

	hasRecipients, mustBeComplete := len(f.Recipients) > 0, mode == setup.InitNew && !cli.IsTerminal(env.In)
	switch {
	case f.encrypt && f.Unencrypted, hasRecipients && (f.encrypt || f.Unencrypted):
		return message.Usage("give one of --encrypt, --unencrypted and --recipient")
	case mustBeComplete && len(f.Stores) == 0:
		return message.Usage("where to store backups? There is no terminal to ask on, so give --store")
	case mustBeComplete && !f.encrypt && !f.Unencrypted && !hasRecipients:
		return message.Usage("encrypt backups? There is no terminal to ask on, so give --encrypt or --unencrypted")
	}
	return errors.Join(env.ReadEtcdctl(&f.SourceFlags, cmp.Or(name, config.FoundCluster)), f.CompleteURLs())
}
