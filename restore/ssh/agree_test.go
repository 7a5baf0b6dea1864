package ssh

import (
	"crypto/rand"
	"net"
	"os/exec"
	"strings"
	"testing"

	gossh "golang.org/x/crypto/ssh"
	sshagent "golang.org/x/crypto/ssh/agent"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/restore/hostapi"
)

// requorum logs in exactly if ssh does, apart from the differences in docs/reference/hosts.md.
func TestLoginAgreesWithSSH(t *testing.T) {
	need.Programs(t, "ssh")
	c := newClient(t)
	right, secret := newSigner(t)
	authority, _ := newSigner(t)
	host, _ := newSigner(t)
	certified := func(principal string, until uint64) *server {
		cert := &gossh.Certificate{Key: host.PublicKey(), CertType: gossh.HostCert, ValidBefore: until,
			ValidPrincipals: []string{principal}}
		if err := cert.SignCert(rand.Reader, authority); err != nil {
			t.Fatal(err)
		}
		signer, err := gossh.NewCertSigner(cert, host)
		if err != nil {
			t.Fatal(err)
		}
		return startServer(t, right.PublicKey(), host, signer)
	}
	plain, valid := startServer(t, right.PublicKey(), host), certified("127.0.0.1", gossh.CertTimeInfinity)
	expired, foreign := certified("127.0.0.1", 1), certified("other", gossh.CertTimeInfinity)
	text := func(key gossh.Signer) string {
		return strings.TrimSpace(string(gossh.MarshalAuthorizedKey(key.PublicKey())))
	}
	const key, known, signed = "IdentityFile FILE\n", "ADDR HOST\n", "@cert-authority * AUTHORITY\n"
	agent := "IdentityAgent " + startAgent(t, secret) + "\n"
	for name, test := range map[string]struct {
		server        *server
		known, config string
		differs       bool
	}{
		"known":                        {plain, known, key, false},
		"unknown":                      {plain, "", key, false},
		"hashed":                       {plain, "HASH HOST\n", key, false},
		"pattern":                      {plain, "[127.0.0.?]:* HOST\n", key, false},
		"excluded":                     {plain, "*,!ADDR,!127.0.0.1 HOST\n", key, false},
		"without port":                 {plain, "127.0.0.1 HOST\n", key, false},
		"another without port":         {plain, "127.0.0.1 AUTHORITY\n", key, false},
		"changed, right without port":  {plain, "ADDR AUTHORITY\n127.0.0.1 HOST\n", key, false},
		"revoked":                      {plain, known + "@revoked * HOST\n", key, false},
		"alias":                        {plain, "alias HOST\n", key + "HostKeyAlias alias\n", false},
		"certificate":                  {valid, signed, key, false},
		"authority without port":       {valid, "@cert-authority 127.0.0.1 AUTHORITY\n", key, false},
		"revoked authority":            {valid, signed + "@revoked * AUTHORITY\n", key, false},
		"expired":                      {expired, signed, key, false},
		"expired, key known":           {expired, signed + known, key, false},
		"other principal":              {foreign, signed, key, false},
		"other principal, key known":   {foreign, signed + known, key, false},
		"no key":                       {plain, known, "", false},
		"agent":                        {plain, known, agent, false},
		"agent, only named keys":       {plain, known, agent + "IdentitiesOnly yes\n", false},
		"agent and public key":         {plain, known, agent + "IdentitiesOnly yes\nIdentityFile PUBLIC\n", false},
		"public key alone":             {plain, known, "IdentityFile PUBLIC\n", false},
		"StrictHostKeyChecking is off": {plain, "", key + "StrictHostKeyChecking no\n", true},
	} {
		t.Run(name, func(t *testing.T) {
			addr := knownhosts.Normalize(test.server.addr)
			fill := strings.NewReplacer("ADDR", addr, "HASH", knownhosts.HashHostname(addr), "HOST", text(host),
				"AUTHORITY", text(authority), "FILE", c.file("right", string(secret)),
				"PUBLIC", c.file("other.pub", text(right))).Replace
			config := c.file("config", fill(test.config)+"GlobalKnownHostsFile none\nUpdateHostKeys no\n"+
				"IdentityFile ~/none\nUserKnownHostsFile "+c.file("known_hosts", fill(test.known))+"\n")
			_, h := c.newHost(test.server.addr, nil)
			_, err := h.Inspect(t.Context(), hostapi.InspectRequest{})
			out, sshErr := exec.CommandContext(t.Context(), "ssh", "-F", config, "-o", "BatchMode=yes",
				"ssh://tester@"+test.server.addr, "true").CombinedOutput()
			if differs := (err == nil) != (sshErr == nil); differs != test.differs {
				t.Errorf("requorum: %v; ssh: %v, %s", err, sshErr, out)
			}
		})
	}
}

// startAgent starts an SSH agent with a private key, and returns its socket.
func startAgent(t *testing.T, secret []byte) string {
	t.Helper()
	raw, err := gossh.ParseRawPrivateKey(secret)
	if err != nil {
		t.Fatal(err)
	}
	ring := sshagent.NewKeyring()
	if err := ring.Add(sshagent.AddedKey{PrivateKey: raw}); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", t.TempDir()+"/agent")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() { _ = sshagent.ServeAgent(ring, conn); conn.Close() }()
		}
	}()
	return l.Addr().String()
}
