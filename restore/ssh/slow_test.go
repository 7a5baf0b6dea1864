package ssh

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// TestCopyDoesNotCount shows that the time for copying the program is added to the limit of a request.
func TestCopyDoesNotCount(t *testing.T) {
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	c.writeKnownHosts(s)
	bin := t.TempDir()
	etcdtest.WriteScript(t, filepath.Join(bin, "gzip"), fmt.Sprintf("#!/bin/sh\nsleep 1; PATH=%q exec gzip -dc", s.path))
	s.path = bin + ":" + s.path
	_, h := c.newHost(s.addr, nil)
	ctx, cancel := timeout.Limit(t.Context(), time.Hour, nil)
	defer cancel()
	before, _ := ctx.Deadline()
	if _, err := h.Inspect(ctx, hostapi.InspectRequest{}); err != nil {
		t.Fatal(err)
	}
	if after, _ := ctx.Deadline(); after.Sub(before) < time.Second {
		t.Errorf("the deadline has moved by only %s", after.Sub(before))
	}
	if !strings.Contains(c.progress.String(), "start requorum to 127.0.0.1") {
		t.Errorf("the copy had no progress bar:\n%s", c.progress)
	}
}

// TestCopyIsRepeated cuts the first connection in the middle of the program.
func TestCopyIsRepeated(t *testing.T) {
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	proxy := etcdtest.NewProxy(t, s.addr)
	proxy.Set(etcdtest.Fault{CutUp: 1 << 20})
	c.writeKnownHosts(&server{addr: proxy.Addr(), key: s.key})
	_, h := c.newHost(proxy.Addr(), nil)
	done := make(chan error, 1)
	go func() {
		_, err := h.Inspect(t.Context(), hostapi.InspectRequest{})
		done <- err
	}()
	waitFor(t, "a second attempt", func() bool { return s.installs() > 1 || len(done) > 0 })
	proxy.Set(etcdtest.Fault{})
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestRemovedCopy shows that a missing program has the exit code after which it is sent again, also with sudo.
func TestRemovedCopy(t *testing.T) {
	for _, sudo := range []bool{false, true} {
		removed := installation{path: filepath.Join(t.TempDir(), "removed"), sudo: sudo}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", removed.command("serve"))
		if err := cmd.Run(); cmd.ProcessState.ExitCode() != 127 {
			t.Errorf("with sudo %t: %v", sudo, err)
		}
	}
}

// TestHostWithFewTools shows that a host needs neither gzip nor openssl.
func TestHostWithFewTools(t *testing.T) {
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	c.writeKnownHosts(s)
	s.path = t.TempDir()
	for name := range strings.FieldsSeq("id uname mkdir chmod rm rmdir df tail cut cat mv sha256sum wc stat touch") {
		path, err := exec.LookPath(name)
		if err := errors.Join(err, os.Symlink(path, filepath.Join(s.path, name))); err != nil {
			t.Fatal(err)
		}
	}
	_, h := c.newHost(s.addr, nil)
	if _, err := h.Inspect(t.Context(), hostapi.InspectRequest{}); err != nil {
		t.Error(err)
	}
}

// TestDataIsASignOfLife shows that a late answer to a keep-alive request is waited for as long as other data arrives.
func TestDataIsASignOfLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		conn, begun := &watchedConn{Conn: near}, time.Now()
		go func() { _, _ = io.Copy(io.Discard, conn) }()
		go func() {
			defer far.Close()
			for time.Since(begun) < time.Minute {
				_, _ = far.Write([]byte{0})
				time.Sleep(keepAliveTimeout / 3)
			}
		}()
		if conn.awaitAnswer(nil) || time.Since(begun) < time.Minute || time.Since(begun) > time.Minute+2*keepAliveTimeout {
			t.Errorf("data arrived for a minute, and the wait ended after %s", time.Since(begun))
		}
	})
}

// TestSilentHost shows that a silent machine is waited for once, and used as soon as it answers.
func TestSilentHost(t *testing.T) {
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	proxy := etcdtest.NewProxy(t, s.addr)
	proxy.Set(etcdtest.Fault{StallUp: 1})
	c.writeKnownHosts(&server{addr: proxy.Addr(), key: s.key})
	_, h := c.newHost(proxy.Addr(), nil)
	h.settings.timeout = 3 * time.Second
	_, first := h.login(t.Context())
	if _, second := h.login(t.Context()); first == nil || !errors.Is(second, first) {
		t.Fatalf("the second login was a new attempt: %v, after %v", second, first)
	}
	proxy.Set(etcdtest.Fault{})
	waitFor(t, "the machine to be used again", func() bool { return h.Check(t.Context()) == nil })
}

// TestSilentAddress is TestSilentHost for the address of an etcd.
func TestSilentAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tunnel, begun := NewTunnel(Options{}), time.Now()
		defer tunnel.Close()
		routes := []route{{dial: func(ctx context.Context) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}}
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			_, err := tunnel.raceUnlessSilent(ctx, "etcd1:2379", routes)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) || time.Since(begun) != 5*time.Second {
				t.Fatalf("after %s: %v", time.Since(begun), err)
			}
		}
	})
}
