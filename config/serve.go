package config

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/schedules"
)

// loopback reports whether a listen address is only reachable from this machine. It returns an error if listen is not
// HOST:PORT.
func loopback(listen string) (bool, error) {
	host, port, err := net.SplitHostPort(listen)
	if err != nil || port == "" {
		return false, fmt.Errorf("%s is no address to listen on: write HOST:PORT, such as 127.0.0.1:9379",
			quote(listen))
	}
	return network.IsLoopbackHost(host), nil
}

// Guard returns an error if other machines can reach a listen address, unless TLS and a token are configured.
func (s Serve) Guard(listen string) error {
	loopback, err := loopback(listen)
	if err != nil || loopback || s.TLS != nil && s.guarded() {
		return err
	}
	var missing []string
	if s.TLS == nil {
		missing = append(missing, "serve.tls")
	}
	if !s.guarded() {
		missing = append(missing, "serve.token_file")
	}
	return fmt.Errorf("%s can be reached from other machines: that needs %s; or listen on 127.0.0.1", listen,
		strings.Join(missing, " and "))
}

func (s Serve) guarded() bool { return s.TokenFile != "" || !s.Token.IsZero() }

// Bearer returns a function that returns the current token for callers, or nil without a token.
func (s Serve) Bearer() func() (string, error) {
	if !s.guarded() {
		return nil
	}
	return func() (string, error) {
		secret, err := setting.SecretOr(s.Token, s.TokenFile)
		if err != nil {
			return "", fmt.Errorf("serve.token_file: %w", err)
		}
		// No header ends with white space. A token must not become empty, though.
		return cmp.Or(strings.TrimRight(secret.Reveal(), " \t\r\n"), secret.Reveal()), nil
	}
}

// TLSConfig returns the TLS configuration of the server, or nil without TLS. Renewed certificates are used for the next
// handshake.
func (s Serve) TLSConfig(now func() time.Time) (*tls.Config, error) {
	if s.TLS == nil {
		return nil, nil
	}
	own := TLS{Cert: s.TLS.Cert, Key: s.TLS.Key}
	if _, err := own.KeyPair(now()); err != nil {
		return nil, fmt.Errorf("serve.tls: %w", err)
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12, Time: now,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own.KeyPair(now()) }}
	if s.TLS.ClientCA != "" {
		pool, err := setting.ReadCA(s.TLS.ClientCA, now())
		if err != nil {
			return nil, fmt.Errorf("serve.tls: %w", err)
		}
		c.ClientCAs, c.ClientAuth = pool, tls.RequireAndVerifyClientCert
		c.GetConfigForClient = func(*tls.ClientHelloInfo) (renewed *tls.Config, err error) {
			renewed = c.Clone()
			renewed.ClientCAs, err = setting.ReadCA(s.TLS.ClientCA, now())
			return renewed, err
		}
	}
	return c, nil
}

func (ch *checker) serve() {
	s := ch.Serve
	if !ch.Wrong("serve.listen") {
		if err := s.Guard(s.Listen); err != nil {
			ch.Add("serve.listen", err.Error(), "")
		}
	}
	ch.In("serve").OneSecret("token", s.TokenFile)
	if s.TLS != nil {
		ch.Private("serve.tls.key", s.TLS.Key)
	}
	ch.atLeastOne("serve.runs_at_once", s.RunsAtOnce)
	ch.Positive("serve.grace", s.Grace)
	if d := time.Duration(s.Watch); d < time.Second && !ch.Wrong("serve.watch") {
		ch.Add("serve.watch", "observing a cluster more often than each second would be a load of its own",
			"write 1s or more; the default is 15s")
	}
}

func (ch *checker) atLeastOne(key string, n int) {
	if n < 1 && ch.Written(key) && !ch.Wrong(key) {
		ch.Add(key, "it must be at least 1", "write 1 or more")
	}
}

func (ch *checker) election(e Election) {
	ch.connection("election", e.Connection)
	if len(e.Endpoints) == 0 && !ch.Wrong("election") && !ch.Wrong("election.endpoints") &&
		!ch.Written("election.endpoints_from") {
		ch.Add("election.endpoints", "there is no endpoint",
			"list the client URLs of the etcd that several replicas of serve share")
	}
	if d := time.Duration(e.Lease); (d < schedules.MinLease || d%time.Second != 0) && !ch.Wrong("election.lease") {
		ch.Add("election.lease", "etcd leases last whole seconds, and 2s at least",
			"write such as 15s: how long a replica that is gone holds its clusters")
	}
	if strings.HasSuffix(e.Prefix, "/") {
		ch.Add("election.prefix", "it ends with a /", "leave the / at its end out")
	}
}
