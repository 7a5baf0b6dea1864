package wiring

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
)

// SourceFlags describe a cluster and its stores without a configuration file.
type SourceFlags struct {
	Endpoints     []string
	Stores        []string
	Path          string
	CA, Cert, Key string
	serverName    string
	Username      string
	user          string // NAME or NAME:PASSWORD
	Password      string
	passwordFile  string
	Recipients    []string
	Unencrypted   bool
	identity      string
	signers       []string
	spoolDir      string
	tmpfs         bool
	file          string // the value of --from

	Schedules, Keep []string // as in [config.Flags]

	// IsWriter means that the command changes the backups. Without a name it works on the cluster default, and never
	// on another one that it finds in the stores.
	IsWriter bool
	// Restores means that the cluster default is not preferred to others, which may have newer backups of the same etcd.
	Restores bool
	// MayRedirect means that --endpoints without --store replaces the endpoints of a configuration.
	MayRedirect bool
	// NeedsNoEtcd means that the endpoints have no default.
	NeedsNoEtcd bool

	keyFlag string // the flag for Key; "" if the command has no flags for a running cluster
}

// AddStores adds the flags that name stores without a configuration.
func (f *SourceFlags) AddStores(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.Stores, "store", nil,
		"without a configuration: the `STORE` of the backups. Give a directory, or a URL such as "+
			"s3://bucket/prefix?region=… (for MinIO, add &endpoint=…); may be repeated")
	flags.StringVar(&f.Path, "path", "", "`PATH` of the backups inside the store (default: the cluster's name)")
	cli.MarkSource(cmd, "store", "path")
}

// AddIdentity adds the flags for the keys that decrypt backups and check their signatures.
func (f *SourceFlags) AddIdentity(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.identity, "identity-file", "", "age identity `FILE` to decrypt with")
	cmd.Flags().StringArrayVar(&f.signers, "signer", nil, "public `KEY` that has signed the backups; may be repeated")
	cli.MarkSource(cmd, "identity-file", "signer")
}

// AddSpool adds the flags for the spool directory.
func (f *SourceFlags) AddSpool(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.spoolDir, "spool-dir", "",
		"`DIR` for unencrypted working copies and unsent writes (default /var/lib/requorum/spool, or in ~/.cache)")
	flags.BoolVar(&f.tmpfs, "allow-tmpfs-spool", false, "allow --spool-dir to be in memory")
	cli.MarkSource(cmd, "spool-dir", "allow-tmpfs-spool")
}

// AddRecipients adds the flag for the keys that encrypt backups.
func (f *SourceFlags) AddRecipients(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.Recipients, "recipient", nil,
		"encrypt any new backup to this `RECIPIENT`, an age public key; may be repeated")
	cli.MarkSource(cmd, "recipient")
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
	f.AddIdentity(cmd)
	f.AddSpool(cmd)
}

// AddEndpoints adds the flags of a cluster that serves, and those of its stores. If the command has its own --key
// already, the key of the certificate is --cert-key.
func (f *SourceFlags) AddEndpoints(cmd *cobra.Command) {
	flags := cmd.Flags()
	f.keyFlag = "key"
	if flags.Lookup("key") != nil {
		f.keyFlag = "cert-key"
	}

	flags.StringSliceVar(&f.Endpoints, "endpoints", nil,
		"with --store: client `URLS` of the members, or HOST:PORT (default "+defaultEndpoint+")")
	flags.StringVar(&f.CA, "ca", "", "CA certificate `FILE`")
	flags.StringVar(&f.Cert, "cert", "", "client certificate `FILE`")
	flags.StringVar(&f.Key, f.keyFlag, "", "`FILE` with the private key of --cert")
	flags.StringVar(&f.serverName, "server-name", "",
		"host `NAME` to expect in the members' certificates")
	flags.StringVar(&f.Username, "username", "", "log in as this etcd `USER`")
	flags.StringVar(&f.user, "user", "",
		"log in as `NAME[:PASSWORD]`, as with etcdctl; ps shows the password to other users")
	flags.StringVar(&f.Password, "password", "", "")
	flags.Lookup("password").Hidden = true
	flags.StringVar(&f.passwordFile, "password-file", "", "`FILE` with the user's password")
	f.AddRecipients(cmd)
	f.AddStores(cmd)

	cli.MarkSource(cmd, "endpoints", "ca", "cert", "server-name", "username", "user", "password-file")
	cli.MarkSourceAs(cmd, f.keyFlag, "key")
}

// defaultEndpoint is that of etcdctl.
const defaultEndpoint = "127.0.0.1:2379"

// connects reports whether the command has the flags for a running cluster.
func (f *SourceFlags) connects() bool { return f.keyFlag != "" }

// hasTLS reports whether a flag shows that etcd speaks TLS.
func (f *SourceFlags) hasTLS() bool { return f.CA != "" || f.Cert != "" || f.serverName != "" }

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
		{"--server-name", f.serverName != ""},
		{"--username", f.Username != ""}, {"--password-file", f.passwordFile != ""},
		{"--user", f.user != ""}, {"--password", f.Password != ""}, {"--recipient", len(f.Recipients) > 0},
		{"--schedule", len(f.Schedules) > 0}, {"--keep", len(f.Keep) > 0}} {
		if flag.given {
			return flag.name
		}
	}
	return ""
}

// otherScheme matches stores as other programs write them, such as s3:HOST/BUCKET and sftp:HOST:/PATH.
var otherScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*:`)

// CompleteURLs turns store directories into file URLs, and adds the scheme that etcd speaks to endpoints such as
// localhost:2379.
func (f *SourceFlags) CompleteURLs() error {
	for i, store := range f.Stores {
		if strings.Contains(store, "://") || strings.TrimSpace(store) == "" {
			continue
		}
		if store == "-" {
			return cli.Usage("--store -: a store has many files, so it cannot be a pipe; give a directory, or " +
				"s3://bucket/prefix?region=…")
		}
		if otherScheme.MatchString(store) {
			return cli.Usage("--store %s: write s3://bucket/prefix?region=…, or ./%[1]s for a directory of "+
				"that name", store)
		}
		dir, err := config.ExpandHome(store)
		if err == nil {
			dir, err = filepath.Abs(dir)
		}
		if err != nil {
			return cli.Usage("--store %s: %v", store, err)
		}
		f.Stores[i] = (&url.URL{Scheme: "file", Path: dir}).String()
	}
	for i, endpoint := range f.Endpoints {
		if endpoint = strings.TrimSpace(endpoint); strings.Contains(endpoint, "://") {
			continue
		}
		if _, _, err := net.SplitHostPort(endpoint); err != nil {
			continue // the configuration names the mistake
		}
		scheme := "http"
		if f.hasTLS() || speaksTLS(endpoint) {
			scheme = "https"
		}
		f.Endpoints[i] = scheme + "://" + endpoint
	}
	return nil
}

// speaksTLS reports whether a server completes a TLS handshake. It does not check the certificate.
func speaksTLS(address string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}} //nolint:gosec // nothing is sent or read
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		// A server that asks for a client certificate may end the handshake with an alert.
		_, alert := errors.AsType[tls.AlertError](err)
		return alert
	}
	_ = conn.Close() // nothing was sent
	return true
}

// ConfigFlags returns the flags as package config takes them.
func (f *SourceFlags) ConfigFlags(name string) config.Flags {
	return config.Flags{Cluster: name, Endpoints: f.Endpoints, Stores: f.Stores, Path: f.Path,
		TLS: config.TLS{CA: config.File(f.CA), Cert: config.File(f.Cert), Key: config.File(f.Key),
			ServerName: f.serverName},
		Username: f.Username, PasswordFile: f.passwordFile, Recipients: f.Recipients, IdentityFile: f.identity,
		Unencrypted: f.Unencrypted,
		Password:    f.Password, SpoolDir: f.spoolDir, AllowTmpfsSpool: f.tmpfs, Schedules: f.Schedules, Keep: f.Keep}
}

// addSigners adds the signers of flags, and those that an identity file names.
func (t *Target) addSigners(given []string, identity config.File) (err error) {
	if identity != "" {
		if t.IdentityFile, err = archive.ReadIdentityFile(string(identity)); err != nil {
			return cli.Usage("%v", err)
		}
	}
	signers, err := config.ReadSigners(given, t.IdentityFile)
	if err != nil {
		return cli.Usage("%v", err)
	}
	t.Cluster.Signers = append(t.Cluster.Signers, signers...)
	return nil
}

// Hostname returns the name of this machine, or "unknown".
func Hostname() string {
	name, err := os.Hostname()
	if err != nil {
		return "unknown"
	}
	return name
}

// Username returns the name of the current user, or else the uid.
func Username() string {
	u, err := process.CurrentUser()
	if err != nil { // a container's user needs no name
		return fmt.Sprintf("uid %d", os.Getuid())
	}
	return u.Name
}

// Operator returns who runs the command, for records and reports: the current user, and the user who has called sudo.
func Operator() string {
	name := Username()
	if caller := os.Getenv("SUDO_USER"); caller != "" && caller != name {
		return fmt.Sprintf("%s (sudo by %s)", name, message.SafeLine(caller))
	}
	return name
}
