package etcd

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/requorum/requorum/internal/network"
)

// diagnoseTimeout limits the search for the reason why an endpoint did not respond.
const diagnoseTimeout = 2 * time.Second

// preface is the HTTP/2 connection preface with an empty SETTINGS frame. Every gRPC client sends it first, and the
// server responds with its own settings.
const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// autoTLSIssuer is the issuer of the certificate that etcd signs for itself; see SelfCert in etcd's package transport.
const autoTLSIssuer = "O=etcd"

// diagnosis is the reason why an endpoint cannot be used.
type diagnosis struct {
	what, advice string
	sentinels    []error
	err          error
}

// diagnose connects to the endpoint as gRPC does, and returns the reason of a failure for the person who configured the
// endpoint. gRPC itself reports most of these failures as a timeout. The result is nil if the server responds.
func (e *endpoint) diagnose(ctx context.Context) *diagnosis {
	ctx, cancel := context.WithTimeout(ctx, diagnoseTimeout)
	defer cancel()
	conn, err := e.dial(ctx, e.host)
	if err != nil {
		return diagnoseDial(err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	if !e.secure {
		return e.diagnosePlain(ctx, conn)
	}
	config := e.tls.Clone()
	config.NextProtos = []string{"h2"}
	secured := tls.Client(conn, config)
	err = secured.HandshakeContext(ctx)
	if isClosedByServer(err) {
		return e.diagnoseEarlyClose(ctx, err)
	}
	if err != nil {
		return e.diagnoseTLS(ctx, err)
	}

	// With TLS 1.3, the client completes the handshake before the server checks the client certificate. So the result
	// of this check is in the first response.
	err = exchangePreface(secured)
	if errors.Is(err, errHTTP1) {
		return diagnosePeerPort()
	}
	if err != nil {
		return e.diagnoseTLS(ctx, err)
	}
	return nil
}

func (e *endpoint) diagnosePlain(ctx context.Context, conn net.Conn) *diagnosis {
	err := exchangePreface(conn)
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return noResponse(err)
	}
	// A server that closes a plain connection possibly expects TLS.
	second, dialErr := e.dial(ctx, e.host)
	if dialErr == nil {
		defer second.Close()
		handshake := tls.Client(second, &tls.Config{ // only to find out whether the server uses TLS
			InsecureSkipVerify: true, NextProtos: []string{"h2"},
		})
		err := handshake.HandshakeContext(ctx)
		if err == nil || network.IsTLSAlert(err) {
			return &diagnosis{
				what:      "the server speaks TLS",
				advice:    "write the endpoint as https://" + e.host + " and configure tls",
				sentinels: []error{ErrTLS},
			}
		}
	}
	if errors.Is(err, errHTTP1) {
		return diagnosePeerPort()
	}

	what := "the server closed the connection"
	if !isClosedByServer(err) {
		what += ": " + err.Error()
	}
	return &diagnosis{what: what, advice: "check whether etcd runs, and has this client URL", err: err}
}

// diagnosePeerPort returns the diagnosis for a server that speaks HTTP, but no gRPC.
func diagnosePeerPort() *diagnosis {
	return &diagnosis{
		what:   "the server speaks HTTP but no gRPC, as on etcd's peer port 2380",
		advice: "give one of etcd's --advertise-client-urls, usually with the port 2379",
	}
}

// errHTTP1 means that a server has answered the preface in HTTP/1.
var errHTTP1 = errors.New("the response is in HTTP/1")

// exchangePreface sends the preface and waits for the first byte of the response.
func exchangePreface(conn net.Conn) error {
	if _, err := io.WriteString(conn, preface); err != nil {
		return err
	}

	first, err := bufio.NewReader(conn).ReadByte()
	if first == 'H' { // of the status line; the settings of HTTP/2 begin with a zero
		return errHTTP1
	}
	return err
}

func noResponse(err error) *diagnosis {
	return &diagnosis{
		what: "it accepts connections but says nothing",
		advice: "the process may be stopped, hung on its disk, overloaded, or without a quorum since it was started: " +
			"look at it on its host",
		sentinels: []error{ErrSilent},
		err:       err,
	}
}

func diagnoseDial(err error) *diagnosis {
	f := &diagnosis{what: fmt.Sprintf("cannot connect: %v", err), err: err}
	var dns *net.DNSError
	var timeout net.Error
	switch {
	case errors.As(err, &dns):
		f.what = fmt.Sprintf("the host name %q cannot be resolved: %s", dns.Name, dns.Err)
		f.advice = "check the endpoint and the name server"
	case errors.Is(err, syscall.ECONNREFUSED):
		f.what = "connection refused: nothing listens there"
		f.advice = "check the port, and whether etcd runs on that host"
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		f.advice = "check the network between here and that host"
	case errors.As(err, &timeout) && timeout.Timeout():
		f.what = fmt.Sprintf("no connection within %v", diagnoseTimeout)
		f.advice = "the host may be down, or a firewall drops the packets"
	}
	return f
}

func isClosedByServer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}

// diagnoseEarlyClose returns the reason why the server closed the connection before the end of the TLS handshake.
//
// That is no refusal, because a server that rejects a certificate sends an alert. A member that has had no quorum since
// its start leaves connections waiting, and they are reset when its process ends. A proxy in front of a stopped member
// closes them, too.
func (e *endpoint) diagnoseEarlyClose(ctx context.Context, err error) *diagnosis {
	if e.acceptsPlain(ctx) {
		d := e.diagnoseNoTLS()
		d.sentinels, d.err = []error{ErrTLS}, err
		return d
	}

	return &diagnosis{
		what:      "it closed the connection without an answer",
		advice:    "the process may have just ended, or a proxy may not reach it: look at it on its host",
		sentinels: []error{ErrSilent},
		err:       err,
	}
}

func (e *endpoint) diagnoseNoTLS() *diagnosis {
	return &diagnosis{what: "the server does not speak TLS", advice: "write the endpoint as http://" + e.host}
}

// diagnoseTLS returns the reason why a TLS handshake failed.
func (e *endpoint) diagnoseTLS(ctx context.Context, err error) *diagnosis {
	if ctx.Err() != nil {
		return noResponse(err)
	}
	d := e.diagnoseHandshake(err)
	d.sentinels, d.err = []error{ErrTLS}, err
	return d
}

func (e *endpoint) diagnoseHandshake(err error) *diagnosis {
	var (
		record    tls.RecordHeaderError
		authority x509.UnknownAuthorityError
		invalid   x509.CertificateInvalidError
		host      x509.HostnameError
		remote    *net.OpError
	)
	switch {
	case errors.As(err, &record):
		return e.diagnoseNoTLS()
	case errors.As(err, &authority):
		return diagnoseAuthority(authority.Cert)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return diagnoseExpired(invalid.Cert)
	case errors.As(err, &host):
		return e.diagnoseHostname(host.Certificate)
	case network.IsTLSAlert(err) && errors.As(err, &remote):
		return e.diagnoseAlert(remote.Err)
	case isClosedByServer(err):
		return &diagnosis{what: "the server closed the connection after the TLS handshake",
			advice: "it may want another client certificate: look at the log of this member"}
	}
	return &diagnosis{what: fmt.Sprintf("TLS: %v", err)}
}

func diagnoseAuthority(c *x509.Certificate) *diagnosis {
	what := "certificate not trusted: the server's is signed by an authority that is unknown here"
	switch {
	case c == nil:
	case c.Issuer.String() == autoTLSIssuer:
		return &diagnosis{what: "certificate not trusted: etcd has made its own, with --auto-tls",
			advice: "set tls.ca or --ca to one file with fixtures/client/cert.pem from the data dir of each member"}
	default:
		what += fmt.Sprintf(" (issuer %q)", c.Issuer)
	}
	return &diagnosis{what: what,
		advice: "set tls.ca or --ca to the certificate of the authority that signs etcd's server certificates"}
}

func diagnoseExpired(c *x509.Certificate) *diagnosis {
	what := "the server's certificate is expired or not valid yet"
	if c != nil {
		what = fmt.Sprintf("the server's certificate is valid from %s to %s only",
			c.NotBefore.UTC().Format(time.RFC3339), c.NotAfter.UTC().Format(time.RFC3339))
	}
	return &diagnosis{what: what, advice: "check the clocks, renew the certificate"}
}

func (e *endpoint) diagnoseHostname(c *x509.Certificate) *diagnosis {
	what := fmt.Sprintf("the server's certificate is not for %s", e.tls.ServerName)
	if c != nil {
		what += fmt.Sprintf(" but for %q", network.CertificateNames(c))
	}
	return &diagnosis{what: what, advice: "set tls.server_name or --server-name to one of these names, or issue " +
		"the certificate for this one"}
}

// diagnoseAlert returns why the server ended the handshake. alert is the TLS alert that it sent.
func (e *endpoint) diagnoseAlert(alert error) *diagnosis {
	switch {
	case !slices.Contains(certificateAlerts, strings.TrimPrefix(alert.Error(), "tls: ")):
		return &diagnosis{what: fmt.Sprintf("the server ended the handshake: %v", alert)}
	case e.hasServerCertificate():
		return &diagnosis{what: "the server does not accept the client certificate, which is only for servers",
			advice: "set tls.cert and tls.key, or --cert and --key, to a certificate for client authentication"}
	case e.hasCertificate():
		return &diagnosis{what: fmt.Sprintf("the server does not accept the client certificate: %v", alert),
			advice: "check that tls.cert or --cert is signed by etcd's --trusted-ca-file, and not expired"}
	}
	return &diagnosis{what: fmt.Sprintf("the server wants a client certificate: %v", alert),
		advice: "set tls.cert and tls.key, or --cert and --key"}
}

// acceptsPlain reports whether the server responds without TLS.
func (e *endpoint) acceptsPlain(ctx context.Context) bool {
	conn, err := e.dial(ctx, e.host)
	if err != nil {
		return false
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()

	err = exchangePreface(conn)
	return err == nil || errors.Is(err, errHTTP1)
}

// certificateAlerts are the texts of the TLS alerts (RFC 8446, section 6) for a rejected or missing client certificate.
// crypto/tls does not export their type.
var certificateAlerts = []string{
	"certificate required", "bad certificate", "handshake failure", "unknown certificate authority",
	"unknown certificate",
	"expired certificate", "revoked certificate", "unsupported certificate",
}

func (e *endpoint) hasCertificate() bool {
	return len(e.tls.Certificates) > 0 || e.tls.GetClientCertificate != nil
}

// hasServerCertificate reports whether the client certificate is limited to other uses than that of a client.
func (e *endpoint) hasServerCertificate() bool {
	chain, _ := clientChain(e.tls) // one that cannot be read was not sent
	if len(chain) == 0 || len(chain[0].ExtKeyUsage) == 0 {
		return false
	}
	return !slices.ContainsFunc(chain[0].ExtKeyUsage, func(use x509.ExtKeyUsage) bool {
		return use == x509.ExtKeyUsageClientAuth || use == x509.ExtKeyUsageAny
	})
}
