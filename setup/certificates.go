package setup

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/restore/hostapi"
)

// keyPairsFor returns the certificates with which to try a server, the one with the least power first: none if the
// server asks for none, then client certificates beside its own, and at last its own.
func keyPairsFor(server *hostapi.Flags) (pairs []hostapi.KeyPair) {
	if server.ClientCA == "" {
		pairs = append(pairs, hostapi.KeyPair{})
	}
	for _, own := range server.KeyPairs {
		for _, pair := range clientPairsIn(filepath.Dir(own.Key)) {
			if !slices.Contains(pairs, pair) && !slices.Contains(server.KeyPairs, pair) {
				pairs = append(pairs, pair)
			}
		}
	}
	return append(pairs, server.KeyPairs...)
}

// clientPairsIn returns the client certificates in a directory that have their key beside them, such as
// healthcheck-client.crt of kubeadm, or client.pem with client-key.pem.
func clientPairsIn(dir string) (pairs []hostapi.KeyPair) {
	for _, ending := range []string{".crt", ".pem"} {
		certs, _ := filepath.Glob(filepath.Join(dir, "*client*"+ending)) // a directory with an odd name has none
		for _, cert := range certs {
			name := strings.TrimSuffix(cert, ending)
			for _, key := range []string{name + ".key", name + "-key.pem"} {
				if hasClientCertificate(config.Flags{TLS: config.TLS{Cert: config.File(cert), Key: config.File(key)}}) {
					pairs = append(pairs, hostapi.KeyPair{Cert: cert, Key: key})
				}
			}
		}
	}
	return pairs
}
