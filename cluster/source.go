package cluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
)

// A Source describes a cluster and its stores without a configuration file. Each field is the flag with its name.
type Source struct {
	Endpoints []string
	Stores    []string
	Path      string

	CA, Cert, Key, ServerName        string
	Username, Password, PasswordFile string

	Recipients   []string
	Unencrypted  bool
	IdentityFile string
	Signers      []string

	SpoolDir        string
	AllowTmpfsSpool bool

	Schedules, Keep []string // as in [config.Flags]

	// MayUseLocalEtcd means that the endpoints default to [DefaultEndpoint].
	MayUseLocalEtcd bool
}

// OpenSource returns the cluster that a source describes, whose URLs are complete. An empty name means default.
func (s *Session) OpenSource(src Source, name string) (*Cluster, error) {
	// The etcd of this machine must not take the place of a cluster that a configuration names.
	flags := src.ConfigFlags(name)
	lacksEndpoints := src.MayUseLocalEtcd && len(src.Endpoints) == 0
	isDefault := lacksEndpoints && config.Readable(s.CommandLine.ConfigFile()).Clusters[name] == nil
	switch {
	case isDefault && src.HasTLS():
		flags.Endpoints = []string{"https://" + DefaultEndpoint}
	case isDefault:
		flags.Endpoints = []string{"http://" + DefaultEndpoint}
	}

	cfg, err := config.FromFlags(flags)
	if err != nil {
		return nil, err
	}
	c, err := s.Open(cfg, name)
	if err != nil {
		return nil, err
	}
	c.urls, c.HasDefaultEndpoint = src.Stores, isDefault
	c.isNameless = name == "" && src.Path == ""
	return c, c.AddSigners(src.Signers, c.Settings.IdentityFile)
}

// Override applies the identity, the signers, the spool and plain text of a source to a cluster of a configuration.
func (s *Source) Override(c *Cluster) error {
	if s.IdentityFile != "" {
		c.Settings.IdentityFile = config.File(s.IdentityFile)
	}
	if s.SpoolDir != "" {
		c.Config.SpoolDir = config.Path(s.SpoolDir)
	}
	c.Settings.Unencrypted = c.Settings.Unencrypted || s.Unencrypted
	c.Config.AllowTmpfsSpool = c.Config.AllowTmpfsSpool || s.AllowTmpfsSpool
	return c.AddSigners(s.Signers, "")
}

// DefaultEndpoint is also etcdctl's default endpoint.
const DefaultEndpoint = "127.0.0.1:2379"

// HasTLS reports whether a flag shows that etcd speaks TLS.
func (s *Source) HasTLS() bool { return s.CA != "" || s.Cert != "" || s.ServerName != "" }

// otherScheme matches stores as other programs write them, such as s3:HOST/BUCKET.
var otherScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*:`)

// CompleteURLs turns store directories into file URLs, and adds the scheme that etcd speaks to endpoints such as
// localhost:2379.
func (s *Source) CompleteURLs() error {
	for i, store := range s.Stores {
		if err := cmp.Or(refuseResticStore(store), refuseRemoteDir(store)); err != nil {
			return err
		}
		if strings.Contains(store, "://") || strings.TrimSpace(store) == "" {
			continue
		}
		if store == "-" {
			return message.Usage("--store -: a store has many files, so it cannot be a pipe; give a directory, or " +
				"s3://bucket/prefix?region=…")
		}
		if otherScheme.MatchString(store) {
			return message.Usage("--store %s: write s3://bucket/prefix?region=…, or ./%[1]s for a directory of "+
				"that name", store)
		}
		dir, err := config.ExpandHome(store)
		if err == nil {
			dir, err = filepath.Abs(dir)
		}
		if err != nil {
			return message.Usage("--store %s: %v", store, err)
		}
		s.Stores[i] = (&url.URL{Scheme: "file", Path: dir}).String()
	}
	for i, endpoint := range s.Endpoints {
		if endpoint = strings.TrimSpace(endpoint); strings.Contains(endpoint, "://") {
			continue
		}
		if _, _, err := net.SplitHostPort(endpoint); err != nil {
			continue // the configuration names the mistake
		}
		scheme := "http"
		if s.HasTLS() || speaksTLS(endpoint) {
			scheme = "https"
		}
		s.Endpoints[i] = scheme + "://" + endpoint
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
		return network.IsTLSAlert(err) // as from a server that asks for a client certificate
	}
	_ = conn.Close() // nothing was sent
	return true
}

// ConfigFlags returns the flags as package config takes them.
func (s *Source) ConfigFlags(name string) config.Flags {
	return config.Flags{Cluster: name, Endpoints: s.Endpoints, Stores: s.Stores, Path: s.Path,
		TLS: config.TLS{CA: config.File(s.CA), Cert: config.File(s.Cert), Key: config.File(s.Key),
			ServerName: s.ServerName},
		Username: s.Username, PasswordFile: s.PasswordFile, Recipients: s.Recipients, IdentityFile: s.IdentityFile,
		Unencrypted: s.Unencrypted,
		Password:    s.Password, SpoolDir: s.SpoolDir, AllowTmpfsSpool: s.AllowTmpfsSpool,
		Schedules: s.Schedules, Keep: s.Keep}
}

// AddSigners adds the signers of flags, and those that an identity file names.
func (c *Cluster) AddSigners(given []string, identity config.File) (err error) {
	if identity != "" {
		if c.IdentityFile, err = archive.ReadIdentityFile(string(identity)); err != nil {
			return message.Usage("%v", err)
		}
	}
	signers, err := config.ReadSigners(given, c.IdentityFile)
	if err != nil {
		return message.Usage("%v", err)
	}
	c.Settings.Signers = append(c.Settings.Signers, signers...)
	return nil
}

// IsByFlags reports whether flags describe the cluster, and not a configuration file.
func (c *Cluster) IsByFlags() bool { return c.urls != nil }

// DetectCapture switches capture on for a cluster by flags, if captured changes reach its newest backup or follow it.
// The stores are the only evidence, because only serve has a flag for it.
func (c *Cluster) DetectCapture(ctx context.Context) {
	if !c.IsByFlags() {
		return
	}
	if repo, err := c.Repository(ctx); err == nil { // else the caller's next request reports it
		c.detectCapture(ctx, history.Load(ctx, repo))
	}
}

func (c *Cluster) detectCapture(ctx context.Context, h *history.History) {
	newest, ok := h.Latest()
	if !ok {
		return
	}

	m, err := h.Backups.Manifest(ctx, newest)
	if err != nil || len(m.Config) > 0 { // a configuration can have any interval
		return
	}

	if h.StoredChanges(ctx, newest.Revision-1).End(newest.Line, h.Snaps).Last >= newest.Revision {
		c.Settings.Capture = config.DefaultCapture
	}
}
