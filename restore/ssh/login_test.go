package ssh

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	gossh "golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/restore/hostapi"
)

func TestHostKeys(t *testing.T) {
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	another, _ := newSigner(t)
	name, file := knownhosts.Normalize(s.addr), filepath.Join(c.home, ".ssh", "known_hosts")
	line := func(key gossh.PublicKey) string { return knownhosts.Line([]string{s.addr}, key) + "\n" }
	fingerprint := gossh.FingerprintSHA256(s.key.PublicKey())
	for _, test := range []struct{ name, known, want string }{
		{"known", line(s.key.PublicKey()), ""},
		{"known by a hash", strings.Replace(line(s.key.PublicKey()), name, knownhosts.HashHostname(name), 1), ""},
		{"known beside an older one", line(another.PublicKey()) + line(s.key.PublicKey()), ""},
		{"known beside lines that ssh skips", name + " 1024 35 1234567 an SSH-1 key\n" + name +
			" ssh-ed25519 AAAAC3Nz\n@what is this\n" + line(s.key.PublicKey()), ""},
		{"known by an unreadable line only", "# why\n" + name + " ssh-ed25519 AAAAC3Nz\n",
			"is not in " + file + " (" + file + ":2 cannot be read)"},
		{"nothing is known", "", "is not in " + file + ": compare the fingerprint"},
		{"another host", knownhosts.Line([]string{"10.9.9.9"}, s.key.PublicKey()) + "\n", fingerprint},
		{"changed", line(another.PublicKey()), "has changed to ssh-ed25519 " + fingerprint + " (old key: " + file + ":1)"},
		{"revoked", line(s.key.PublicKey()) + "@revoked * " +
			strings.Join(strings.Fields(line(s.key.PublicKey()))[1:], " ") + "\n", "is revoked"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c.file("known_hosts", test.known)
			_, h := c.newHost(s.addr, nil)
			_, err := h.Inspect(t.Context(), hostapi.InspectRequest{})
			var wrong *HostKeyError
			switch {
			case test.want == "" && err != nil:
				t.Errorf("refused: %v", err)
			case test.want != "" && (!errors.As(err, &wrong) || !strings.Contains(err.Error(), test.want) ||
				!strings.Contains(err.Error(), s.addr)):
				t.Errorf("%v, not %q", err, test.want)
			}
		})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	logins := 0
	for _, command := range s.commands {
		if strings.HasSuffix(command, " keep") {
			logins++
		}
	}
	if logins != 4 {
		t.Errorf("%d logins succeeded, not four", logins)
	}
}

// Where ssh saves no host key, the error names the setting and a file in which the key counts.
func TestNoUserKnownHostsFile(t *testing.T) {
	need.Programs(t, "ssh")
	for _, test := range []struct{ value, strict, file string }{
		{"/dev/null", "no", "known_hosts"},
		{"/dev/null", "ask", "known_hosts"},
		{"/dev/null", "yes", "global"},
		{"none", "ask", "global"},
	} {
		c := newClient(t)
		s := startServer(t, c.key.PublicKey())
		c.file("config", "UserKnownHostsFile "+test.value+"\nStrictHostKeyChecking "+test.strict+
			"\nGlobalKnownHostsFile "+filepath.Join(c.home, ".ssh", "global")+"\n")
		if test.file == "global" {
			c.writeKnownHosts(s) // it must not count
		}
		_, h := c.newHost(s.addr, nil)
		err := h.Check(t.Context())
		if !errors.As(err, new(*HostKeyError)) || !strings.Contains(err.Error(), "UserKnownHostsFile "+test.value) ||
			!strings.Contains(err.Error(), "belongs in "+filepath.Join(c.home, ".ssh", test.file)) {
			t.Errorf("%v: an unknown host: %v", test, err)
		}

		c.file(test.file, knownhosts.Line([]string{s.addr}, s.key.PublicKey())+"\n")
		if err := h.Check(t.Context()); err != nil {
			t.Errorf("%v: after the advice was followed: %v", test, err)
		}
	}
}

// TestAlgorithms shows that a host with several keys is asked for a known one.
func TestAlgorithms(t *testing.T) {
	c := newClient(t)
	key, _ := newSigner(t)
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	other, err := gossh.NewPublicKey(private.Public())
	if err != nil {
		t.Fatal(err)
	}
	c.file("known_hosts", knownhosts.Line([]string{"10.0.0.1"}, other)+"\n"+
		knownhosts.Line([]string{"10.0.0.2"}, key.PublicKey())+"\n")
	for addr, want := range map[string]string{"10.0.0.1": gossh.KeyAlgoECDSA256, "10.0.0.2": gossh.KeyAlgoED25519} {
		s, err := (Options{}).withCache().settings(t.Context(), "ssh://"+addr)
		if err != nil {
			t.Fatal(err)
		}
		l, err := readHostKeys(t.Context(), s, nil)
		if err != nil {
			t.Fatal(err)
		}
		plain := slices.DeleteFunc(l.algorithms(), func(a string) bool { return strings.Contains(a, "-cert-") })
		if plain[0] != want || len(plain) < 3 {
			t.Errorf("%s is asked for %v, not first for %s", addr, plain, want)
		}
	}
}

func TestLogin(t *testing.T) {
	c := newClient(t)
	right, secret := newSigner(t)
	s := startServer(t, right.PublicKey())
	c.writeKnownHosts(s)
	inspect := func(change func(*Options)) error {
		_, h := c.newHost(s.addr, change)
		_, err := h.Inspect(t.Context(), hostapi.InspectRequest{})
		return err
	}
	if err := inspect(nil); err == nil || !strings.Contains(err.Error(), "user tester is not let in") ||
		!strings.Contains(err.Error(), "authorized_keys") {
		t.Errorf("a wrong key: %v", err)
	}
	named := c.file("right", string(secret))
	if err := inspect(func(o *Options) { o.IdentityFiles = []string{named} }); err != nil {
		t.Errorf("a key that is named: %v", err)
	}
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	block, err := gossh.MarshalPrivateKeyWithPassphrase(private, "", []byte("phrase"))
	if err != nil {
		t.Fatal(err)
	}
	for name, block := range map[string]*pem.Block{"locked": block, "pkcs8": {Type: "ENCRYPTED PRIVATE KEY"}} {
		locked := c.file(name, string(pem.EncodeToMemory(block)))
		err = inspect(func(o *Options) { o.IdentityFiles = []string{locked} })
		if err == nil || !strings.Contains(err.Error(), locked+" has a passphrase: load it into an SSH agent "+
			"with ssh-add") {
			t.Errorf("a key with a passphrase: %v", err)
		}
	}

	// An agent has the key.
	t.Setenv("SSH_AUTH_SOCK", startAgent(t, secret))
	if err := inspect(nil); err != nil {
		t.Errorf("a key of an agent: %v", err)
	}
	c.file("config", "IdentitiesOnly yes\nIdentityFile ~/.ssh/locked\n")
	if err := inspect(nil); err == nil {
		t.Error("with IdentitiesOnly a key of the agent was used that no file names")
	}
	c.file("locked.pub", string(gossh.MarshalAuthorizedKey(right.PublicKey())))
	if err := inspect(nil); err != nil {
		t.Errorf("a key of an agent that a file names: %v", err)
	}
	t.Setenv("SSH_AUTH_SOCK", "/nonexistent")
	if err := inspect(nil); err == nil || !strings.Contains(err.Error(), "the SSH agent does not answer") {
		t.Errorf("no agent: %v", err)
	}
}

func TestJump(t *testing.T) {
	c := newClient(t)
	gate, s := startServer(t, c.key.PublicKey()), startServer(t, c.key.PublicKey())
	c.writeKnownHosts(gate, s)
	c.file("config", "Host 127.0.0.1\n  User tester\nHost inside\n  HostName 127.0.0.1\n  Port "+
		s.addr[strings.LastIndex(s.addr, ":")+1:]+"\n  ProxyJump "+gate.addr+"\n")
	_, h := c.newHost("inside", nil)
	db, stage := newDatabase(t, 3<<20)
	if err := h.Stage(t.Context(), stage, db); err != nil {
		t.Fatal(err)
	}
	requireSameFile(t, db, stage.Member.DataDir)
	if len(gate.commands) != 0 {
		t.Errorf("the jump host ran %q", gate.commands)
	}
	c.writeKnownHosts(s)
	_, h = c.newHost("inside", nil)
	var wrong *HostKeyError
	if err := h.Check(t.Context()); !errors.As(err, &wrong) || !strings.Contains(err.Error(), "jump host 127.0.0.1") {
		t.Errorf("a jump host that is not known: %v", err)
	}
	var fetched bytes.Buffer
	if err := h.Fetch(t.Context(), hostapi.FetchRequest{Member: stage.Member}, &fetched); err == nil {
		t.Error("a database arrived through a jump host that is not known")
	}
}
