package ssh

import (
	"encoding/pem"
	"net"
	"path/filepath"
	"strings"
	"testing"

	gossh "golang.org/x/crypto/ssh"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// TestUnsupported shows that an error names the settings that may be its reason, and no others.
func TestUnsupported(t *testing.T) {
	need.Programs(t, "ssh")
	c := newClient(t)
	right, _ := newSigner(t)
	s := startServer(t, right.PublicKey())
	t.Setenv("KRB5_CONFIG", c.file("krb5.conf", ""))
	control := filepath.Join(c.home, "control")
	c.file("config", "Compression yes\nBindInterface eth7\nKnownHostsCommand /bin/true %h\nPKCS11Provider "+
		"/lib/token.so\nGSSAPIAuthentication yes\nStrictHostKeyChecking accept-new\nControlPath "+control+"\n")
	check := func(what, addr string, named ...string) {
		t.Helper()
		_, h := c.newHost(addr, nil)
		err := h.Check(t.Context())
		if err == nil {
			t.Errorf("%s: the host is reached", what)
			return
		}
		_, list, _ := strings.Cut(err.Error(), "(the SSH configuration has ")
		list, _, _ = strings.Cut(list, ", which requorum does not support)")
		if list != strings.Join(named, ", ") {
			t.Errorf("%s: %v\nnames %q as unsupported, not %q", what, err, list, named)
		}
	}
	check("a host that does not answer", "127.0.0.1:1", "bindinterface eth7")
	check("an unknown host key", s.addr, "stricthostkeychecking accept-new")
	c.writeKnownHosts(s)
	check("no right key", s.addr, "gssapiauthentication yes", "pkcs11provider /lib/token.so")
	t.Setenv("KRB5_CONFIG", "/nonexistent")
	l, err := net.Listen("unix", control)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	check("no right key, but ssh has a connection", s.addr, "controlpath "+control, "pkcs11provider /lib/token.so")
}

// TestHardwareKey shows that a login that fails for want of a hardware key reports how to use it.
func TestHardwareKey(t *testing.T) {
	c := newClient(t)
	right, _ := newSigner(t)
	s := startServer(t, right.PublicKey())
	c.writeKnownHosts(s)
	file := c.file("id_ed25519_sk", hardwareKey())
	_, h := c.newHost(s.addr, nil)
	if err := h.Check(t.Context()); err == nil || !strings.Contains(err.Error(), file+" needs a hardware key") {
		t.Errorf("%v", err)
	}
}

// hardwareKey returns a file as ssh-keygen -t ed25519-sk writes it. The private half stays in the hardware.
func hardwareKey() string {
	const kind, application = "sk-ssh-ed25519@openssh.com", "ssh:"
	public := struct {
		Type        string
		Key         []byte
		Application string
	}{kind, make([]byte, 32), application}
	private := gossh.Marshal(struct {
		Check, Again     uint32
		Type             string
		Key              []byte
		Application      string
		Flags            byte
		Handle, Reserved []byte
		Comment          string
	}{1, 1, kind, public.Key, application, 1, []byte("handle"), nil, "token"})
	for pad := byte(1); len(private)%8 != 0; pad++ {
		private = append(private, pad)
	}
	file := gossh.Marshal(struct {
		Cipher, KDF, Options string
		Keys                 uint32
		Public, Private      []byte
	}{"none", "none", "", 1, gossh.Marshal(public), private})
	return string(pem.EncodeToMemory(&pem.Block{Type: "OPENSSH PRIVATE KEY",
		Bytes: append([]byte("openssh-key-v1\x00"), file...)}))
}
