// Package setup has the commands for the first steps and for the configuration: demo, init, config and keygen.
package setup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

// initFlags are the flags of init. They replace questions, and what init would find out.
type initFlags struct {
	wiring.SourceFlags
	encrypt            bool
	shareSecrets, cron bool
	dailyCheck         bool
	pods               *config.StatefulSet
	hasServerCert      bool // the certificate was taken from the pods, and is etcd's own
	dataDir, sshUser   string
}

func NewInitCommand(env *wiring.Env) *cobra.Command {
	f := initFlags{pods: &config.StatefulSet{}}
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
	f.AddEndpoints(cmd)
	f.AddSpool(cmd)
	flags := cmd.Flags()
	flags.Lookup("endpoints").Usage = "client `URLS` of the cluster (default that of the etcd on this machine)"
	flags.Lookup("store").Usage = "the `STORE` for the backups. Give a directory, or a URL such as " +
		"s3://bucket/prefix?region=… (for MinIO, add &endpoint=…); may be repeated"
	flags.Lookup("recipient").Usage = "encrypt to this age `RECIPIENT` instead of a new key; may be repeated"
	flags.BoolVar(&f.encrypt, "encrypt", false, "encrypt backups with requorum.key, which is created unless it exists")
	flags.BoolVar(&f.Unencrypted, "unencrypted", false, "do not encrypt backups")
	flags.BoolVar(&f.shareSecrets, "share-secrets", false,
		"do not ask before giving the store's credentials and etcd's TLS files to the service or to cron")
	flags.BoolVar(&f.dailyCheck, "daily-check", false,
		"do not ask before enabling the daily check, which runs as root")
	flags.BoolVar(&f.cron, "cron", false,
		"print lines for your crontab; unlike serve, cron saves no writes between backups")
	flags.StringVar(&f.sshUser, "ssh-user", "", "`USER` to log in as on the other members (default yours, then root)")
	wiring.AddDataDir(flags, &f.dataDir)
	f.addStatefulSet(cmd)
	return cmd
}

// initialized is the JSON contract of init.
type initialized struct {
	File    string `json:"file"`
	KeyFile string `json:"key_file,omitempty"`
	Signer  string `json:"signer"`
	Cluster string `json:"cluster"`
	Backup  string `json:"backup"`
	Restore bool   `json:"restore"` // the file names all members, so that a restore can be planned
	Service bool   `json:"service"` // the service is enabled, and works
	Timer   bool   `json:"timer"`   // the daily check is enabled
	Changed bool   `json:"changed"` // false if everything was set up before

	Distribution kube.Distribution `json:"distribution,omitempty"` // that restores the cluster
}

func runInit(ctx context.Context, env *wiring.Env, name string, f initFlags) error {
	env.ConfigFile = cmp.Or(env.ConfigFile, os.Getenv(config.FileVariable), setup.DefaultFile())
	if f.dailyCheck && setup.ServiceFor(env.ConfigFile) == nil {
		return message.Usage("--daily-check needs root, the package, and its configuration /etc/requorum/requorum.yaml")
	}
	if err := env.UseEnvironment(env.ConfigFile); err != nil {
		return err
	}

	if cfg := loadToExtend(env, name); cfg != nil {
		return initAnother(ctx, env, cfg, name, f)
	}
	if _, err := os.Lstat(env.ConfigFile); !errors.Is(err, fs.ErrNotExist) {
		return initAgain(ctx, env, name, f)
	}

	isNamed := name != "" || f.Path != ""
	name = cmp.Or(name, config.FoundCluster)
	if err := f.validate(cli.IsTerminal(env.In)); err != nil {
		return err
	}
	found, undo, err := inspectForInit(ctx, env, nil, name, &f)
	defer undo()
	if err != nil {
		return err
	}
	if err := askForInit(ctx, env.App, &f); err != nil {
		return err
	}
	if err := f.CompleteURLs(); err != nil {
		return err
	}
	if err := tryStores(ctx, f.Stores); err != nil {
		return err
	}
	if !isNamed {
		if name, err = chooseName(ctx, env, &f); err != nil {
			return err
		}
	}

	d := found.Draft(f.ConfigFlags(name), cluster.Hostname())
	d.IsForCron = f.cron
	cfg, err := config.FromFlags(d.Flags)
	if err != nil {
		return err
	}
	if os.Geteuid() != 0 { // the default is for root
		d.SpoolDir = string(cfg.SpoolDir)
	}
	if err := d.FindMountedStores(ctx); err != nil {
		return err
	}

	if err := savePassword(env.App, &d, "requorum.password"); err != nil {
		return err
	}
	if err := provideKeys(env.App, &d, f); err != nil {
		return err
	}
	if err := disk.WriteNew(env.ConfigFile, []byte(d.Text())); err != nil {
		return err
	}
	env.PrintNote("wrote %s (%s)", env.ConfigFile, d.DescribeNames())
	return finishInit(ctx, env, d, f)
}

// inspectForInit completes the flags, and finds their cluster. cfg is the configuration that gets the cluster, or nil.
// The caller calls undo when it ends, also after an error.
func inspectForInit(ctx context.Context, env *wiring.Env, cfg *config.Config, name string,
	f *initFlags) (found *setup.FoundCluster, undo func(), err error) {
	if err := errors.Join(env.ReadEtcdctl(&f.SourceFlags, name), f.CompleteURLs()); err != nil {
		return nil, func() {}, err
	}
	if undo, err = readStatefulSet(ctx, env.App, f); err != nil {
		return nil, undo, err
	}
	asked := f.ConfigFlags(name)
	asked.StatefulSet = f.pods
	found, err = setup.Inspect(ctx, env.Session, asked,
		setup.Search{DataDir: f.dataDir, SSHUser: f.sshUser, Configured: cfg})
	if err != nil {
		return nil, undo, f.askForClientCert(err)
	}
	env.PrintNote("%s", found)

	return found, undo, refusePlainPassword(found.Draft(asked, cluster.Hostname()), f.Endpoints,
		"repeat this with --endpoints")
}

// refusePlainPassword returns an error if init would configure members that get the password unencrypted. Only the user
// can allow that, by naming them. how is the way to do so, and is followed by the endpoints.
func refusePlainPassword(d setup.Draft, chosen []string, how string) error {
	withheld := d.WithheldURLs(chosen)
	if len(withheld) == 0 {
		return nil
	}
	return message.Usage("nothing was written: the other members serve http, so etcd's password would cross the network "+
		"unencrypted. Give them https URLs, or, to allow it, %s %s", how,
		strings.Join(slices.Concat(d.Endpoints, withheld), ","))
}

// finishInit continues after the files of a draft are written.
func finishInit(ctx context.Context, env *wiring.Env, d setup.Draft, f initFlags) error {
	result := initialized{File: env.ConfigFile, Cluster: d.Cluster, Restore: d.Complete(), Changed: true,
		Distribution: d.Distribution()}
	if len(d.Signers) > 0 {
		result.Signer = string(d.Signers[0])
	}
	if d.IdentityFile == keyName {
		result.KeyFile = keyPath(env.App)
		env.PrintNote("IMPORTANT: Copy %s to a safe place, away from this machine and the backups. Without it, the "+
			"backups cannot be decrypted. To restore on another machine, you need only %[1]s and the backups.",
			result.KeyFile)
	}
	if warning := d.Warning(); warning != "" {
		env.PrintNote("warning: %s", warning)
	}
	for _, further := range d.FurtherClusters() {
		env.PrintNote("Kubernetes also needs %s. To add that cluster afterwards:\n  %sinit %s", further.Description,
			env.CommandPrefix(), message.QuoteCommand(further.Init...))
	}
	if d.IsDead() {
		if err := createServiceDirs(env, d.Cluster); err != nil {
			return err
		}
		if err := protectAdopted(ctx, env, d.Cluster); err != nil {
			return err
		}

		next := "Next:"
		if !d.Complete() && d.Distribution() == "" {
			next = "Complete the members in " + env.ConfigFile + ", as its comment says. Then:"
		}
		env.PrintNote("etcd does not serve here, so no backup was taken. %s %srepair %s", next, env.CommandPrefix(),
			d.Cluster)
		if f.cron || setup.ServiceFor(env.ConfigFile) != nil {
			env.PrintNote("Afterwards: %s", repeatInit(env.App, d.Cluster, f))
		}
		if env.JSON() {
			return env.PrintResult(result, cli.CodeError{Code: exitcode.Partly})
		}
		return cli.CodeError{Code: exitcode.Partly}
	}

	if d.StoresOnlyBesideEtcd(ctx) {
		env.PrintNote("Caution: the backups are on the same disk as etcd's data. If that disk fails, you lose both. "+
			"To be safe, add a store on another machine to %s.", env.ConfigFile)
	}
	return firstBackup(ctx, env, result, f)
}

// validate returns an error if flags contradict each other, or if a flag is missing and there is no terminal for the
// question.
func (f *initFlags) validate(terminal bool) error {
	switch err := f.refuseTwoEncryptions(); {
	case err != nil, terminal:
		return err
	case len(f.Stores) == 0:
		return message.Usage("where to store backups? There is no terminal to ask on, so give --store")
	case !f.choosesEncryption():
		return message.Usage("encrypt backups? There is no terminal to ask on, so give --encrypt or --unencrypted")
	}
	return nil
}

func (f *initFlags) refuseTwoEncryptions() error {
	if f.encrypt && f.Unencrypted || len(f.Recipients) > 0 && (f.encrypt || f.Unencrypted) {
		return message.Usage("give one of --encrypt, --unencrypted and --recipient")
	}
	return nil
}

// choosesEncryption reports whether a flag decides about encryption.
func (f *initFlags) choosesEncryption() bool {
	return f.encrypt || f.Unencrypted || len(f.Recipients) > 0
}

// askForInit asks the questions that no flag answers.
func askForInit(ctx context.Context, a *cli.App, f *initFlags) error {
	if len(f.Stores) == 0 {
		answer, err := a.Ask(ctx, "Where to store backups? Best on another machine.\nDirectory or s3://BUCKET/PREFIX: ")
		if err != nil {
			return err
		}
		if answer == "" {
			return message.Usage("nothing was written: init needs a place for backups")
		}
		f.Stores = []string{answer}
	}
	if f.choosesEncryption() {
		return nil
	}
	answer, err := a.Ask(ctx, "Backups contain all secrets in etcd. Encrypt them with a new key? [Y/n] ")
	if err != nil {
		return err
	}
	f.Unencrypted = strings.HasPrefix(strings.ToLower(answer), "n")
	f.encrypt = !f.Unencrypted
	return nil
}
