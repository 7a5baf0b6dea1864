package hosts

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

const packagedKey = "/etc/requorum/requorum.key"

// A year is a scene with spare machines. Its etcd advertises TLS, and has a plain port for the test's own writes.
type year struct {
	*scene
	machines  []*debian // the first members, their replacement, and those after the loss of all
	authority *authority
	s3        *etcdtest.Program
	webhook   string // the URL of the pager
	safe      string // the copy of the identity file that is kept elsewhere
}

func newYear(t *testing.T) *year {
	y := &year{scene: &scene{t: t}, authority: newAuthority(t)}
	y.site, y.machines = newDebians(t, 7)
	y.all, y.webhook = y.machines[:3], y.startPager()
	for _, h := range y.all {
		y.install(h, y.all, "new", etcdtest.V36)
	}
	y.shell("systemctl start --no-block etcd", y.all...)
	y.connect()
	return y
}

// install sets up a member of a cluster, and leaves it stopped.
func (y *year) install(h *debian, cluster []*debian, state, version string) {
	var initial []string
	for _, m := range cluster {
		initial = append(initial, m.name+"="+m.peerURL())
	}
	y.installEtcd(h, version)
	y.authority.issue(y.t, h, y.authority.pem)
	h.file(y.t, "/etc/systemd/system/etcd.service", strings.Replace(etcdUnit, "/usr/local/bin", "/opt", 1), 0o644)
	h.file(y.t, "/etc/default/etcd", fmt.Sprintf(`ETCD_NAME=%s
ETCD_DATA_DIR=%s
ETCD_LISTEN_CLIENT_URLS=https://%s:2479,%s
ETCD_ADVERTISE_CLIENT_URLS=https://%[3]s:2479
ETCD_LISTEN_PEER_URLS=%[5]s
ETCD_INITIAL_ADVERTISE_PEER_URLS=%[5]s
ETCD_INITIAL_CLUSTER=%[6]s
ETCD_INITIAL_CLUSTER_STATE=%[7]s
ETCD_CERT_FILE=/etc/etcd/server.crt
ETCD_KEY_FILE=/etc/etcd/server.key
ETCD_TRUSTED_CA_FILE=/etc/etcd/ca.crt
ETCD_CLIENT_CERT_AUTH=true
`, h.name, debianData, h.addr, h.clientURL(), h.peerURL(), strings.Join(initial, ","), state), 0o644)
	y.shell("install -d -o etcd -g etcd -m 700 "+debianData+"; systemctl daemon-reload; systemctl enable etcd", h)
}

// connect gives the scene a client of the present members, once they serve.
func (y *year) connect() {
	y.etcd = y.client(y.t, y.all[0].host, y.all[1].host, y.all[2].host)
	y.serves(y.t, y.etcd)
}

// restartEach changes and restarts one member after the other, while a client writes.
func (y *year) restartEach(change func(*debian)) {
	for _, h := range y.all {
		change(h)
		y.shell("systemctl restart etcd", h)
		y.record(fmt.Sprintf("/year/restart/%d/", len(y.ledger)))
	}
}

// edit changes the configuration in place.
func (y *year) edit(before, after string) {
	y.t.Helper()
	text := y.all[0].read(y.t, packagedConfig)
	if before == "" || !strings.Contains(text, before) {
		y.t.Fatalf("the configuration has no %q:\n%s", before, text)
	}
	y.must(os.WriteFile(y.all[0].disk("root", packagedConfig), []byte(strings.Replace(text, before, after, 1)), 0o600))
}

// mustLack checks that config check fails, and names what is left to do.
func (y *year) mustLack(what string) {
	y.t.Helper()
	r := y.requorum("config", "check")
	words := strings.Join(strings.Fields(r.Stdout+r.Stderr), " ")
	if r.Code == command.ExitOK || !strings.Contains(words, what) {
		y.t.Errorf("config check must name %q: %s", what, r)
	}
}

// mustBeReady checks that config check promises a restore, that its plan passes, and that the service has no alert.
func (y *year) mustBeReady() {
	y.t.Helper()
	y.awaitCapture()
	y.requorum("config", "check").Exits(y.t, command.ExitOK, "a restore would work")
	y.requorum("restore", "dcs", "--plan", "--replace-healthy", "dcs").Exits(y.t, command.ExitOK)
	y.awaitCalm()
}

// awaitCalm waits until check is OK.
func (y *year) awaitCalm() {
	y.t.Helper()
	for begun := time.Now(); ; time.Sleep(time.Second) {
		r := y.requorum("check")
		if r.Code == command.ExitOK {
			return
		}
		if time.Since(begun) > 30*time.Second {
			y.t.Fatalf("check is not OK: %s\n%s", r, y.all[0].lastLog("requorum"))
		}
	}
}

// takeAlarms returns the problems that were sent since the last call. That something is left to do is no false alarm.
func (y *year) takeAlarms() (alarms []string) {
	for _, m := range y.pager.Take() {
		for _, problem := range m.Problems {
			if problem.Name != "not_ready" {
				alarms = append(alarms, string(problem.Name)+": "+problem.What)
			}
		}
	}
	return alarms
}

// An authority issues certificates for the addresses of hosts.
type authority struct {
	cert *x509.Certificate
	key  ed25519.PrivateKey
	pem  string
}

func newAuthority(t *testing.T) *authority {
	a := &authority{cert: &x509.Certificate{Subject: pkix.Name{CommonName: rand.Text()}, IsCA: true,
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}}
	a.pem, a.key = a.sign(t, a.cert)
	return a
}

// sign returns a certificate for a new key. An authority without a key signs its own.
func (a *authority) sign(t *testing.T, template *x509.Certificate) (string, ed25519.PrivateKey) {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	signer := a.key
	if signer == nil {
		signer = key
	}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, public, signer)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), key
}

// issue gives a host a new certificate and the trusted authorities, in files that only etcd may read.
func (a *authority) issue(t *testing.T, h *debian, trusted string) {
	a.issueInto(t, h, "/etc/etcd", trusted)
	h.exec(t, "sh", "-ec", "chown -R etcd: /etc/etcd; chmod 700 /etc/etcd")
}

// issueInto writes ca.crt, server.crt and server.key into a directory of a host, for root alone.
func (a *authority) issueInto(t *testing.T, h *debian, dir, trusted string) {
	cert, key := a.sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: h.name},
		IPAddresses: []net.IP{net.ParseIP(h.addr), {127, 0, 0, 1}}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}})
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	h.file(t, dir+"/ca.crt", trusted, 0o600)
	h.file(t, dir+"/server.crt", cert, 0o600)
	h.file(t, dir+"/server.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), 0o600)
}
