package drills

import (
	"context"
	"fmt"
	"hash/maphash"
	"net"
	"time"

	"github.com/requorum/requorum/internal/embedded"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
)

// This file runs the etcd servers of a drill's sandbox as child processes.

const (
	dialTimeout = 10 * time.Second
	callTimeout = 30 * time.Second // for one request, because all members of a sandbox share one disk
)

// SandboxOptions describe the servers of a sandbox.
type SandboxOptions struct {
	// Program is the path of the etcd to start. "" means the built-in one.
	Program string
	// Login is the login for the running cluster. The restored cluster has the same users.
	Login restore.Credentials
}

// sandboxServers connects a drill with its etcd servers.
type sandboxServers struct {
	SandboxOptions
	dir  string       // has the sockets
	tls  *sandboxTLS  // nil means that clients connect without TLS
	seed maphash.Seed // for the hashes of values, which a drill compares between two clusters
}

// ConfigureSandbox sets the functions of o that start the servers of a sandbox and connect to them. Connections end
// with ctx.
func ConfigureSandbox(ctx context.Context, o *Options, servers SandboxOptions) error {
	s := &sandboxServers{SandboxOptions: servers, seed: maphash.MakeSeed()}
	if s.Login.Username == "" && s.Login.CommonName != "" {
		var err error
		if s.tls, err = newSandboxTLS(s.Login.CommonName); err != nil {
			return fmt.Errorf("certificates for the sandbox: %w", err)
		}
	}
	o.Secure, o.Prepare = s.tls != nil, s.prepare
	o.Restore.Credentials = s.Login
	o.Restore.Connect = func(endpoints []string) (*etcd.Client, error) {
		return etcd.Dial(s.connection(endpoints))
	}
	o.Host = func(find func(string) Server) hostapi.Host {
		return local.New(local.Options{Child: func(m hostapi.Member) local.Child { return find(m.Name) }})
	}
	o.Serve = s.newServer
	o.Open = func(endpoints []string) (Etcd, error) { return dial(ctx, s.connection(endpoints), s.seed) }
	o.Untouched = s.serveUntouched
	return nil
}

// prepare writes the certificates to the directory of the sandbox.
func (s *sandboxServers) prepare(dir string) error {
	s.dir = dir
	if s.tls == nil {
		return nil
	}
	if err := s.tls.write(dir); err != nil {
		return fmt.Errorf("certificates for the sandbox: %w", err)
	}
	return nil
}

// connection returns the options to connect to members of the sandbox.
func (s *sandboxServers) connection(endpoints []string) etcd.Options {
	o := etcd.Options{
		Endpoints: endpoints, DialTimeout: dialTimeout, Username: s.Login.Username, Password: s.Login.Password,
		Sockets: true,
		Dial:    func(ctx context.Context, name string) (net.Conn, error) { return embedded.DialSocket(ctx, s.dir, name) },
	}
	if s.tls != nil {
		o.TLS = s.tls.client
	}
	return o
}
