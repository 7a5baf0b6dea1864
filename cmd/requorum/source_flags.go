package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/store/seal"
)

// sourceFlags describe a cluster and its stores without a configuration file.
type sourceFlags struct {
	endpoints    []string
	stores       []string
	path         string
	ca, crt, key string
	serverName   string
	username     string
	user         string // NAME or NAME:PASSWORD
	password     string
	passwordFile string
	recipients   []string
	identity     string
	signers      []string
	spoolDir     string
	tmpfs        bool

	instead  string // the flags of this command that replace a configuration, or ""
	connects bool   // the command has the flags for a running cluster
}

func (f *sourceFlags) addStores(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.stores, "store", nil,
		"without a configuration: where the backups are, a directory or a `URL` such as s3://bucket/prefix?region=…; may "+
			"be repeated")
	flags.StringVar(&f.path, "path", "", "`PATH` in that store (default the cluster's name)")
	f.instead = "--store"
}

func (f *sourceFlags) addIdentity(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.identity, "identity-file", "", "age identity `FILE` to decrypt with")
	cmd.Flags().StringArrayVar(&f.signers, "signer", nil, "public `KEY` that has signed the backups; may be repeated")
}

func (f *sourceFlags) addSpool(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.spoolDir, "spool-dir", "", "`DIR` for temporary, unencrypted copies of the database")
	flags.BoolVar(&f.tmpfs, "allow-tmpfs-spool", false, "allow a --spool-dir in memory")
}

// addEndpoints adds the flags of a cluster that serves, and those of its stores.
func (f *sourceFlags) addEndpoints(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringSliceVar(&f.endpoints, "endpoints", nil,
		"without a configuration: client `URLS` of the members, or HOST:PORT")
	flags.StringVar(&f.ca, "ca", "", "`FILE` of the authority that signed the members' certificates")
	flags.StringVar(&f.crt, "cert", "", "client certificate `FILE`")
	flags.StringVar(&f.key, "key", "", "`FILE` with the private key of --cert")
	flags.StringVar(&f.serverName, "server-name", "",
		"`NAME` that the members' certificates are for, if not the endpoints' own")
	flags.StringVar(&f.username, "username", "", "etcd `USER`")
	flags.StringVar(&f.user, "user", "", "`NAME[:PASSWORD]`, as for etcdctl; other users can see it in ps")
	flags.StringVar(&f.password, "password", "", "")
	flags.Lookup("password").Hidden = true
	flags.StringVar(&f.passwordFile, "password-file", "", "`FILE` with the user's password")
	flags.StringArrayVar(&f.recipients, "recipient", nil, "age `RECIPIENT` to encrypt to; may be repeated")
	f.addStores(cmd)
	f.instead, f.connects = "--endpoints and --store", true
}

func (f *sourceFlags) given() bool { return len(f.stores) > 0 || len(f.endpoints) > 0 }

// flagWithoutStore returns a flag that was given but has no meaning without --store, or "".
func (f *sourceFlags) flagWithoutStore() string {
	for _, flag := range []struct {
		name  string
		given bool
	}{{"--path", f.path != ""}, {"--ca", f.ca != ""}, {"--cert", f.crt != ""}, {"--key", f.key != ""},
		{"--server-name", f.serverName != ""},
		{"--username", f.username != ""}, {"--password-file", f.passwordFile != ""},
		{"--user", f.user != ""}, {"--password", f.password != ""}, {"--recipient", len(f.recipients) > 0}} {
		if flag.given {
			return flag.name
		}
	}
	return ""
}

// otherScheme matches stores as other programs write them, such as s3:HOST/BUCKET and sftp:HOST:/PATH.
var otherScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*:`)

// completeURLs turns store directories into file URLs, and adds the scheme that etcd speaks to endpoints such as
// localhost:2379.
func (f *sourceFlags) completeURLs() error {
	for i, store := range f.stores {
		if strings.Contains(store, "://") || strings.TrimSpace(store) == "" {
			continue
		}
		if otherScheme.MatchString(store) {
			return usage("--store %s: write s3://bucket/prefix?region=…, or ./%[1]s for a directory of "+
				"that name", store)
		}
		dir, err := expandHome(store)
		if err == nil {
			dir, err = filepath.Abs(dir)
		}
		if err != nil {
			return usage("--store %s: %v", store, err)
		}
		f.stores[i] = (&url.URL{Scheme: "file", Path: dir}).String()
	}
	for i, endpoint := range f.endpoints {
		if endpoint = strings.TrimSpace(endpoint); strings.Contains(endpoint, "://") {
			continue
		}
		if _, _, err := net.SplitHostPort(endpoint); err != nil {
			continue // the configuration names the mistake
		}
		scheme := "http"
		if f.ca != "" || f.crt != "" || f.serverName != "" || speaksTLS(endpoint) {
			scheme = "https"
		}
		f.endpoints[i] = scheme + "://" + endpoint
	}
	return nil
}

// expandHome replaces ~ or ~USER at the beginning of a path. No shell does that after a question, or in --store=~/DIR.
func expandHome(path string) (string, error) {
	first, rest, _ := strings.Cut(path, "/")
	switch name, isHome := strings.CutPrefix(first, "~"); {
	case !isHome:
		return path, nil
	case name == "":
		home, err := os.UserHomeDir()
		return filepath.Join(home, rest), err
	default:
		u, err := user.Lookup(name)
		if err != nil {
			return "", err
		}
		return filepath.Join(u.HomeDir, rest), nil
	}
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

// config returns the configuration that the flags describe.
func (f *sourceFlags) config(name string) (*config.Config, error) {
	if err := f.completeURLs(); err != nil {
		return nil, err
	}
	return config.FromFlags(f.configFlags(name))
}

// configFlags returns the flags as package config takes them.
func (f *sourceFlags) configFlags(name string) config.Flags {
	return config.Flags{Cluster: name, Endpoints: f.endpoints, Stores: f.stores, Path: f.path,
		TLS: config.TLS{CA: config.File(f.ca), Cert: config.File(f.crt), Key: config.File(f.key),
			ServerName: f.serverName},
		Username: f.username, PasswordFile: f.passwordFile, Recipients: f.recipients, IdentityFile: f.identity,
		Password: f.password, SpoolDir: f.spoolDir, AllowTmpfsSpool: f.tmpfs}
}

// suggestFlags adds the flags that can replace a configuration to the error that there is no file.
func (f *sourceFlags) suggestFlags(err error) error {
	if f.instead != "" && errors.Is(err, config.ErrNoFile) {
		return fmt.Errorf("%w, or give %s", err, f.instead)
	}
	return err
}

// targetOr returns the cluster of the flags if they describe one, else that of the configuration, where flags replace
// the identity and the spool directory. The flags have priority over a configuration that was found in a usual place.
// They are an error together with a configuration that the user names.
func (env *Env) targetOr(f *sourceFlags, name string) (*target, error) {
	if !f.given() {
		if flag := f.flagWithoutStore(); flag != "" {
			return nil, usage("%s describes a cluster without a configuration, and needs --store", flag)
		}
		t, err := env.target(name)
		if err != nil {
			return nil, f.suggestFlags(err)
		}
		if f.identity != "" {
			t.cluster.IdentityFile = config.File(f.identity)
		}
		if f.spoolDir != "" {
			t.cfg.SpoolDir = config.Path(f.spoolDir)
		}
		t.cfg.AllowTmpfsSpool = t.cfg.AllowTmpfsSpool || f.tmpfs
		return t, t.addSigners(f.signers, "")
	}
	if env.configFile != "" {
		return nil, usage("either -c %s or %s: one of them describes the cluster", env.configFile, f.instead)
	}
	return env.clusterFromFlags(f, name)
}

// clusterFromFlags returns the cluster that the flags describe.
func (env *Env) clusterFromFlags(f *sourceFlags, name string) (*target, error) {
	if err := env.readEtcdctl(f, name); err != nil {
		return nil, err
	}
	cfg, err := f.config(name)
	if err != nil {
		return nil, err
	}
	t, err := env.targetIn(cfg, name)
	if err != nil {
		return nil, err
	}
	t.urls = f.stores
	return t, t.addSigners(f.signers, t.cluster.IdentityFile)
}

// addSigners adds the signers of flags, and those that an identity file names.
func (t *target) addSigners(given []string, identity config.File) (err error) {
	if identity != "" {
		if t.identity, err = seal.ReadIdentityFile(string(identity)); err != nil {
			return usage("%v", err)
		}
	}
	signers, err := config.ReadSigners(given, t.identity)
	if err != nil {
		return usage("%v", err)
	}
	t.cluster.Signers = append(t.cluster.Signers, signers...)
	return nil
}

func hostname() string {
	name, err := os.Hostname()
	if err != nil {
		return "unknown"
	}
	return name
}

func username() string {
	u, err := user.Current()
	if err != nil { // a container's user needs no name
		return fmt.Sprintf("uid %d", os.Getuid())
	}
	return u.Username
}

// readEtcdctl completes the flags of a cluster with --user, and with etcdctl's variables unless a configuration names
// the cluster. Variables add nothing to a login that flags describe.
func (env *Env) readEtcdctl(f *sourceFlags, name string) error {
	if f.connects && env.configured().Clusters[name] == nil {
		var used []string
		read := func(value *string, variable string) {
			if text := os.Getenv("ETCDCTL_" + variable); *value == "" && text != "" {
				*value, used = text, append(used, "ETCDCTL_"+variable)
			}
		}
		endpoints := strings.Join(f.endpoints, ",")
		read(&endpoints, "ENDPOINTS")
		f.endpoints = strings.FieldsFunc(endpoints, func(r rune) bool { return r == ',' })
		if f.username+f.crt == "" {
			read(&f.user, "USER")
		}
		if f.user != "" && !strings.Contains(f.user, ":") && f.passwordFile == "" {
			read(&f.password, "PASSWORD")
		}
		if !strings.Contains(endpoints, "http://") {
			read(&f.ca, "CACERT")
			read(&f.crt, "CERT")
			read(&f.key, "KEY")
		}
		if len(used) > 0 {
			env.printNote("using %s", strings.Join(used, ", "))
		}
	}
	switch {
	case f.user == "":
	case f.username != "":
		return usage("either --user or --username")
	case f.password != "": // the name can contain a colon then
		f.username = f.user
	default:
		f.username, f.password, _ = strings.Cut(f.user, ":")
	}
	f.user = ""
	return nil
}
