package ssh

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore/hostapi"
)

func member(name, file string) hostapi.Member { return hostapi.Member{Name: name, DataDir: file} }

// newDatabase returns a file of size random bytes and a request to stage it.
func newDatabase(t *testing.T, size int) (*os.File, hostapi.StageRequest) {
	t.Helper()
	content := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(content)
	path := filepath.Join(t.TempDir(), "db")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	sum := hostapi.NewChecksum()
	_, _ = sum.Write(content)
	return f, hostapi.StageRequest{Member: member("etcd1", filepath.Join(t.TempDir(), "arrived")), Run: "r1",
		Size: int64(size), Checksum: hex.EncodeToString(sum.Sum(nil))}
}

// requireSameFile fails the test if the file at path differs from the database.
func requireSameFile(t *testing.T, db *os.File, path string) {
	t.Helper()
	want, err := os.ReadFile(db.Name())
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(want, got) {
		t.Fatalf("the %d bytes that arrived differ from the %d that were sent", len(got), len(want))
	}
}

func TestRequests(t *testing.T) {
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	c.writeKnownHosts(s)
	hosts, h := c.newHost(s.addr, nil)
	if err := h.Check(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := s.leftovers(); len(left) > 0 {
		t.Errorf("Check left %v on the host", left)
	}
	state, err := h.Inspect(t.Context(), hostapi.InspectRequest{Member: member("etcd1", "")})
	if err != nil || state.Member != "etcd1" || state.Host != "other" || state.Dead {
		t.Fatalf("Inspect: %+v, %v", state, err)
	}
	state, err = h.Inspect(t.Context(), hostapi.InspectRequest{Member: member("etcd1", ""), Run: "r1"})
	if err != nil || !state.Dead {
		t.Errorf("the lock's owner has ended, which only this machine knows, but Dead is not set: %+v, %v", state, err)
	}

	apply := func(a hostapi.Action, run string) error {
		return h.Apply(t.Context(), hostapi.ApplyRequest{Action: a, Member: member("etcd1", ""), Run: run})
	}
	if err := apply(hostapi.ActLock, "r1"); err != nil {
		t.Errorf("a lock whose owner has ended on this machine was not taken over: %v", err)
	}
	var locked *hostapi.HostError
	if err := apply(hostapi.ActLock, "r2"); !errors.As(err, &locked) || locked.Code != hostapi.HostLocked ||
		!locked.Dead || locked.Lock == nil || locked.Lock.Run != "r1" {
		t.Errorf("the lock of another run: %v, not the host's own error with the lock", err)
	}
	if err := apply(hostapi.ActStart, "r1"); err == nil || !strings.Contains(err.Error(), "plainly wrong") ||
		!strings.Contains(err.Error(), s.addr) {
		t.Errorf("an ordinary error arrived as %v", err)
	}

	db, stage := newDatabase(t, 5<<20+123)
	if err := h.Stage(t.Context(), stage, db); err != nil {
		t.Fatal(err)
	}
	requireSameFile(t, db, stage.Member.DataDir)
	if !strings.Contains(c.progress.String(), fmt.Sprintf("start stage etcd1 %d", stage.Size)) ||
		!strings.Contains(c.progress.String(), "done stage etcd1 on "+s.addr) {
		t.Errorf("the progress of the transfer was reported as\n%s", c.progress)
	}
	if err := h.Stage(t.Context(), stage, io.MultiReader(db)); err != nil { // a stream, for a complete database
		t.Error(err)
	}
	requireSameFile(t, db, stage.Member.DataDir)
	for token, want := range map[string]string{"unwanted": "", "full": "no space left on device"} {
		again := stage
		again.Token = token
		err := h.Stage(t.Context(), again, db)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v", token, err)
		}
	}

	var got bytes.Buffer
	err = h.Fetch(t.Context(), hostapi.FetchRequest{Member: stage.Member}, &got)
	if err != nil || got.Len() != int(stage.Size) {
		t.Errorf("Fetch: %d bytes, %v", got.Len(), err)
	}
	got.Reset()
	err = h.Fetch(t.Context(), hostapi.FetchRequest{Member: stage.Member, Before: "r1", Staged: true}, &got)
	if err != nil || got.String() != "staged by r1" {
		t.Errorf("a rollback gets %d other bytes instead of the staged database: %v", got.Len(), err)
	}
	err = h.Fetch(t.Context(), hostapi.FetchRequest{Member: member("etcd1", "/nonexistent")}, io.Discard)
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing database is %v, not fs.ErrNotExist", err)
	}

	if s.installs() != 1 {
		t.Errorf("the program was installed %d times, not once", s.installs())
	}
	if err := hosts.Close(); err != nil {
		t.Error(err)
	}
	waitFor(t, "the program to be removed", func() bool { return len(s.leftovers()) == 0 })
}

// TestCancelled shows that the agent ends a request when the caller cancels it, and that the caller waits for that.
func TestCancelled(t *testing.T) {
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	c.writeKnownHosts(s)
	_, h := c.newHost(s.addr, nil)
	ctx, cancel := context.WithCancelCause(t.Context())
	file := filepath.Join(t.TempDir(), "ended")
	go func() {
		for ctx.Err() == nil {
			if b, _ := os.ReadFile(file); string(b) == "began" {
				cancel(errors.New("changed my mind"))
			}
			time.Sleep(10 * time.Millisecond)
		}
	}()
	err := h.Apply(ctx, hostapi.ApplyRequest{Action: hostapi.ActStop, Member: member("etcd1", file), Run: "r1"})
	if err == nil || err.Error() != "changed my mind" {
		t.Errorf("the request ended with %v, not with the cause", err)
	}
	waitFor(t, "the agent to end the request", func() bool { b, _ := os.ReadFile(file); return string(b) == "ended" })
	if _, err := h.Inspect(t.Context(), hostapi.InspectRequest{Member: member("etcd1", "")}); err != nil {
		t.Errorf("the next request: %v", err)
	}
}

// TestTransferContinues shows that a transfer continues where it stopped when the connection was cut, and that it
// starts anew if the host's file is not the beginning of the database.
func TestTransferContinues(t *testing.T) {
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	proxy := etcdtest.NewProxy(t, s.addr)
	c.writeKnownHosts(&server{addr: proxy.Addr(), key: s.key})
	_, h := c.newHost(proxy.Addr(), nil)
	if _, err := h.Inspect(t.Context(), hostapi.InspectRequest{Member: member("etcd1", "")}); err != nil {
		t.Fatal(err)
	}
	db, stage := newDatabase(t, 9<<20)
	done := make(chan error, 1)
	up, _ := proxy.Bytes()
	proxy.Set(etcdtest.Fault{StallUp: up + 6<<20, UpRate: 16 << 20}) // so the transfer cannot end before the cut
	go func() { done <- h.Stage(t.Context(), stage, db) }()
	waitFor(t, "a part of the database", func() bool {
		info, err := os.Stat(stage.Member.DataDir)
		return err == nil && info.Size() > 2<<20
	})
	proxy.Set(etcdtest.Fault{CutUp: 1})
	waitFor(t, "the connection to break", func() bool { s.mu.Lock(); defer s.mu.Unlock(); return len(s.conns) > 1 })
	proxy.Set(etcdtest.Fault{})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	requireSameFile(t, db, stage.Member.DataDir)
	if !strings.Contains(c.progress.String(), "stage etcd1 continues after") ||
		strings.Contains(c.progress.String(), "continues after 0 of") {
		t.Errorf("the transfer did not continue where it stopped:\n%s", c.progress)
	}

	for name, change := range map[string]func(content []byte) []byte{
		"another beginning": func(b []byte) []byte { b[5] ^= 1; return b[:3<<20] },
		"too much":          func(b []byte) []byte { return append(b, 0) },
		"an odd end":        func(b []byte) []byte { return b[:3<<20+17] },
		"nothing missing":   func(b []byte) []byte { return b },
	} {
		t.Run(name, func(t *testing.T) {
			b, err := os.ReadFile(db.Name())
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(stage.Member.DataDir, change(slices.Clone(b)), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := h.Stage(t.Context(), stage, db); err != nil {
				t.Fatal(err)
			}
			requireSameFile(t, db, stage.Member.DataDir)
		})
	}
}

// TestLeftoverPrograms shows that a program which a killed coordinator left is used if it is the right one, and removed
// otherwise.
func TestLeftoverPrograms(t *testing.T) {
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	c.writeKnownHosts(s)
	hosts, h := c.newHost(s.addr, nil)
	sum, err := hosts.programs[0].identify()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(s.dir, fmt.Sprintf("requorum-%d", os.Getuid()))
	program, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Skip("no /proc here")
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	old := time.Now().Add(-2 * time.Hour)
	for name, content := range map[string][]byte{
		"requorum-" + sum[:16]:              program,
		"requorum-0123456789abcdef":         []byte("older"),
		"requorum-fedcba9876543210.part.77": []byte("half"),
	} {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, old, old); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := h.Inspect(t.Context(), hostapi.InspectRequest{Member: member("etcd1", "")}); err != nil {
		t.Fatal(err)
	}
	if s.installs() != 0 {
		t.Error("the program was installed again")
	}
	if left := s.leftovers(); len(left) != 2 { // with the directory
		t.Errorf("the host has %v, not only the program", left)
	}

	// A second coordinator uses the same program. So the first one does not remove it.
	other, second := c.newHost(s.addr, nil)
	if _, err := second.Inspect(t.Context(), hostapi.InspectRequest{Member: member("etcd1", "")}); err != nil {
		t.Fatal(err)
	}
	if err := hosts.Close(); err != nil {
		t.Fatal(err)
	}
	_, err = second.Inspect(t.Context(), hostapi.InspectRequest{Member: member("etcd1", "")})
	if err != nil || s.installs() != 0 {
		t.Errorf("after the first coordinator left: %v, the program was installed %d times", err, s.installs())
	}
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the program to be removed", func() bool { return len(s.leftovers()) == 0 })

	// A program that arrives damaged does not run.
	third, h3 := c.newHost(s.addr, nil)
	if _, err := third.programs[0].identify(); err != nil {
		t.Fatal(err)
	}
	third.programs[0].sum = strings.Repeat("0", 64)
	_, err = h3.Inspect(t.Context(), hostapi.InspectRequest{Member: member("etcd1", "")})
	if err == nil || !strings.Contains(err.Error(), "it arrived with sha256") {
		t.Errorf("a damaged program: %v", err)
	}
	if left := s.leftovers(); len(left) > 1 {
		t.Errorf("a damaged program left %v", left)
	}
}

// TestOtherMachines shows the errors for machines on which this program cannot run.
func TestOtherMachines(t *testing.T) {
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	c.writeKnownHosts(s)
	bin := t.TempDir()
	uname := func(system, machine string) {
		script := fmt.Sprintf("#!/bin/sh\ncase $1 in -s) echo %s;; -m) echo %s;; esac\n", system, machine)
		if err := os.WriteFile(filepath.Join(bin, "uname"), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s.path = bin + ":" + s.path
	for _, test := range []struct{ system, machine, want string }{
		{"Linux", "riscv64", "linux/riscv64 and this requorum is for linux/amd64: get or build requorum test for " +
			"linux/riscv64, and name its file in ssh.binaries"},
		{"Linux", "s390x",
			"GOARCH=s390x go build -ldflags=-X=main.version=test -o requorum-linux-s390x ./cmd/requorum"},
		{"FreeBSD", "amd64", "members are restored on Linux"},
	} {
		uname(test.system, test.machine)
		_, h := c.newHost(s.addr, nil)
		for name, err := range map[string]error{"check": h.Check(t.Context()), "inspect": func() error {
			_, err := h.Inspect(t.Context(), hostapi.InspectRequest{})
			return err
		}()} {
			if err == nil || !strings.Contains(err.Error(), test.want) && os.Getenv("GOARCH") == "" {
				t.Errorf("%s of %s/%s: %v", name, test.system, test.machine, err)
			}
		}
	}
	if _, err := New(Options{Binaries: []string{c.file("text", "no program")}}); err == nil {
		t.Error("a text file was accepted as a program")
	}
	s.path = "/nonexistent"
	_, h := c.newHost(s.addr, nil)
	if err := h.Check(t.Context()); err == nil || !strings.Contains(err.Error(), "inspect host") {
		t.Errorf("a host without programs: %v", err)
	}
}

func TestOtherVersion(t *testing.T) {
	c := newClient(t)
	s := startServer(t, c.key.PublicKey())
	c.writeKnownHosts(s)
	_, h := c.newHost(s.addr, func(o *Options) { o.Version = "v2" })
	_, err := h.Inspect(t.Context(), hostapi.InspectRequest{})
	if err == nil || !strings.Contains(err.Error(), "is requorum test, this one is v2") {
		t.Errorf("another version: %v", err)
	}
}

// TestUnreachable shows that a request is not repeated if the first connection to a machine fails.
func TestUnreachable(t *testing.T) {
	c := newClient(t)
	addr := fmt.Sprintf("127.0.0.1:%d", etcdtest.FreePort(t))
	_, h := c.newHost(addr, nil)
	var lost *LostError
	_, err := h.Inspect(t.Context(), hostapi.InspectRequest{})
	if !errors.As(err, &lost) || !strings.Contains(err.Error(), "ssh://tester@"+addr) {
		t.Errorf("a port without a server: %v", err)
	}
}
