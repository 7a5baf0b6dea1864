package wiring

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
)

// SourceFlags describe a cluster and its stores without a configuration file.
//
// Every command on a store accepts the same flags for store, keys, etcd and spool, so that a script can pass one set to
// all. A command calls the Add methods of the flags that it needs. Only those are in its help, and in offers of it.
type SourceFlags struct {
	cluster.Source
	user string // NAME or NAME:PASSWORD
	file string // the value of --from

	// Role decides which cluster the command means without a name.
	Role cluster.Role
	// MayRedirect means that --endpoints without --store replaces the endpoints of a configuration.
	MayRedirect bool
	// NeedsNoEtcd means that the endpoints have no default.
	NeedsNoEtcd bool

	keyFlag  string // the flag for Key; empty until the flags are defined
	connects bool   // the command asks a running cluster; otherwise it ignores the flags for etcd
}

// define adds the whole set as hidden flags.
func (f *SourceFlags) define(cmd *cobra.Command) {
	f.defineWithoutKeys(cmd)
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.StringVar(&f.IdentityFile, "identity-file", "", "age identity `FILE`, the key of encrypted backups")
	flags.StringArrayVar(&f.Signers, "signer", nil, "public `KEY` that has signed the backups; may be repeated")
	addHidden(cmd, flags)
}

// defineWithoutKeys is define without the identity and the signers. If the command has its own --key already, the key
// of the certificate is --cert-key.
func (f *SourceFlags) defineWithoutKeys(cmd *cobra.Command) {
	f.keyFlag = "key"
	if cmd.Flags().Lookup("key") != nil {
		f.keyFlag = "cert-key"
	}

	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.StringArrayVar(&f.Stores, "store", nil,
		"without a configuration: the `STORE` of the backups. Give a directory, or a URL such as "+
			"s3://bucket/prefix?region=… (for MinIO, add &endpoint=…); may be repeated")
	flags.StringVar(&f.Path, "path", "", "`PATH` of the backups inside the store (default: the cluster's name)")
	flags.StringArrayVar(&f.Recipients, "recipient", nil,
		"encrypt any new backup to this `RECIPIENT`, an age public key; may be repeated")

	flags.StringSliceVar(&f.Endpoints, "endpoints", nil,
		"with --store: client `URLS` of the members, or HOST:PORT (default "+cluster.DefaultEndpoint+")")
	flags.StringVar(&f.CA, "ca", "", "CA certificate `FILE`")
	flags.StringVar(&f.Cert, "cert", "", "client certificate `FILE`")
	flags.StringVar(&f.Key, f.keyFlag, "", "`FILE` with the private key of --cert")
	flags.StringVar(&f.ServerName, "server-name", "", "host `NAME` to expect in the members' certificates")
	flags.StringVar(&f.Username, "username", "", "log in as this etcd `USER`")
	flags.StringVar(&f.user, "user", "",
		"log in as `NAME[:PASSWORD]`, as with etcdctl; ps shows the password to other users")
	flags.StringVar(&f.PasswordFile, "password-file", "", "`FILE` with the user's password")

	flags.StringVar(&f.SpoolDir, "spool-dir", "",
		"`DIR` for unencrypted working copies and unsent changes (default /var/lib/requorum/spool, or in ~/.cache)")
	flags.BoolVar(&f.AllowTmpfsSpool, "allow-tmpfs-spool", false, "allow --spool-dir to be in memory")
	addHidden(cmd, flags)
	cli.MarkSourceAs(cmd, f.keyFlag, "key")

	cmd.Flags().StringVar(&f.Password, "password", "", "") // no offer repeats it
	cmd.Flag("password").Hidden = true
}

// addHidden adds flags that describe the cluster to a command.
func addHidden(cmd *cobra.Command, flags *pflag.FlagSet) {
	flags.VisitAll(func(flag *pflag.Flag) {
		flag.Hidden = true
		cmd.Flags().AddFlag(flag)
		cli.MarkSource(cmd, flag.Name)
	})
}

// use adds the whole set unless the command has it, and shows the named flags.
func (f *SourceFlags) use(cmd *cobra.Command, names ...string) {
	if f.keyFlag == "" {
		f.define(cmd)
	}
	for _, name := range names {
		cmd.Flag(name).Hidden = false
	}
}

// AddStores adds the flags that name stores without a configuration.
func (f *SourceFlags) AddStores(cmd *cobra.Command) { f.use(cmd, "store", "path") }

// AddIdentity adds the flags for the keys that decrypt backups and check their signatures.
func (f *SourceFlags) AddIdentity(cmd *cobra.Command) { f.use(cmd, "identity-file", "signer") }

// AddSpool adds the flags for the spool directory.
func (f *SourceFlags) AddSpool(cmd *cobra.Command) { f.use(cmd, "spool-dir", "allow-tmpfs-spool") }

// AddRecipients adds the flags for the keys that encrypt backups. Without recipients, the identity does that.
func (f *SourceFlags) AddRecipients(cmd *cobra.Command) {
	f.use(cmd, "recipient")
	f.AddIdentity(cmd)
}

// AddUnencrypted adds the flag that allows plain text. It also applies to a configuration.
func (f *SourceFlags) AddUnencrypted(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.Unencrypted, "unencrypted", false,
		"allow plain text in a new bucket, or after an encrypted backup")
}

// AddKeep adds the flag for the retention.
func (f *SourceFlags) AddKeep(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&f.Keep, "keep", nil,
		"with --store: `RULES` for which backups to keep (default: all). within=1d,hourly=48,daily=14 keeps every "+
			"backup for 1 day, one per hour for 48 hours, and one per day for 14 days")
	cli.MarkSource(cmd, "keep")
}

// AddCluster adds the flags of a command that reads the backups and asks the running cluster.
func (f *SourceFlags) AddCluster(cmd *cobra.Command) {
	f.AddEndpoints(cmd)
	f.AddSpool(cmd)
}

// AddEndpoints adds the flags of a cluster that serves, and those of its stores and keys.
func (f *SourceFlags) AddEndpoints(cmd *cobra.Command) {
	f.AddStores(cmd)
	f.AddRecipients(cmd)
	f.useEtcd(cmd)
}

// AddForInit is AddCluster without the identity and the signers, because init creates these keys.
func (f *SourceFlags) AddForInit(cmd *cobra.Command) {
	f.defineWithoutKeys(cmd)
	f.use(cmd, "recipient")
	f.AddStores(cmd)
	f.AddSpool(cmd)
	f.useEtcd(cmd)
}

func (f *SourceFlags) useEtcd(cmd *cobra.Command) {
	f.connects = true
	f.use(cmd, "endpoints", "ca", "cert", f.keyFlag, "server-name", "username", "user", "password-file")
}

// withoutEtcd returns a copy without the values of the flags for etcd.
func (f *SourceFlags) withoutEtcd() *SourceFlags {
	own := *f
	own.Endpoints, own.CA, own.Cert, own.Key, own.ServerName = nil, "", "", "", ""
	own.Username, own.user, own.Password, own.PasswordFile = "", "", "", ""
	return &own
}

// Given reports whether the flags describe a cluster.
func (f *SourceFlags) Given() bool { return len(f.Stores) > 0 || len(f.Endpoints) > 0 }

// Redirects reports whether the flags replace the endpoints of a configuration.
func (f *SourceFlags) Redirects() bool {
	return f.MayRedirect && len(f.Endpoints) > 0 && len(f.Stores) == 0
}

// flagWithoutStore returns a flag that was given but has no meaning without --store, or "".
func (f *SourceFlags) flagWithoutStore() string {
	for _, flag := range []struct {
		name  string
		given bool
	}{{"--path", f.Path != ""}, {"--ca", f.CA != ""}, {"--cert", f.Cert != ""}, {"--" + f.keyFlag, f.Key != ""},
		{"--server-name", f.ServerName != ""},
		{"--username", f.Username != ""}, {"--password-file", f.PasswordFile != ""},
		{"--user", f.user != ""}, {"--password", f.Password != ""}, {"--recipient", len(f.Recipients) > 0},
		{"--schedule", len(f.Schedules) > 0}, {"--keep", len(f.Keep) > 0}} {
		if flag.given {
			return flag.name
		}
	}
	return ""
}
