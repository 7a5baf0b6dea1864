package local

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// An issued is a certificate with its key.
type issued struct {
	*x509.Certificate
	key ed25519.PrivateKey
}

// issue returns a certificate that ends after so many days. Without an authority, it is one.
func issue(t *testing.T, name string, days int, authority *issued) *issued {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	c := &issued{&x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().AddDate(0, 0, days),
		IsCA: authority == nil, BasicConstraintsValid: true}, key}
	if authority == nil {
		authority = c
	}
	der, err := x509.CreateCertificate(rand.Reader, c.Certificate, authority.Certificate, public, authority.key)
	if err == nil {
		c.Certificate, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func writeCertificates(t *testing.T, certs ...*issued) string {
	t.Helper()
	var text []byte
	for _, c := range certs {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	file := filepath.Join(t.TempDir(), "certificates.pem")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestExpiredCertificates(t *testing.T) {
	old, current := issue(t, "old", -1, nil), issue(t, "current", 9, nil)
	server := issue(t, "server", 9, current)
	for name, c := range map[string]struct {
		chain, bundle []*issued
		expired       string
	}{
		"a replaced authority":   {[]*issued{server}, []*issued{old, current}, ""},
		"no valid authority":     {[]*issued{server}, []*issued{old}, "CN=old"},
		"the authority in use":   {[]*issued{issue(t, "server", 9, old)}, []*issued{old, current}, "CN=old"},
		"etcd's own certificate": {[]*issued{issue(t, "server", -1, current), current}, []*issued{current}, "CN=server"},
	} {
		cert := writeCertificates(t, c.chain...)
		found := checkTLSFiles(machine.Account{}, &hostapi.Flags{KeyPairs: []hostapi.KeyPair{{Cert: cert}},
			TLSFiles: []string{cert, writeCertificates(t, c.bundle...)}}, time.Now())
		if c.expired == "" && len(found) > 0 ||
			c.expired != "" && (len(found) != 1 || !strings.Contains(found[0].Detail, c.expired+" expired")) {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

// restapi.cafile is for clients' certificates, so it counts only if it also confirms that of the node.
func TestPatroniCA(t *testing.T) {
	authority := issue(t, "authority", 9, nil)
	own, other := writeCertificates(t, authority), writeCertificates(t, issue(t, "clients", 9, nil))
	cert := writeCertificates(t, issue(t, "node", 9, authority), authority)
	leaf := writeCertificates(t, issue(t, "node", 9, authority))
	file := filepath.Join(t.TempDir(), "patroni.yml")
	defer func(files []string) { patroniFiles = files }(patroniFiles)
	patroniFiles = []string{file}
	for settings, want := range map[string]string{
		"restapi: {certfile: " + cert + ", cafile: " + own + "}":                               own,
		"restapi: {certfile: " + cert + ", cafile: " + other + "}\nctl: {cacert: " + own + "}": own,
		"restapi: {certfile: " + leaf + ", cafile: " + other + "}":                             "",
		"restapi: {certfile: " + cert + ", cafile: " + own + "}\nnamespace: /other":            "",
	} {
		text := "scope: with-ca\npostgresql: {data_dir: /lost}\n" + settings
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := PatroniCA(t.Context(), "/service/with-ca"); got != want {
			t.Errorf("%s gives %q, want %q", settings, got, want)
		}
	}
}
