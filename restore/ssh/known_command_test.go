package ssh

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	gossh "golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

func TestKnownHostsCommand(t *testing.T) {
	need.Programs(t, "ssh")
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	other, _ := newSigner(t)
	known := knownhosts.Line([]string{s.addr}, s.key.PublicKey())
	program, calls := filepath.Join(c.home, "directory"), filepath.Join(c.home, "calls")
	c.file("config", "KnownHostsCommand "+program+` %I %H "%r %t" 100%%`+"\n")
	check := func(script string) error {
		etcdtest.WriteScript(t, program, "#!/bin/sh\necho \"$1|$2|$3|$4\" >>"+calls+"\n"+script+"\n")
		_, h := c.newHost(s.addr, nil)
		return h.Check(t.Context())
	}

	if err := check("echo '" + known + "'"); err != nil {
		t.Errorf("the command prints the key: %v", err)
	}
	name := knownhosts.Normalize(s.addr)
	want := "ORDER|" + name + "|tester NONE|100%\nHOSTNAME|" + name + "|tester ssh-ed25519|100%\n"
	if got, _ := os.ReadFile(calls); string(got) != want {
		t.Errorf("the command was called with\n%swant\n%s", got, want)
	}

	for _, script := range []string{"true", "echo '" + knownhosts.Line([]string{s.addr}, other.PublicKey()) + "'"} {
		if err := check(script); !errors.As(err, new(*HostKeyError)) {
			t.Errorf("%s: %v, want a refusal of the key", script, err)
		}
	}
	err := check("echo '" + known + "'; echo the directory is down >&2; exit 1")
	if !errors.Is(err, errUnreadKeys) || !strings.Contains(err.Error(), "the directory is down") {
		t.Errorf("the command fails: %v", err)
	}
}

// FreeIPA's ProxyCommand writes the host's key while it connects. That may be only one of the host's keys.
func TestProxyWritesHostKey(t *testing.T) {
	need.Programs(t, "ssh")
	c := newClient(t)
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	second, err := gossh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	s := startServer(t, c.key.PublicKey(), second)
	stranger, _ := newSigner(t)

	relay, _ := c.relayCommand("connect")
	proxy, file := filepath.Join(c.home, "proxy"), filepath.Join(c.home, "from-directory")
	c.file("config", "GlobalKnownHostsFile "+file+"\nProxyCommand "+proxy+" "+relay+"\n")
	for _, key := range []gossh.Signer{s.key, second, stranger} {
		if err := os.RemoveAll(file); err != nil {
			t.Fatal(err)
		}
		line := knownhosts.Line([]string{s.addr}, key.PublicKey())
		etcdtest.WriteScript(t, proxy, "#!/bin/sh\necho '"+line+"' >"+file+"\nexec \"$@\"\n")

		_, h := c.newHost(s.addr, nil)
		err := h.Check(t.Context())
		if key == stranger && !errors.As(err, new(*HostKeyError)) {
			t.Errorf("with the key of another machine: %v", err)
		}
		if key != stranger && err != nil {
			t.Errorf("with the %s key: %v", key.PublicKey().Type(), err)
		}
	}
}
