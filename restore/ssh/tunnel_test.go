package ssh

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
)

// TestTunnel connects to addresses that only a machine behind a jump host reaches, and to one that is reached directly.
func TestTunnel(t *testing.T) {
	c := newClient(t)
	gate, s := startServer(t, c.key.PublicKey()), startServer(t, c.key.PublicKey())
	s.name = "inside.invalid"
	c.writeKnownHosts(gate, s)
	c.file("config", "Host 127.0.0.1\n  User tester\nHost machine\n  User tester\n  HostName 127.0.0.1\n  Port "+
		s.addr[strings.LastIndex(s.addr, ":")+1:]+"\n  ProxyJump "+gate.addr+"\nHost away\n  ProxyJump "+
		"unknown.invalid\n")
	l := etcdtest.Listen(t)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(conn, conn); conn.Close() }()
		}
	}()
	logins := func() int { s.mu.Lock(); defer s.mu.Unlock(); return len(s.conns) }
	tunnel := NewTunnel(Options{})
	defer tunnel.Close()
	dial := func(machine, addr string) net.Conn {
		t.Helper()
		conn, err := tunnel.Dial(t.Context(), addr, "ssh://"+machine)
		if err != nil {
			t.Fatalf("%s: %v", addr, err)
		}
		if _, err := conn.Write([]byte("there")); err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 5)
		if _, err := io.ReadFull(conn, b); err != nil || string(b) != "there" {
			t.Fatalf("%s answers %q, %v", addr, b, err)
		}
		return conn
	}
	dial("away", l.Addr().String()).Close() // an address that is reached directly does not need SSH
	_, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	inside := net.JoinHostPort(s.name, port)
	first, second := dial("machine", inside), dial("machine", inside)
	if n := logins(); n != 1 {
		t.Errorf("%d logins for two connections to one machine", n)
	}
	first.Close()
	second.Close()

	// After the login was lost, the next connection logs in again.
	s.mu.Lock()
	s.conns[0].Close()
	s.mu.Unlock()
	dial("machine", inside).Close()
	if n := logins(); n != 2 {
		t.Errorf("%d logins after the first was lost", n)
	}
	// An address that does not answer does not delay other connections.
	ctx, cancel := context.WithCancel(t.Context())
	waited := make(chan error, 1)
	go func() {
		_, err := tunnel.Dial(ctx, "silent.invalid:1", "ssh://machine")
		waited <- err
	}()
	waitFor(t, "the connection that is not answered", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.unanswered > 0
	})
	dial("machine", inside).Close()
	cancel()
	if err := <-waited; err == nil {
		t.Error("an address that does not answer was connected")
	}
	l.Close()
	if _, err := tunnel.Dial(t.Context(), inside, "ssh://machine"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a port without a server: %v, not ECONNREFUSED", err)
	}
}

// TestTunnelRoutes shows that the next machine is tried if the first one does not reach an address, and that an error
// has the reasons of all machines.
func TestTunnelRoutes(t *testing.T) {
	c := newClient(t)
	gate, first := startServer(t, c.key.PublicKey()), startServer(t, c.key.PublicKey())
	second := startServer(t, c.key.PublicKey())
	second.name = "inside.invalid"
	c.writeKnownHosts(gate, first, second)
	config := "Host 127.0.0.1\n  User tester\n"
	for name, s := range map[string]*server{"first": first, "second": second} {
		config += "Host " + name + "\n  User tester\n  HostName 127.0.0.1\n  Port " +
			s.addr[strings.LastIndex(s.addr, ":")+1:] + "\n  ProxyJump " + gate.addr + "\n"
	}
	c.file("config", config+"Host gone\n  HostName 127.0.0.1\n  Port 1\n  ProxyJump "+gate.addr+
		"\nHost here\n  HostName 127.0.0.1\n")
	tunnel := NewTunnel(Options{})
	defer tunnel.Close()
	for url, behind := range map[string]bool{"ssh://first": true, "ssh://here": false, "no URL": false} {
		if tunnel.Leads(url) != behind {
			t.Errorf("Leads(%s) is %v", url, !behind)
		}
	}
	_, port, err := net.SplitHostPort(gate.addr)
	if err != nil {
		t.Fatal(err)
	}
	inside := net.JoinHostPort(second.name, port)
	// The machine gone is not reached, and first does not resolve the name.
	for _, before := range []string{"ssh://gone", "ssh://first"} {
		conn, err := tunnel.Dial(t.Context(), inside, before, "ssh://here", "ssh://second")
		if err != nil {
			t.Errorf("no connection through the machine after %s: %v", before, err)
			continue
		}
		conn.Close()
	}
	if _, err := tunnel.Dial(t.Context(), inside, "ssh://gone", "ssh://first"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("one of the machines reports a refused connection: %v, not ECONNREFUSED", err)
	}
	if _, err := tunnel.Dial(t.Context(), inside, "ssh://gone"); err == nil ||
		!strings.Contains(err.Error(), "lookup inside.invalid") ||
		!strings.Contains(err.Error(), "nor by SSH: host ssh://gone") {
		t.Errorf("an address that no machine reaches: %v", err)
	}
}

// DialOver never connects directly, and does not take a closed SSH port for a closed address.
func TestDialOverNeedsItsLogin(t *testing.T) {
	c := newClient(t)
	reachable := startServer(t, c.key.PublicKey())
	c.writeKnownHosts(reachable)
	tunnel := NewTunnel(Options{})
	defer tunnel.Close()
	_, err := tunnel.DialOver(t.Context(), reachable.addr, "ssh://tester@127.0.0.1:1")
	if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("without an SSH server, the error is %v", err)
	}
}
