package files

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"

	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/restore/hostapi"
)

// findKeptCA returns the stored files that would break the TLS of etcd on a machine: the CA at path and its key, if the
// machine has another CA there, and no stored certificate comes with the old one.
func findKeptCA(ctx context.Context, m hostapi.Placed, path string, stored kube.FileSet) ([]string, error) {
	ca := stored[path]
	if ca == nil || hasIssued(ca, stored) {
		return nil, nil
	}
	present, err := inspect(ctx, m, path)
	if err != nil || !kube.HaveOtherKeys(kube.FileSet{path: present.Data}, stored) {
		return nil, err
	}
	kept := []string{path}
	for other, data := range stored {
		if _, err := tls.X509KeyPair(ca, data); err == nil && other != path {
			kept = append(kept, other)
		}
	}
	return kept, nil
}

// hasIssued reports whether a CA has signed a certificate in one of the files, other than that of a CA.
func hasIssued(ca []byte, set kube.FileSet) bool {
	for _, data := range set {
		for _, cert := range parseCertificates(data) {
			for _, issuer := range parseCertificates(ca) {
				if !cert.IsCA && cert.CheckSignatureFrom(issuer) == nil {
					return true
				}
			}
		}
	}
	return false
}

func parseCertificates(data []byte) (certs []*x509.Certificate) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			certs = append(certs, cert)
		}
	}
	return certs
}
