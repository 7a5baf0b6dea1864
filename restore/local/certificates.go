package local

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/restore"
)

// readCertificates returns those in a PEM file. A file with only a key has none.
func (a account) readCertificates(file string) (certs []*x509.Certificate, _ error) {
	data, err := a.readFile(file)
	if err != nil {
		return nil, err
	}
	if !bytes.Contains(data, []byte("-----BEGIN")) {
		return nil, errors.New(file + " holds no PEM data")
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		certs = append(certs, cert)
	}
	return certs, nil
}

// checkTLSFiles finds the TLS files with which etcd would not start, or would not be trusted.
func checkTLSFiles(as account, f *restore.Flags, now time.Time) (found []restore.Problem) {
	var presented []*x509.Certificate
	for _, pair := range f.KeyPairs {
		if chain, _ := as.readCertificates(pair.Cert); len(chain) > 0 { // the error is reported below
			presented = append(presented, chain[0])
		}
	}
	for _, file := range f.TLSFiles {
		certs, err := as.readCertificates(file)
		if err != nil && !errors.Is(err, errOtherUser) { // else etcd may be able to read it
			found = append(found, problem("tls files", "%v", err))
		}
		for _, cert := range findMissedCertificates(certs, presented, now) {
			found = append(found, problem("tls files", "%s: the certificate of %s expired at %s", file, cert.Subject,
				cert.NotAfter.Format(time.RFC3339)))
		}
	}
	return found
}

// findMissedCertificates returns the expired certificates of one file that etcd cannot do without. presented are etcd's
// own. A bundle may keep an authority that was replaced.
func findMissedCertificates(certs, presented []*x509.Certificate, now time.Time) (missed []*x509.Certificate) {
	valid := slices.DeleteFunc(slices.Clone(certs), func(c *x509.Certificate) bool { return now.After(c.NotAfter) })
	for _, cert := range certs {
		dependsOnIt := func(own *x509.Certificate) bool {
			hasSigned := func(authority *x509.Certificate) bool { return own.CheckSignatureFrom(authority) == nil }
			return own.Equal(cert) || hasSigned(cert) && !slices.ContainsFunc(valid, hasSigned)
		}
		if now.After(cert.NotAfter) && (len(valid) == 0 || slices.ContainsFunc(presented, dependsOnIt)) {
			missed = append(missed, cert)
		}
	}
	return missed
}

// confirms reports whether the authorities in one file confirm the certificate chain in another.
func (a account) confirms(authorities, chainFile string) bool {
	roots, _ := a.readCertificates(authorities) // a file that cannot be read confirms nothing
	chain, _ := a.readCertificates(chainFile)
	if len(chain) == 0 {
		return false
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: poolOf(roots), Intermediates: poolOf(chain[1:])})
	return err == nil
}

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool
}
