package config

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/archive"
)

func TestTLSOnlyForHTTPS(t *testing.T) {
	c, err := Connection{Endpoints: []URL{"http://h:1"}}.TLSConfig(time.Now)
	if c != nil || err != nil {
		t.Errorf("http: %v, %v", c, err)
	}
	c, err = Connection{Endpoints: []URL{"https://h:1"}}.TLSConfig(time.Now)
	if c == nil || err != nil || c.RootCAs != nil || c.MinVersion != tls.VersionTLS12 {
		t.Errorf("https: %+v, %v", c, err)
	}
}

func TestCheckFiles(t *testing.T) {
	dir := t.TempDir()
	mine, err := archive.NewKeyPair()
	if err != nil {
		t.Fatal(err)
	}
	other, err := archive.NewKeyPair()
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{"empty": "\n", "pw": "x", "mine.key": mine.Identity,
		"other.key": other.Identity, "junk.key": "junk"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := parseChecked(filepath.Join(dir, "x.yaml"), []byte(`clusters:
  a: {endpoints: ["https://h:1"], stores: [s], username: u, password_file: empty, tls: {ca: junk.key, cert: junk.key, key: junk.key}, recipients: [`+mine.Recipient+`], identity_file: other.key}
  b: {endpoints: ["https://h:1"], stores: [s], username: u, password_file: pw, recipients: [`+mine.Recipient+`], identity_file: mine.key}
  c: {endpoints: ["http://h:1"], stores: [s], identity_file: junk.key}
stores:
  s: {s3: {bucket: b, endpoint: "https://s3", ca: empty, access_key: k, secret_key_file: empty}}
`), env(nil))
	if err != nil {
		t.Fatal(err)
	}
	got := strings.ReplaceAll(c.CheckFiles(time.Now()).Error(), dir+"/", "")
	const want = `x.yaml:2: clusters.a.password_file: password of user u: empty is empty
x.yaml:2: clusters.a.tls.ca: CA junk.key holds no certificate: expected -----BEGIN CERTIFICATE-----
x.yaml:2: clusters.a.tls.cert: client certificate junk.key is no PEM: expected -----BEGIN CERTIFICATE-----
x.yaml:2: clusters.a.identity_file: it opens nothing that is encrypted to the recipients; add the recipient of this identity, or name the identity of one of the recipients
x.yaml:4: clusters.c.identity_file: identity file junk.key: not a list of age identities (AGE-SECRET-KEY-…), one a line: error at line 1: unknown identity type
x.yaml:6: stores.s.s3.ca: CA empty holds no certificate: expected -----BEGIN CERTIFICATE-----
x.yaml:6: stores.s.s3.secret_key_file: secret key of bucket b: empty is empty`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestEncryptedKeyNamesItsSetting(t *testing.T) {
	dir := t.TempDir()
	for name, kind := range map[string]string{"c.pem": "CERTIFICATE", "k.pem": "ENCRYPTED PRIVATE KEY"} {
		text := "-----BEGIN " + kind + "-----\nAAAA\n-----END " + kind + "-----\n"
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := parseChecked(filepath.Join(dir, "x.yaml"), []byte(`clusters:
  a: {endpoints: ["https://h:1"], stores: [s], tls: {cert: c.pem, key: k.pem}}
stores: {s: {file: {path: store}}}
`), env(nil))
	if err != nil {
		t.Fatal(err)
	}
	if err := c.CheckFiles(time.Now()); err == nil || !strings.Contains(err.Error(), "clusters.a.tls.key: key ") {
		t.Errorf("got %v", err)
	}
}
