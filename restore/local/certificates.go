package local

import (
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// checkTLSFiles finds the TLS files with which etcd would not start, or would not be trusted.
func checkTLSFiles(as machine.Account, f *hostapi.Flags, now time.Time) (found []hostapi.Problem) {
	var presented []*x509.Certificate
	for _, pair := range f.KeyPairs {
		if chain, _ := as.ReadCertificates(pair.Cert); len(chain) > 0 { // the error is reported below
			presented = append(presented, chain[0])
		}
	}
	for _, file := range f.TLSFiles {
		certs, err := as.ReadCertificates(file)
		if err != nil && !errors.Is(err, machine.ErrOtherUser) { // else etcd may be able to read it
			found = append(found, tlsProblem(file, "%v", err))
		}
		for _, cert := range findMissedCertificates(certs, presented, now) {
			found = append(found, tlsProblem(file, "%s: the certificate of %s expired at %s", file, cert.Subject,
				cert.NotAfter.Format(time.RFC3339)))
		}
	}
	return found
}

func tlsProblem(file, format string, args ...any) hostapi.Problem {
	p := problem(hostapi.TLSFilesCheck, format, args...)
	p.TLSFile = file
	return p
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
