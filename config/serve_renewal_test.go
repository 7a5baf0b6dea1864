package config

import (
	"crypto/x509"
	"os"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
)

// serve accepts the clients of a new authority without a restart, and no longer those of the old one.
func TestRenewedClientCA(t *testing.T) {
	certs := etcdtest.NewCerts(t, t.TempDir())
	s := Serve{TLS: &ServerTLS{Cert: File(certs.Server.Cert), Key: File(certs.Server.Key), ClientCA: File(certs.CA)}}
	started, err := s.TLSConfig(time.Now)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(certs.OtherCA, certs.CA); err != nil {
		t.Fatal(err)
	}
	now, err := started.GetConfigForClient(nil)
	if err != nil {
		t.Fatal(err)
	}
	for pair, isAccepted := range map[*etcdtest.KeyPair]bool{&certs.Foreign: true, &certs.Client: false} {
		leaf := certs.ClientTLS(*pair).Certificates[0].Leaf
		if _, err := leaf.Verify(x509.VerifyOptions{Roots: now.ClientCAs}); (err == nil) != isAccepted {
			t.Errorf("%s: %v", pair.Cert, err)
		}
	}
}
