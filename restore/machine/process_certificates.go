package machine

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
)

// ReadCertificates returns those in a PEM file. A file with only a key has none.
func (a Account) ReadCertificates(file string) (certs []*x509.Certificate, _ error) {
	data, err := a.ReadFile(file)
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

// Confirms reports whether the authorities in one file confirm the certificate chain in another.
func (a Account) Confirms(authorities, chainFile string) bool {
	roots, _ := a.ReadCertificates(authorities) // a file that cannot be read confirms nothing
	chain, _ := a.ReadCertificates(chainFile)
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
